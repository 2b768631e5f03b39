import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Box, boxHeight, layOut } from '../pages/flow-layout';

const box = (role: Box['role'], name: string): Box => ({ role, name, vhost: '/', count: 1, waiting: 0, growth: 0 });
const edge = (from: number, to: number, rate = 1) => ({ from, to, rate });

test('columns follow the messages, and a kind comes before the kinds that it calls', () => {
  const boxes = [box('queue', 'q'), box('actor', 'called'), box('actor', 'caller'), box('publisher', 'p')];
  const { places, width, lines } = layOut(boxes, [edge(3, 2), edge(2, 1), edge(1, 2), edge(2, 0)]);
  for (const at of [1, 2, 3]) assert.ok(places[at]!.x + width < places[at - 1]!.x);
  assert.ok(places[0]!.x + width <= 100.001);
  assert.deepEqual(
    lines.map(line => line.reply),
    [undefined, edge(1, 2), undefined],
  );
});

test('boxes and visible labels do not overlap, also with loops and many crossings', () => {
  const queues = Array.from({ length: 12 }, (_, at) => box('queue', `q${at}`));
  const boxes = [...queues, box('exchange', 'a'), box('exchange', 'b'), box('publisher', 'p')];
  const edges = queues.flatMap((_, at) => [edge(12, at), edge(13, at), edge(14, at)]);
  const { places, lines, height } = layOut(boxes, [...edges, edge(0, 0), edge(1, 2)]);
  const overlaps = (all: { x: number; y: number }[], size: number) =>
    all.some(a => all.some(b => a !== b && a.x === b.x && Math.abs(a.y - b.y) < size));
  assert.ok(!overlaps(places, boxHeight));
  const visible = lines.filter(line => !line.isCovered);
  assert.ok(visible.length >= 12 && !overlaps(visible, 14));
  assert.ok(places.every(place => place.y >= -0.001 && place.y + boxHeight <= height));
  assert.ok(lines.every(line => !line.path.includes('NaN')));
});

test('lines that need not cross do not', () => {
  const boxes = [box('exchange', 'a'), box('exchange', 'b'), box('queue', 'x'), box('queue', 'y')];
  const [a, b, x, y] = layOut(boxes, [edge(0, 3), edge(1, 2)]).places;
  assert.equal(a!.y < b!.y, y!.y < x!.y);
});
