// Follows the events that the chosen nodes keep. They come whole once, and then only the new ones do.

import { type Signal, signal } from '@preact/signals';
import { useMemo } from 'preact/hooks';
import { ask } from '../app/api';
import { nodeQuery } from '../app/scope';
import type { Happening } from '../picture/past';
import { type Poll, usePoll } from './polled';

export const eventsKept = 10_000;

/** Events reach the store a moment after they happen, and not always in their order. */
const lateMs = 5000;

export type NodeEvent = Happening & { node: string };

/** Each node numbers its own events. */
export const eventKey = (one: NodeEvent): string => `${one.node} ${one.number}`;

/**
 * The newest comes first. `from` and `to` are milliseconds since 1970, or 0 for no bound. `warnings` name the nodes that
 * did not reply; their known events stay.
 */
export function useEvents(
  path: string,
  everyMs: number,
  from = 0,
  to = 0,
): Poll<NodeEvent[]> & { warnings: Signal<string[]> } {
  const nodes = nodeQuery.value;
  const key = `${path} ${nodes} ${from} ${to}`;
  const known = useMemo(() => ({ all: [] as NodeEvent[], warnings: signal<string[]>([]) }), [key]);
  const poll = usePoll(
    async abort => {
      const before = known.warnings.peek();
      let warnings = before;
      const read = (since: number) =>
        ask<NodeEvent[]>(
          'GET',
          `${path}?${nodes}&count=${eventsKept}&from=${since}${to ? `&to=${to}` : ''}`,
          undefined,
          {
            signal: abort,
            onWarnings: texts => {
              warnings = texts;
            },
          },
        );
      let fresh = await read(Math.max(from, (known.all[0]?.at ?? 0) - lateMs));
      // A node that is back has older events, too.
      if (warnings.length < before.length) fresh = await read(from);
      known.warnings.value = warnings;
      const byKey = new Map([...known.all, ...fresh].map(one => [eventKey(one), one]));
      known.all = [...byKey.values()].sort((a, b) => b.at - a.at || b.number - a.number).slice(0, eventsKept);
      return known.all;
    },
    key,
    everyMs,
  );
  return { ...poll, warnings: known.warnings };
}
