import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keepPlaces } from '../live/places';
import { mergeFailures } from '../live/problems';
import { mergeRows, readCells } from '../live/rows';
import { ratesOf, sampleOf, syncTimes, total } from '../live/samples';
import { timesShown } from '../parts/chart';

test('a difference changes the fields that it names', () => {
  const first = mergeRows<{ ready: number; type: string }>(null, {
    id: 1,
    seq: 1,
    at: 1,
    all: { a: { ready: 1, type: 'x' }, b: { ready: 2, type: 'y' } },
    order: ['b', 'a'],
  });
  assert.deepEqual(first.order, ['b', 'a']);
  const next = mergeRows(first, { id: 1, seq: 2, at: 2, set: { a: { ready: 5 } }, gone: ['b'], order: ['a'] });
  assert.deepEqual([...next.rows], [['a', { ready: 5, type: 'x' }]]);
  assert.equal(first.rows.get('a')?.ready, 1, 'the picture before stays as it was');
});

test('cells are read as the node writes them', () => {
  const changes = new Uint8Array([2, 0, 0, 0, 7, 0, 0, 0, 9, 0, 0, 0, 3, 0, 0, 0, 0x42, 5, 0, 0]);
  const frame = readCells(changes.buffer);
  assert.deepEqual({ ...frame, changes: undefined }, { id: 7, seq: 9, group: 3, kind: 'changes', changes: undefined });
  assert.ok(frame.kind === 'changes');
  assert.equal(frame.changes[0]! >> 8, 5);
  assert.equal(frame.changes[0]! & 255, 0x42);
});

test('rows keep their places while somebody points at them', () => {
  const key = (row: { name: string }) => row.name;
  const before = new Map(['a', 'b', 'c'].map((name, at) => [at, { name, n: 1 }]));
  const fresh = new Map(['c', 'a', 'd'].map((name, at) => [at, { name, n: 2 }]));
  const kept = keepPlaces(before, fresh, key);
  assert.deepEqual([...kept.values()].map(key), ['a', 'b', 'c']);
  assert.equal(kept.get(0)?.n, 2, 'with new figures');
  assert.equal(kept.get(1)?.n, 1, 'one that is no longer there keeps its old ones');
});

test('the order of the rows stays until the node sends another', () => {
  const first = mergeRows(null, { id: 1, seq: 1, at: 1, all: { 1: {}, 2: {} }, order: ['2', '1'] });
  assert.deepEqual(mergeRows(first, { id: 1, seq: 2, at: 2, set: { 1: { ready: 5 } } }).order, ['2', '1']);
});

test('totals do not jump when a node dies and restarts', () => {
  const a = (syncs: number) => ({ running: true, in: 5, waiting: 1, syncs, sync_time_us: syncs * 100 });
  const b = { running: true, in: 2, waiting: 9, waiting_in_classic: 7, syncs: 10, sync_time_us: 3000 };
  const up = sampleOf(0, { a: a(10), b }, undefined);
  const down = sampleOf(1000, { a: a(11), b: { running: false } }, up);
  const still = sampleOf(2000, { a: a(11), b: { running: false } }, down);
  const back = sampleOf(3000, { a: a(11), b: { ...b, waiting: 7, syncs: 1, sync_time_us: 300 } }, still);
  const all = [up, down, still, back];
  assert.deepEqual(
    all.map(one => [total(one, null, 'in'), total(one, 'b', 'in'), total(one, null, 'waiting')]),
    [
      [7, 2, 10],
      [5, null, 8],
      [5, null, 8],
      [7, 2, 8],
    ],
  );
  assert.deepEqual(syncTimes(all, null), [200, 100, 100, 300]);
});

test('actors of one kind that fail alike on several nodes are one problem', () => {
  const failing = (path: string, reason: string, node: string, since: number) =>
    ({ code: 'failing', severity: 'trying', path, reason, node, since, count: 2 }) as const;
  const merged = mergeFailures([
    failing('/actors/order/1', 'cannot pay 5', 'mq2', 20),
    failing('/actors/card/1', 'cannot pay 5', 'mq2', 30),
    failing('/actors/order/2', 'cannot pay 70', 'mq3', 10),
  ]);
  assert.deepEqual(
    merged.map(one => [one.path, one.node, one.count, one.since]),
    [
      ['/actors/order/1', undefined, 4, 10],
      ['/actors/card/1', 'mq2', 2, 30],
    ],
  );
});

test('a chart has an axis before it has values', () => {
  for (const [first, last] of [
    [null, null],
    [5_000_000, 5_000_000],
    [0, 5_000_000],
  ] as const) {
    const [from, to] = timesShown(first, last, 900_000);
    assert.ok(to - from >= 60_000 && to - from <= 900_000, `${from} to ${to}`);
  }
});

test('the rate of turns leaves out a node that has restarted, and one that does not reply', () => {
  const node = (uptime_ms: number, turns: number) => ({ running: true, uptime_ms, turns });
  const all = [
    { at: 0, nodes: { a: node(1000, 10), b: node(9000, 500), down: { running: false } } },
    { at: 2000, nodes: { a: node(3000, 30), b: node(500, 2), down: { running: false } } },
  ];
  assert.deepEqual(ratesOf(all, null, 'turns'), [null, 10]);
  const repeated = { at: 1000, nodes: { a: node(2000, 20), b: node(9000, 500) } };
  assert.deepEqual(ratesOf([all[0]!, repeated], null, 'turns'), [null, null]);
  assert.deepEqual(ratesOf(all, 'down', 'turns'), [null, null]);
});
