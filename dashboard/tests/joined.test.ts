import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type MovePlan, targetsOf } from '../live/moves';
import type { Failure } from '../live/protocol';
import { JoinedTree } from '../picture/joined';
import { areaOf, layOut, neighbourOf, spotAt } from '../picture/layout';
import { downAt, flagsOf } from '../picture/past';
import { localPath, nodeOf, parentOf, totalOf } from '../picture/tree';
import { nameOf, placesOf, reasonsOf } from '../picture/troubles';
import { aTreeOn, many } from './a_tree';

const lanes = ['mq1', 'mq2', 'mq3'];

function aCluster(orders = [17_000, 16_000, 17_000]): JoinedTree {
  const tree = new JoinedTree();
  const order = (index: number) => ({ name: 'order', strategy: 'dynamic', children: many(orders[index]!, 'o') });
  tree.join(
    lanes.map((node, index) =>
      aTreeOn(node, { name: 'journal' }, { name: 'actors', children: orders[index] ? [order(index)] : [] }),
    ),
  );
  return tree;
}

test('a path may begin with a node', () => {
  assert.deepEqual(['a:b:/amqp/connections/h:1', '/x:/y'].map(nodeOf), ['a:b', '']);
  assert.deepEqual(['mq2:/', '/x:/y'].map(localPath), ['/', '/x:/y']);
  assert.deepEqual(['mq2:/journal', 'mq2:/actors/order', '/journal'].map(parentOf), ['mq2:/', 'mq2:/actors', '/']);
  assert.equal(nameOf('mq2:/actors/order/7'), 'order/7');
});

for (const width of [1100, 366]) {
  test(`at ${width} px, a kind is one box, and each node's cells are in its lane`, () => {
    const tree = aCluster();
    const layout = layOut(tree.root!, { width, height: 600, density: 1, lanes }, new Map());
    assert.equal(layout.boxes.filter(box => box.group.name === 'order').length, 1);
    assert.equal(totalOf(tree.byPath.get('/actors/order')!), 50_000);
    lanes.forEach((node, index) => {
      const group = tree.byPath.get(`${node}:/actors/order`)!;
      const lane = layout.lanes[index]!;
      const cell = areaOf(layout, group, 15_999)!;
      assert.ok(cell.x >= lane.x && cell.x + cell.width <= Math.min(width, lane.x + lane.width));
      assert.equal(spotAt(layout, cell.x, cell.y)?.group, group);
    });
  });
}

test('the journals share a line, and the arrow keys go from one to the next', () => {
  const tree = aCluster([0, 3, 2]);
  const layout = layOut(tree.root!, { width: 1100, height: 600, density: 1, lanes }, new Map());
  assert.deepEqual(
    layout.captions.map(one => one.name),
    ['journal'],
  );
  assert.equal(new Set(layout.rows.map(row => row.y)).size, 1 + 3);
  assert.equal(neighbourOf(layout, tree.byPath.get('mq1:/')!, 0, 'ArrowRight')?.group.node, 'mq2');
});

test('failures with one reason on several nodes are one card', () => {
  const failure = { slot: 1, state: 'backing_off', reason: 'no money', first_at: 1, last_at: 1 } as Failure;
  const failures = new Map(['mq1:/actors/order/o1', 'mq3:/actors/order/o2'].map(path => [path, failure]));
  const reasons = reasonsOf(aCluster([5, 5, 5]), failures, '/actors');
  assert.deepEqual(
    reasons.map(one => `${one.title} ${placesOf(one.paths)}`),
    ['2 order actors are failing with the same error on 2 nodes'],
  );
});

test('in the replay, the start of one node ends only its own failures, and an outage has one flag', () => {
  const event = (number: number, path: string, kind: string) => ({
    number,
    at: number,
    path,
    kind,
    reason: '',
    restarts: 0,
  });
  const events = [
    event(1, 'mq1:/user/a', 'gave_up'),
    event(2, 'mq2:/user/a', 'gave_up'),
    event(3, 'mq2', 'node_down'),
    event(4, 'mq2', 'node_down'),
    event(5, 'mq2:/journal', 'started'),
  ];
  assert.deepEqual([...downAt(events, 6).keys()], ['mq1:/user/a']);
  assert.deepEqual(
    flagsOf(events, { from: 3, until: 300 }, nameOf).map(flag => flag.text),
    ['mq2 went down'],
  );
});

test('a plan names a kind instead of its actors', () => {
  const queues = ['a', 'b', 'c', 'd'].map((queue, index) => ({ queue, count: 4 - index }));
  const plan = {
    targets: [...queues, { queue: 'order/1', count: 2 }],
    to_others: 298,
    grouped_targets: [...queues, { kind: 'order', actors: 150, count: 300 }],
  } as MovePlan;
  const { largest, others } = targetsOf(plan);
  assert.deepEqual(
    largest.map(one => `${one.name}: ${one.count}`),
    ['150 order actors: 300', 'a: 4', 'b: 3', 'c: 2'],
  );
  assert.equal(others, 1);
});
