import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type Job, type RunFilter, signal, workflow } from 'posthorn';
import { type TestNode, type TestOptions, testNode } from 'posthorn/testing';

const note = signal<{ isLast?: boolean }>('note');
const order = workflow('order', async (w, customer: string) => {
  for (let notes = 0; ; notes++) {
    w.setAttributes({ customer, notes: `${notes}` });
    if ((await w.signal(note)).isLast) return;
  }
});

async function withOrders(t: TestContext, count: number, options?: TestOptions) {
  const node = await testNode([order], { log: () => {}, checkReplay: false, ...options });
  t.after(() => node.close());
  await Promise.all(Array.from({ length: count }, (_, n) => node.start(order, `${n}`, 'anna')));
  await node.advance('1s');
  return node;
}

async function idsOf(node: TestNode, filter: RunFilter, betweenPages = async () => {}) {
  const ids = [];
  for (let after: string | null | undefined; after !== null; await betweenPages()) {
    const page = await node.search(order, { ...filter, count: 2, after });
    ids.push(...page.runs.map(run => run.id));
    after = page.next;
  }
  return ids.join('');
}

const progress = (job: Job) => [job.state, job.matched, job.done, job.refused, job.unanswered];
const withNotes = async (node: TestNode, notes: string) => (await node.count(order, { attributes: { notes } })).count;

test('pages are stable across shards while runs start and end', async t => {
  const node = await withOrders(t, 0, { nodes: 3, shards: 4 });
  const times: number[] = [];
  for (let n = 0; n < 8; n++) {
    times.push(node.now);
    await node.advance('1s');
    await node.start(order, `${n}`, n % 2 ? 'anna' : 'ben');
    await node.advance('1s');
  }
  assert.equal(await idsOf(node, { attributes: { customer: 'anna', notes: '0' } }), '7531');
  assert.equal(await idsOf(node, { startedFrom: times[2]!, startedBefore: new Date(times[5]!) }), '432');
  const ending = ['7', '0', '5', '2'];
  const change = async () => {
    await node.start(order, `new-${ending.length}`, 'anna');
    await node.run(order, ending.shift()!).signal(note, { isLast: true });
    await node.advance('1s');
  };
  assert.equal(await idsOf(node, {}, change), '76543210');
  assert.equal(await idsOf(node, { endedFrom: 0 }), '2507');
  assert.equal(await idsOf(node, { state: ['completed', 'failed'], attributes: { customer: 'ben' } }), '20');
});

test('a mistake in a filter does not widen a job', async t => {
  const node = await withOrders(t, 1);
  for (const filter of [
    { customer: 'ben' },
    { attributes: { customer: undefined } },
    { attributes: new Map() },
    undefined,
  ])
    assert.throws(() => node.jobs.cancel(order, filter as never), TypeError);
  await assert.rejects(node.jobs.cancel(order, { state: [] }), { code: 'invalid' });
  assert.deepEqual(await node.jobs.list(), { jobs: [], next: null });
});

test('a job signals each run once, wherever the node crashes', async t => {
  const node = await withOrders(t, 40);
  let rounds = 0;
  for (const point of ['commit.begun', 'commit.done']) {
    for (let on = 1; on <= 7; on++) {
      await node.failAt(point, on);
      const { id } = await node.jobs.signal(order, {}, note, {});
      assert.deepEqual(progress(await node.jobs.wait(id)), ['done', 40, 40, 0, 0]);
      assert.equal(await withNotes(node, `${++rounds}`), 40);
    }
  }
  assert.equal(node.faultPointsReached, rounds);
});

test('a job has 256 open requests, and passes runs that do not reply', async t => {
  const node = await withOrders(t, 300);
  await node.stopWorker();
  const stopped = await node.jobs.signal(order, {}, note, {});
  await assert.rejects(node.jobs.wait(stopped.id, { timeout: '30s' }), { code: 'timeout' });
  await node.jobs.stop(stopped.id);
  assert.deepEqual(progress(await node.jobs.wait(stopped.id)), ['stopped', 300, 0, 0, 256]);
  const second = await node.jobs.signal(order, {}, note, {});
  assert.deepEqual(progress(await node.jobs.wait(second.id)), ['done', 300, 0, 0, 300]);
  await node.startWorker();
  await node.advance('10s');
  assert.deepEqual([await withNotes(node, '2'), await withNotes(node, '1')], [256, 44]);
});

test('a job leaves out later runs, also under an id that it has counted', async t => {
  const node = await withOrders(t, 1);
  await node.run(order, '0').signal(note, { isLast: true });
  await Promise.all(Array.from({ length: 256 }, (_, n) => node.start(order, `ahead-${n}`, 'anna')));
  await node.advance('1s');
  await node.stopWorker();
  const { id } = await node.jobs.signal(order, {}, note, {});
  await node.advance('1s');
  await node.start(order, '0', 'ben', { reuse: 'new' });
  await node.start(order, 'later', 'ben');
  await node.startWorker();
  const job = await node.jobs.wait(id);
  assert.deepEqual(progress(job), ['done', 257, 256, 1, 0]);
  assert.deepEqual(job.refusals, [{ reason: 'the run was forgotten or replaced', count: 1, runs: ['order/0'] }]);
  assert.equal(await withNotes(node, '0'), 2);
});

test('the numbers in the signal of a job arrive unchanged', async t => {
  const numbers = signal<number[]>('numbers');
  const echo = workflow('echo', async w => await w.signal(numbers));
  const node = await testNode([echo]);
  t.after(() => node.close());
  const run = await node.start(echo, '1');
  const sent = [0.1, 19.99, 0.30000000000000004, 1e21, 5e-324, 2 ** 53 - 1];
  await node.jobs.signal(echo, {}, numbers, sent);
  assert.deepEqual(await run.result(), sent);
});
