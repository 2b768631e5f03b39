// Where there is nothing to see, these parts say why, and what to do.

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { me } from '../app/session';
import { isUtc } from '../app/settings';
import type { Polled } from '../live/polled';
import { say } from './toasts';
import { time } from './words';

/** Grey lines, which come only when an answer takes longer than one would notice. */
export function Loading({ lines = 6 }: { lines?: number }) {
  return (
    <div class="loading" role="status" aria-label="Loading">
      {Array.from({ length: lines }, (_, index) => (
        <i key={index} />
      ))}
    </div>
  );
}

export function Empty({ title, children }: { title: string; children?: ComponentChildren }) {
  return (
    <div class="empty">
      <h2>{title}</h2>
      {children}
    </div>
  );
}

/** A command line to copy. Without the clipboard, which browsers give to safe pages only, it is selected. */
export function Command({ text }: { text: string }) {
  return (
    <p class="command">
      <code>{text}</code>
      <button
        type="button"
        onClick={event => {
          const code = event.currentTarget.previousElementSibling;
          if (navigator.clipboard) {
            void navigator.clipboard.writeText(text).then(() => say('Copied'));
          } else if (code) {
            getSelection()?.selectAllChildren(code);
          }
        }}
      >
        Copy
      </button>
    </p>
  );
}

/** Above old data: what failed, since when, and that it is tried again. */
export function Stale({ of }: { of: Polled<unknown> }) {
  if (!of.error || of.value === undefined) return null;
  return (
    <p class="stale" role="alert">
      {of.error.reason}, since {time(of.error.since, isUtc.value)}. Retrying every few seconds; showing data from{' '}
      {time(of.at, isUtc.value)}.
    </p>
  );
}

/** Shows an answer, or why there is none. */
export function Answer<T>({ of, children }: { of: Polled<T>; children: (value: T) => ComponentChildren }) {
  if (of.value !== undefined) {
    return (
      <>
        <Stale of={of} />
        {children(of.value)}
      </>
    );
  }
  if (!of.error) return <Loading />;
  if (of.error.status === 401 || of.error.status === 403) {
    return <Empty title="Permission denied">{<p>{of.error.reason}</p>}</Empty>;
  }
  if (of.error.status === 404) return <Empty title="Not found">{<p>{of.error.reason}</p>}</Empty>;
  return <Failed title="Failed to load" reason={of.error.reason} />;
}

/** Says what failed, since when, and that it is tried again. */
export function Failed({ title, reason }: { title: string; reason: string }) {
  const [since] = useState(Date.now);
  return (
    <Empty title={title}>
      <p>
        {reason}, since {time(since, isUtc.value)}. Retrying every few seconds.
      </p>
    </Empty>
  );
}

/** For who followed a link to a page that is not in the menu. */
export function NotAllowed({ page, tag }: { page: string; tag: string }) {
  return (
    <Empty title={`${page} needs the tag ${tag}`}>
      <p>
        You are signed in as {me.value?.name}, with {me.value?.tags.length ? me.value.tags.join(', ') : 'no tag'}. An
        administrator can change that{me.value?.isExternal ? ' at the identity provider.' : ':'}
      </p>
      {!me.value?.isExternal && <Command text={`posthorn users tags ${me.value?.name} ${tag}`} />}
    </Empty>
  );
}

/** A moment, in the time zone that was chosen. */
export function When({ at }: { at: number }) {
  return <time dateTime={new Date(at).toISOString()}>{time(at, isUtc.value)}</time>;
}
