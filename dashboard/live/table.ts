// A table that `/live` keeps up to date. The node sorts and filters, and sends the changes of the rows near the screen.

import { signal } from '@preact/signals';
import { useEffect, useMemo } from 'preact/hooks';
import { nodeChoice } from '../app/scope';
import type { List, Slice } from './lists';
import { keepPlaces } from './places';
import type { Polled } from './polled';
import type { Want } from './protocol';
import { mergeRows, type Rows } from './rows';
import { want } from './socket';

/** Scrolling changes the subscription once in so many rows. */
const block = 50;

interface TableQuery {
  what: 'queues' | 'streams' | 'exchanges' | 'connections';
  /** Null for all virtual hosts. */
  vhost: string | null;
  sort: string;
  filter: string;
}

export function useLiveTable<Row extends object>(
  { vhost, ...query }: TableQuery,
  keyOf: (row: Row) => string,
): List<Row> {
  const asked: Want = { ...query, ...(vhost === null ? {} : { vhost }), node: nodeChoice.value };
  const table = useMemo(() => liveTable(asked, keyOf), [JSON.stringify(asked)]);
  useEffect(() => table.end, [table]);
  return table;
}

function liveTable<Row extends object>(asked: Want, keyOf: (row: Row) => string): List<Row> & { end(): void } {
  const answer = signal<Polled<Slice<Row>>>({ value: undefined, at: 0, error: null });
  let range = '';
  let isHeld = false;
  let drop = () => {};
  let show = () => {};

  function look(firstShown: number, countShown: number): void {
    const from = Math.floor(firstShown / block) * block;
    const count = Math.max(2, Math.ceil((firstShown + countShown - from) / block)) * block;
    if (range === `${from} ${count}`) return;
    range = `${from} ${count}`;
    drop();
    let known: Rows<Row> | null = null;
    drop = want(
      { ...asked, from, count },
      {
        frame(frame) {
          if (frame.error) {
            const since = answer.peek().error?.since ?? Date.now();
            answer.value = { ...answer.peek(), error: { ...frame.error, since } };
            return;
          }
          known = mergeRows(known, frame);
          const { rows, order, matching, total } = known;
          const fresh = new Map(order.map((key, at) => [from + at, rows.get(key)!]));
          const tell = () => {
            const before = answer.peek().value;
            // A deleted row must not keep the place of one that exists.
            const shown =
              isHeld && before && matching >= before.matching ? keepPlaces(before.rows, fresh, keyOf) : fresh;
            return { rows: shown, matching, total };
          };
          answer.value = { value: tell(), at: frame.at, error: null };
          show = () => {
            answer.value = { ...answer.peek(), value: tell() };
          };
        },
      },
    );
  }

  look(0, 0);
  return {
    answer,
    look,
    // The node sends nothing while nothing changes, so the rows take their new places here.
    hold(now) {
      const isReleased = isHeld && !now;
      isHeld = now;
      if (isReleased) show();
    },
    end: () => drop(),
  };
}
