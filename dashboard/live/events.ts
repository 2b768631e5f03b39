// Follows the events that the node keeps. They come whole once, and then only the new ones do.

import { useMemo } from 'preact/hooks';
import { ask } from '../app/api';
import type { Happening } from '../picture/past';
import { type Poll, usePoll } from './polled';

export const eventsKept = 10_000;

/** Events reach the store a moment after they happen, and not always in their order. */
const lateMs = 5000;

/** The newest comes first. `from` and `to` are milliseconds since 1970, or 0 for no bound. */
export function useEvents(path: string, everyMs: number, from = 0, to = 0): Poll<Happening[]> {
  const key = `${path} ${from} ${to}`;
  const known = useMemo(() => ({ all: [] as Happening[] }), [key]);
  return usePoll(
    async signal => {
      const since = Math.max(from, (known.all[0]?.at ?? 0) - lateMs);
      const query = `count=${eventsKept}&from=${since}${to ? `&to=${to}` : ''}`;
      const fresh = await ask<Happening[]>('GET', `${path}?${query}`, undefined, { signal });
      const byNumber = new Map([...known.all, ...fresh].map(one => [one.number, one]));
      known.all = [...byNumber.values()].sort((a, b) => b.at - a.at || b.number - a.number).slice(0, eventsKept);
      return known.all;
    },
    key,
    everyMs,
  );
}
