// Places the boxes and lines of the flow map. An x is a percentage of the width, and a y is in pixels.

import type { Link } from '../live/links';

export interface Box {
  role: 'publisher' | 'actor' | 'exchange' | 'queue' | 'consumer' | 'topic' | 'consumer_group' | 'worker';
  /** An object has a name and a virtual host, and a group has a pattern. */
  name?: string;
  vhost?: string;
  pattern?: string;
  count: number;
  waiting: number;
  growth: number;
  consumers?: number;
  failures?: number;
  activity?: boolean;
  stream?: boolean;
  service?: string;
  no_worker?: boolean;
  processes?: number;
  processes_down?: number;
  lag_ms?: number;
  /** The publisher or consumer is an end of this link. */
  link?: Link;
}

export interface Edge {
  from: number;
  to: number;
  rate: number;
}

/** A box, or the place where a long line crosses a column. */
interface Slot {
  column: number;
  y: number;
  height: number;
  name: string;
  rank: number;
  neighbours: Slot[];
}

export const boxHeight = 62;
const laneHeight = 20;
const gap = 10;
const columnOfRole = {
  publisher: 0,
  actor: 2,
  exchange: 3,
  topic: 3,
  queue: 4,
  consumer: 5,
  consumer_group: 5,
  worker: 5,
};

/** Large backlogs come first, then groups. Only orders of magnitude count, so that boxes rarely change places. */
const rankOf = ({ waiting, pattern }: Box) =>
  waiting >= 100 ? Math.floor(Math.log10(waiting)) : pattern === '*' ? -1 : pattern ? 1 : 0;

/** Moves each slot as near to its neighbours on one side as possible. Slots that would overlap move as one block. */
function settle(slots: Slot[], side: number): void {
  for (const slot of slots) {
    const near = slot.neighbours.filter(one => one.column === slot.column + side);
    if (near.length > 0) slot.y = near.reduce((sum, one) => sum + one.y, 0) / near.length;
  }
  slots.sort((a, b) => a.y - b.y);
  const blocks: { slots: Slot[]; top: number; height: number }[] = [];
  for (const slot of slots) {
    const block = { slots: [slot], top: slot.y - slot.height / 2, height: slot.height + gap };
    for (let above = blocks.at(-1); above && above.top + above.height > block.top; above = blocks.at(-1)) {
      const weight = above.slots.length / (above.slots.length + block.slots.length);
      block.top = above.top * weight + (block.top - above.height) * (1 - weight);
      block.height += above.height;
      block.slots.unshift(...blocks.pop()!.slots);
    }
    blocks.push(block);
  }
  for (const block of blocks) {
    for (const slot of block.slots) {
      slot.y = block.top + slot.height / 2;
      block.top += slot.height + gap;
    }
  }
}

export function layOut(boxes: Box[], edges: Edge[]) {
  // Kinds that get messages from outside come before the kinds and activities that they call.
  // A kind that only topics feed comes after them, like a queue.
  const wanted = boxes.map((box, at) => {
    const sources = edges.filter(edge => edge.to === at).map(edge => boxes[edge.from]!.role);
    if (box.role !== 'actor' || box.activity || sources.every(role => role === 'actor')) return columnOfRole[box.role];
    return sources.every(role => role === 'topic') ? columnOfRole.queue : 1;
  });
  const used = [...new Set(wanted)].sort();
  const columns = used.map((): Slot[] => []);
  const add = (column: number, height: number, name: string, rank = 0) => {
    const slot: Slot = { column, y: 0, height, name, rank, neighbours: [] };
    columns[column]!.push(slot);
    return slot;
  };
  const slots = boxes.map((box, at) =>
    add(used.indexOf(wanted[at]!), boxHeight, box.name ?? box.pattern!, rankOf(box)),
  );
  // Requests and their replies share one line.
  const replyTo = (edge: Edge) => edges.find(one => one !== edge && one.from === edge.to && one.to === edge.from);
  const wayOf = (edge: Edge) => Math.sign(slots[edge.to]!.column - slots[edge.from]!.column);
  const drawn = edges.filter(edge => !replyTo(edge) || (wayOf(edge) || edge.to - edge.from) > 0);
  const chains = drawn.map(edge => {
    const [left, right] = [slots[edge.from]!, slots[edge.to]!].sort((a, b) => a.column - b.column) as [Slot, Slot];
    const chain = [left];
    for (let column = left.column + 1; column <= right.column || chain.length < 2; column++) {
      const next = column < right.column ? add(column, laneHeight, right.name) : right;
      chain.at(-1)!.neighbours.push(next);
      next.neighbours.push(chain.at(-1)!);
      chain.push(next);
    }
    return chain;
  });
  // Sorting is stable, so slots with the same neighbours keep this order.
  for (const column of columns) {
    column.sort((a, b) => b.rank - a.rank || a.name.localeCompare(b.name, 'en', { numeric: true }));
  }
  for (const side of [-1, 1, -1, 1, -1]) {
    for (const column of side < 0 ? columns : [...columns].reverse()) settle(column, side);
  }
  const all = columns.flat();
  const top = Math.min(...all.map(slot => slot.y - slot.height / 2));
  for (const slot of all) slot.y -= top;

  const step = 100 / Math.max(used.length - 0.3, 3.7);
  const width = step * 0.7;
  const bend = (step - width) / 2;
  const taken: [number, number, number][] = [];
  // The busiest lines get their labels first.
  const lines = drawn
    .map((edge, at) => ({ edge, chain: chains[at]! }))
    .sort((a, b) => Math.round(Math.log10(1 + b.edge.rate)) - Math.round(Math.log10(1 + a.edge.rate)))
    .map(({ edge, chain }) => {
      const [first, second] = chain as [Slot, Slot];
      const way = wayOf(edge);
      const start = first.column * step + width;
      const [from, to] = first === second ? [first.y - 12, first.y + 12] : [first.y, second.y];
      let path = `M${start} ${from}`;
      if (way === 0) path += `C${start + bend} ${from} ${start + bend} ${to} ${start} ${to}`;
      for (let link = 1; way !== 0 && link < chain.length; link++) {
        const x = chain[link]!.column * step;
        const { y } = chain[link]!;
        path += `C${x - bend} ${chain[link - 1]!.y} ${x - bend} ${y} ${x} ${y}`;
        if (link < chain.length - 1) path += `h${width}`;
      }
      // A label is near the end where fewer lines meet. If it would cover another, only the focus on its box shows it.
      const reply = replyTo(edge);
      const size = reply ? 15 : 8;
      const isLong = chain.length > 2;
      const x = start + (isLong ? 2 * bend + width / 2 : bend);
      const meeting = (slot: Slot, other: Slot) => slot.neighbours.filter(one => one.column === other.column).length;
      const near = 0.5 + 0.3 * Math.sign(meeting(first, second) - meeting(second, first));
      const choices = isLong ? [to] : [near, 0.5, 1 - near].map(part => from + (to - from) * part);
      const free = choices.find(y => !taken.some(one => one[0] === x && Math.abs(one[1] - y) < size + one[2]));
      if (free !== undefined && edge.rate > 0) taken.push([x, free, size]);
      const arrows = way > 0 ? ['', '← '] : way < 0 ? ['← '] : from < to ? ['↓ ', '↑ '] : ['↑ ', '↓ '];
      return { edge, reply, path, x, y: free ?? choices[0]!, isCovered: free === undefined, arrows };
    });
  return {
    width,
    height: Math.max(...all.map(slot => slot.y + slot.height / 2)) + gap,
    places: slots.map(slot => ({ x: slot.column * step, y: slot.y - boxHeight / 2 })),
    lines,
  };
}
