// Adds shovels and federation links to the flow map. A link consumes from a local source and publishes to a local
// destination, so it has a box among the consumers, among the publishers, or both.

import { hasProblem, type Link, type LinkEnd } from '../live/links';
import type { Box, Edge } from './flow-layout';

export const linksMax = 8;

function fits(name: string, pattern: string): boolean {
  const [head = '', ...pieces] = pattern.split('*');
  let at = name.startsWith(head) ? head.length : -1;
  for (const piece of pieces) {
    const found = at < 0 ? -1 : name.indexOf(piece, at);
    at = found < 0 ? -1 : found + piece.length;
  }
  return at >= 0 && name.endsWith(pieces.at(-1) ?? '');
}

/** Returns the box of the end's queue or exchange, or else its most specific group. */
function boxOfEnd(boxes: Box[], end: LinkEnd): Box | undefined {
  const name = end.exchange ?? end.queue;
  if (!end.local || name === undefined) return undefined;
  const roles = end.exchange === undefined ? ['queue'] : ['exchange', 'topic'];
  const all = boxes.filter(box => roles.includes(box.role));
  const groups = all.filter(box => box.pattern && fits(name, box.pattern));
  groups.sort((a, b) => b.pattern!.length - a.pattern!.length);
  return all.find(box => box.name === name && box.vhost === end.vhost) ?? groups[0];
}

const isConnectionOf = ({ kind, name }: Link, client = ''): boolean =>
  kind === 'shovel' ? client === `Shovel ${name}` : client.startsWith(`Federation link (upstream: ${name},`);

/** With a `filter`, only links that match it or touch a box are added. `omitted` counts those beyond `linksMax`. */
export function withLinks(
  map: { boxes: Box[]; edges: Edge[] },
  links: Link[],
  filter: string,
): { boxes: Box[]; edges: Edge[]; omitted: number } {
  const wanted = links
    .filter(one => one.name.includes(filter) || boxOfEnd(map.boxes, one.source) || boxOfEnd(map.boxes, one.destination))
    .sort((a, b) => +hasProblem(b) - +hasProblem(a) || +(b.rate > 0) - +(a.rate > 0));
  let boxes = [...map.boxes];
  const edges = map.edges.map(({ from, to, rate }) => ({ from: boxes[from]!, to: boxes[to]!, rate }));
  const add = (link: Link, role: 'publisher' | 'consumer', end: LinkEnd): void => {
    const box: Box = { role, name: link.name, vhost: link.vhost, count: 1, waiting: 0, growth: 0, link };
    const client = map.boxes.find(
      one => one.role === role && one.vhost === end.vhost && isConnectionOf(link, one.name),
    );
    boxes = [...boxes.filter(one => one !== client), box];
    // The links of one upstream share a client's box, so only a shovel can take over the measured lines.
    const own = role === 'publisher' ? 'from' : 'to';
    const measured = edges.filter(edge => link.kind === 'shovel' && edge[own] === client);
    for (const edge of measured) edge[own] = box;
    const other = boxOfEnd(map.boxes, end);
    if (other && measured.length === 0) edges.push({ from: other, to: other, [own]: box, rate: link.rate });
  };
  for (const link of wanted.slice(0, linksMax)) {
    if (link.destination.local) add(link, 'publisher', link.destination);
    if (link.source.local || !link.destination.local) add(link, 'consumer', link.source);
  }
  return {
    boxes,
    edges: edges
      .map(({ from, to, rate }) => ({ from: boxes.indexOf(from), to: boxes.indexOf(to), rate }))
      .filter(edge => edge.from >= 0 && edge.to >= 0),
    omitted: Math.max(0, wanted.length - linksMax),
  };
}
