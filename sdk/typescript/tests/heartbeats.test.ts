import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type StepContext, type StepOptions, workflow } from 'posthorn';
import { type TestNode, testNode } from 'posthorn/testing';

type Code = (step: StepContext, node: TestNode) => unknown;

async function started(t: TestContext, code: Code, options: StepOptions = {}, nodes = 1) {
  const job = workflow('job', async w => w.step('import', step => code(step, node), options));
  const node: TestNode = await testNode([job], { log: () => {}, nodes });
  t.after(() => node.close());
  return { node, run: await node.start(job, '1') };
}

/** Imports one row each second, and records where each attempt began. */
function importRows(count: number, starts: unknown[]): Code {
  return async ({ heartbeat, progress }, node) => {
    starts.push(progress);
    for (let row = (progress as number | undefined) ?? 0; row < count; heartbeat(++row)) await node.sleep('1s');
  };
}

test('heartbeats keep an attempt alive, and its run shows the last', async t => {
  const starts: unknown[] = [];
  const { node, run } = await started(t, importRows(20, starts), { heartbeatTimeout: '2s' });
  await node.advance(10_500);
  assert.deepEqual((await run.describe()).steps[0]?.heartbeat, { at: node.now - 500, attempt: 1, progress: 10 });
  await run.result();
  assert.deepEqual(starts, [undefined]);
});

test('a missed heartbeat fails the attempt, and the next gets its progress', async t => {
  const starts: unknown[] = [];
  const hang: Code = async ({ heartbeat, progress, attempts, signal }, node) => {
    starts.push(progress);
    heartbeat();
    if (attempts === 0) heartbeat({ row: 7 });
    await node.sleep('1h', signal);
  };
  const { run } = await started(t, hang, { heartbeatTimeout: 500, attempts: 3 });
  await assert.rejects(run.result(), /no heartbeat for 500 ms/);
  assert.deepEqual(starts, [undefined, { row: 7 }, { row: 7 }]);
});

for (const fault of ['killWorker', 'crash'] as const) {
  test(`the progress outlives ${fault}`, async t => {
    const starts: unknown[] = [];
    const { node, run } = await started(t, importRows(20, starts));
    await node.advance(10_500);
    await node[fault]();
    await run.result();
    assert.deepEqual(starts, [undefined, 10]);
  });
}

test('the progress outlives the loss of each node of a cluster', async t => {
  const starts: unknown[] = [];
  const { node, run } = await started(t, importRows(100, starts), {}, 3);
  for (const lost of [1, 2, 3]) {
    await node.advance('20s');
    await node.crash({ node: lost, downFor: '10s' });
  }
  await run.result();
  assert.ok(starts.length > 1 && starts.slice(1).every(row => (row as number) >= 18), String(starts));
});

test('a heartbeat throws after a cancellation, and for a progress that is too large', async t => {
  const { node, run } = await started(t, (step, own) => {
    assert.throws(() => step.heartbeat('x'.repeat(4096)), /4096/);
    return importRows(1000, [])(step, own);
  });
  await node.advance(3500);
  await run.cancel();
  await node.advance('2s');
  const { state, steps } = await run.describe();
  assert.deepEqual([state, steps[0]?.heartbeat?.progress], ['cancelled', 3]);
});

test('a new limit also holds the calls that already wait for a busy worker', async t => {
  const starts: unknown[] = [];
  const job = workflow('job', async w => w.step('import', step => importRows(10, starts)(step, node)));
  const node: TestNode = await testNode([job], { concurrency: { steps: 1 } });
  t.after(() => node.close());
  await node.start(job, '1');
  const second = await node.start(job, '2');
  await node.advance('1s');
  await node.limits.pause('import');
  await node.advance('5m');
  assert.equal(starts.length, 1);
  await node.limits.resume('import');
  await second.result();
});
