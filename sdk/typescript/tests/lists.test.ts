import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { actor, type ListEntry, remote, workflow } from 'posthorn';
import { ScriptedWorker } from './scripted-node.js';
import { virtualNode } from './virtual-node.js';

const order = actor('order', {
  state: { customer: '', at: 0, cents: 0 },
  on: {
    place: (turn, m: { customer: string; at: number; cents: number }) => void Object.assign(turn.state, m),
    erase: turn => turn.forget(),
  },
  indexes: { customer: s => s.customer },
  lists: {
    ofCustomer: s => ({ value: s.customer, sort: new Date(s.at), row: { cents: s.cents } }),
    large: s => s.cents > 300 && { sort: -s.cents / 100 },
  },
});

async function shop(t: TestContext, nodes = 1) {
  const node = await virtualNode(t, [order, workflow('empty', async () => {})], { nodes });
  for (const n of [3, 1, 5, 2, 4])
    await node.call(order, `o${n}`).place({ customer: n === 2 ? 'ben' : 'anna', at: n * 1000, cents: n * 110 });
  return node;
}

const idsOf = ({ rows }: { rows: { id: string }[] }) => rows.map(({ id }) => id).join();

for (const nodes of [1, 3]) {
  test(`a list on ${nodes} nodes is read by range in both directions, without a worker`, async t => {
    const node = await shop(t, nodes);
    await node.stopWorker();
    const anna = { list: 'ofCustomer', value: 'anna' } as const;
    const first = await node.list(order, { ...anna, descending: true, count: 3, after: null });
    assert.deepEqual(first.rows[0], { id: 'o5', sort: 5000, row: { cents: 550 } });
    assert.deepEqual([idsOf(first), first.isRebuilding, first.omitted], ['o5,o4,o3', false, 0]);
    const last = await node.list(order, { ...anna, descending: true, count: 3, after: first.next });
    assert.deepEqual([idsOf(last), last.next], ['o1', null]);
    assert.equal(idsOf(await node.list(order, { ...anna, from: new Date(3000), before: 5000 })), 'o3,o4');
    assert.deepEqual((await node.list(order, { list: 'large', count: 1 })).rows, [{ id: 'o5', sort: -5.5, row: null }]);
    assert.equal(idsOf(await node.list(order, { list: 'customer', value: 'ben' })), 'o2');
    assert.equal(idsOf(await node.list(order)), 'o1,o2,o3,o4,o5');
    assert.deepEqual(await node.count(order), { count: 5, isRebuilding: false, omitted: 0 });
    assert.equal((await node.count(order, { ...anna, from: 2000 })).count, 3);
  });
}

test('a row moves and goes with its turn', async t => {
  const node = await shop(t);
  await node.call(order, 'o1').place({ customer: 'ben', at: 9000, cents: 1 });
  await node.call(order, 'o2').erase();
  await node.crash();
  assert.equal(idsOf(await node.list(order, { list: 'ofCustomer', value: 'ben' })), 'o1');
});

test('`count` tells a remote kind of actors from a remote workflow', async t => {
  const node = await shop(t);
  assert.equal((await node.count(remote<typeof order>('order'))).count, 5);
  assert.equal((await node.count(remote<typeof order>('order'), { list: 'large' })).count, 3);
  assert.deepEqual(await node.count(remote('empty')), { count: 0, exact: true });
});

test('a mistaken request for a list fails', async t => {
  const node = await shop(t);
  await assert.rejects(node.list(order, { list: 'lost' as 'large' }), /lost/);
  await assert.rejects(node.list(order, { list: 'ofCustomer', value: undefined }), /'value' must be a string/);
  await assert.rejects(node.list(order, { list: 'large', from: Number.NaN }), /'from' must be a finite number/);
  await assert.rejects(node.list(order, { list: 'large', limit: 3 } as never), /no option 'limit'/);
});

test('a list whose function throws fails the turn, and a rebuild omits only that actor', async t => {
  const note = (version: number, bad: number) =>
    actor('note', {
      state: { n: 0 },
      version,
      migrations: version > 0 ? { 1: old => old } : {},
      attempts: 1,
      on: { set: (turn, n: number) => (turn.state.n = n) },
      lists: { all: s => (s.n === bad ? assert.fail('no row') : { sort: s.n }) },
    });
  const node = await virtualNode(t, [note(0, 13)]);
  for (const n of [1, 2]) await node.call(note(0, 13), `n${n}`).set(n);
  await assert.rejects(node.call(note(0, 13), 'n1').set(13), /no row/);
  assert.deepEqual(await node.state(note(0, 13), 'n1'), { n: 1 });
  await node.deploy([note(1, 1)]);
  await node.advance('1m');
  const page = await node.list(note(1, 1), { list: 'all' });
  assert.deepEqual([page.omitted, page.rows.at(-1)?.id], [1, 'n2']);
});

test('a count reports the migrated actors that a rollback has removed from a list', async t => {
  const note = (version: number) =>
    actor('note', {
      state: { n: 0 },
      version,
      migrations: version === 0 ? {} : { 1: old => old },
      on: { set: (turn, n: number) => (turn.state.n = n) },
      lists: { all: s => ({ sort: s.n }) },
    });
  const node = await virtualNode(t, [note(0)]);
  for (const n of [1, 2]) await node.call(note(0), `n${n}`).set(n);
  const countAfter = async (version: number) => {
    await node.deploy([note(version)]);
    await node.advance('2m');
    return node.count(note(version), { list: 'all' });
  };
  await countAfter(1);
  await node.call(note(1), 'n1').set(3);
  assert.deepEqual(await countAfter(0), { count: 1, isRebuilding: false, omitted: 1 });
  assert.deepEqual(await countAfter(1), { count: 2, isRebuilding: false, omitted: 0 });
});

test('an entry that the node cannot store names its list', async () => {
  const resultOf = async (entry: unknown) => {
    const kind = actor('kind', { on: { touch() {} }, lists: { mine: () => entry as ListEntry } });
    return (await new ScriptedWorker(kind).task({ do: 'turns', messages: [{ type: 'touch', body: {} }] }))[0]!;
  };
  assert.deepEqual((await resultOf({ sort: 1e-7 })).indexes, { '%mine': '{"value":"","sort":1e-7,"row":null}' });
  assert.deepEqual((await resultOf(null)).indexes, { '%mine': null });
  for (const [entry, reason] of [
    [{ sort: '1' }, /sort key of the list 'mine' must be a number or a Date/],
    [{ sort: new Date('never') }, /must be a finite number/],
    [{ sort: 2 ** 54 }, /between -2\^53 and 2\^53/],
    [{ sort: 1, value: 7 }, /value of the list 'mine' must be a string/],
    [{ sort: 1, value: 'ä'.repeat(97) }, /has 194 bytes, but may have at most 192/],
    [{ sort: 1, row: 'x'.repeat(1023) }, /has 1025 bytes, but may have at most 1024/],
    [{ sort: 1, row: new Map() }, /row of the list 'mine' is not JSON/],
    [{ sort: 1, rows: 1 }, /no option 'rows'/],
    [Promise.resolve({ sort: 1 }), /cannot be async/],
    ['anna', /must return \{ value, sort, row \}/],
  ] as const) {
    const result = await resultOf(entry);
    assert.equal(result.verdict, 'rejected');
    assert.match(result.reason, reason);
  }
});

test('a mistaken definition throws', () => {
  const on = { touch() {} };
  const sort = () => ({ sort: 1 });
  assert.throws(() => actor('a', { on, lists: { x: sort }, indexes: { x: () => '' } }), /both an index and a list 'x'/);
  assert.throws(() => actor('a', { on, lists: { ['x'.repeat(32)]: sort } }), /use 1 to 31 ASCII letters/);
  assert.throws(() => actor('a', { on, lists: { x: 1 as never } }), /the list 'x' needs a function/);
  assert.throws(() => actor('a', { on, changesTombstones: true }), /but no 'changes'/);
});
