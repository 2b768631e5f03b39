// The requests and parts that the sheets for stored states share.

import { useEffect, useMemo } from 'preact/hooks';
import { ApiError, ask } from '../app/api';
import { count, printable } from '../parts/words';

export interface ExportPage {
  lines: string[];
  failed: { actor: string; reason: string }[];
}

export interface LineResult {
  actor?: string;
  outcome: 'created' | 'replaced' | 'skipped' | 'conflict' | 'invalid' | 'forbidden' | 'unavailable';
  reason?: string;
  migrated?: boolean;
}

export const retriesMax = 3;
export const retryDelay = (): Promise<void> => new Promise(done => setTimeout(done, 1000));

/** Retries a call that is unavailable, as during an election. */
export async function askStates<T>(operation: string, body: object, signal?: AbortSignal): Promise<T> {
  for (let retries = 0; ; retries++) {
    try {
      return await ask<T>('POST', `/api/states/${operation}`, body, signal && { signal });
    } catch (error) {
      if (!(error instanceof ApiError) || error.status !== 503 || retries === retriesMax) throw error;
    }
    await retryDelay();
  }
}

export async function exportActor(name: string, stateOnly = false): Promise<string> {
  const { lines, failed } = await askStates<ExportPage>('export', { names: [name], stateOnly });
  if (!lines[0]) throw new Error(printable(`${name} cannot be exported: ${failed[0]?.reason}`));
  return lines[0];
}

/** Returns a signal that aborts when the sheet is closed. */
export function useClosing(): AbortSignal {
  const closing = useMemo(() => new AbortController(), []);
  useEffect(() => () => closing.abort(), []);
  return closing.signal;
}

/** The node's reason may name the actor, too. */
export const failureText = (actor: string, reason = ''): string =>
  `${actor}: ${reason.replace(`actor '${actor}': `, '')}`;

export const shownMax = 100;

export const More = ({ total }: { total: number }) =>
  total > shownMax ? <li class="muted">and {count(total - shownMax)} more</li> : null;

/** It is absent without items. */
export function Findings({ title, all, kind = '' }: { title: string; all: string[]; kind?: string }) {
  if (all.length === 0) return null;
  return (
    <section class="findings" aria-label={title}>
      <h3 class={kind}>
        {title}: {count(all.length)}
      </h3>
      <ul>
        {all.slice(0, shownMax).map((one, at) => (
          <li key={at}>{printable(one)}</li>
        ))}
        <More total={all.length} />
      </ul>
    </section>
  );
}

export function Flag({ name, label }: { name: string; label: string }) {
  return (
    <label class="check">
      <input type="checkbox" name={name} />
      {label}
    </label>
  );
}

export const UnknownFields = () => (
  <Flag name="allowUnknownFields" label="Allow fields that the kind does not declare" />
);

export function Reason({ onInput }: { onInput(text: string): void }) {
  return (
    <label class="field">
      <span>Reason, for the audit log</span>
      <input autocomplete="off" maxLength={300} onInput={event => onInput(event.currentTarget.value.trim())} />
    </label>
  );
}
