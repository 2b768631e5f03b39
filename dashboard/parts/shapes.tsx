// The shapes of states. Each says its word to those who do not see it.

import type { ChildState } from '../live/protocol';

export type Kind = 'bad' | 'trying' | 'calm' | 'running' | 'waiting' | 'starting' | 'stopped' | 'asleep';

const words: Record<Kind, string> = {
  bad: 'error',
  trying: 'warning',
  calm: 'fine',
  running: 'running',
  waiting: 'waiting',
  starting: 'starting',
  stopped: 'stopped',
  asleep: 'asleep',
};

export const kindOf = (state: ChildState): Kind =>
  state === 'failed' ? 'bad' : state === 'backing_off' ? 'trying' : state === 'stopping' ? 'stopped' : state;

/** Without a word where one stands beside it. */
export function Shape({ kind, word = words[kind] }: { kind: Kind; word?: string }) {
  if (word === '') {
    return (
      <svg class={`shape ${kind}`} width="12" height="12" viewBox="0 0 12 12" aria-hidden="true">
        {outline(kind)}
      </svg>
    );
  }
  return (
    <svg class={`shape ${kind}`} width="12" height="12" viewBox="0 0 12 12" role="img" aria-label={word}>
      <title>{word}</title>
      {outline(kind)}
    </svg>
  );
}

function outline(kind: Kind) {
  switch (kind) {
    case 'bad':
      return (
        <>
          <rect x=".5" y=".5" width="11" height="11" rx="2" />
          <path d="M3.6 3.6l4.8 4.8m0-4.8l-4.8 4.8" />
        </>
      );
    case 'trying':
      return <path d="M6 .8 11.7 11.2H.3z" />;
    case 'running':
    case 'calm':
      return <circle cx="6" cy="6" r="3" />;
    case 'starting':
      return <path d="M6 2.5a3.5 3.5 0 0 1 0 7z" />;
    default:
      return <circle cx="6" cy="6" r="2.8" />;
  }
}

export function Logo() {
  return (
    <svg class="logo" width="20" height="16" viewBox="0 0 20 16" aria-hidden="true">
      <circle cx="8" cy="8" r="5.2" />
      <path d="M1 13.2h10.5C15 13.2 16 11.5 19 9.5v7" />
    </svg>
  );
}
