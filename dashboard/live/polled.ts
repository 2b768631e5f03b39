// A poll asks the REST interface again and again while somebody looks. The last good answer stays when one fails.

import { type Signal, signal } from '@preact/signals';
import { useEffect, useMemo } from 'preact/hooks';
import { ApiError, ask, reasonOf } from '../app/api';

export interface Polled<T> {
  /** Undefined: no answer has come yet. */
  value: T | undefined;
  at: number;
  error: { status: number; reason: string; since: number } | null;
}

export interface Poll<T> {
  answer: Signal<Polled<T>>;
  /** Asks at once, as after an order that changed something. */
  again(): void;
}

const running = new Set<() => void>();
/** Counts the calls of `refresh`, for what is read once and not again and again. */
export const refreshCount = signal(0);
/** Everything on the screen is asked for anew: the node is back, or something was changed. */
export const refresh = (): void => {
  refreshCount.value = refreshCount.peek() + 1;
  for (const again of running) again();
};

/** Milliseconds, or a function that returns them and is the same in each render. */
type Interval = number | (() => number);

/** Follows what `read` answers. Nothing is asked while the page is hidden. */
export function usePoll<T>(
  read: ((signal: AbortSignal) => Promise<T>) | null,
  key: string,
  everyMs: Interval = 1000,
): Poll<T> {
  const poll = useMemo(() => start(read, everyMs), [key, everyMs]);
  useEffect(() => {
    poll.begin();
    return poll.end;
  }, [poll]);
  return poll;
}

/** The same for one address; null asks nothing. */
export function usePath<T>(path: string | null, everyMs: Interval = 1000): Poll<T> {
  return usePoll<T>(path === null ? null : signal => ask<T>('GET', path, undefined, { signal }), path ?? '', everyMs);
}

function start<T>(read: ((signal: AbortSignal) => Promise<T>) | null, everyMs: Interval) {
  const answer = signal<Polled<T>>({ value: undefined, at: 0, error: null });
  let timer = 0;
  let asking: AbortController | null = null;
  let ended = true;

  async function again(): Promise<void> {
    window.clearTimeout(timer);
    asking?.abort();
    if (ended || !read) return;
    const mine = new AbortController();
    asking = mine;
    try {
      const value = await read(mine.signal);
      if (!mine.signal.aborted) answer.value = { value, at: Date.now(), error: null };
    } catch (error) {
      if (mine.signal.aborted) return;
      const before = answer.value;
      const status = error instanceof ApiError ? error.status : 0;
      answer.value = {
        ...before,
        error: { status, reason: reasonOf(error), since: before.error?.since ?? Date.now() },
      };
    }
    if (mine.signal.aborted) return;
    asking = null;
    if (!document.hidden) timer = window.setTimeout(again, typeof everyMs === 'number' ? everyMs : everyMs());
  }

  const onVisible = () => {
    if (!document.hidden) void again();
  };

  return {
    answer,
    again: () => void again(),
    begin() {
      ended = false;
      running.add(onVisible);
      document.addEventListener('visibilitychange', onVisible);
      void again();
    },
    end() {
      ended = true;
      running.delete(onVisible);
      document.removeEventListener('visibilitychange', onVisible);
      window.clearTimeout(timer);
      asking?.abort();
    },
  };
}
