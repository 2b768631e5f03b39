// These tests cover the outcomes of lost attempts, of late replies, and of results that cannot be stored.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { actor, type Deferred, reject, type StepContext, StepError, workflow } from 'posthorn';
import { type TestNode, testNode } from 'posthorn/testing';
import { Pending } from '#internal/pending.js';
import { RealNode } from './real-node.js';

async function served(t: TestContext, code: (step: StepContext, node: TestNode, id: string) => unknown) {
  const undone: string[] = [];
  const order = workflow('order', async w => {
    const undo = () => void undone.push(w.id);
    await w
      .step('charge', step => code(step, node, w.id), { attempts: 2, undo })
      .catch(error => {
        w.report(error instanceof StepError && error.code);
        throw error;
      });
  });
  const node: TestNode = await testNode([order], { log() {}, waitMax: '1h', timeout: '1h' });
  t.after(() => node.close());
  return { node, undone, start: (id: string) => node.start(order, id) };
}

test('a rejection is undone only after an earlier attempt', async t => {
  const { undone, start } = await served(t, async ({ attempts }, node, id) => {
    if (attempts === 0 && id === 'lost') await node.killWorker();
    throw attempts === 0 && id === 'failed' ? new Error('no reply') : reject('409');
  });
  for (const id of ['first', 'failed', 'lost']) {
    const run = await start(id);
    await assert.rejects(run.result(), /409/);
    assert.equal(await run.progress(), 'rejected');
  }
  assert.deepEqual(undone, ['failed', 'lost']);
});

test('a result that cannot be stored fails its step at once, which is then undone', async t => {
  let count = 0;
  const { undone, start } = await served(t, () => ++count && new Response());
  await assert.rejects((await start('a')).result(), /cannot be stored: .* Response/);
  assert.deepEqual([count, undone], [1, ['a']]);
});

test('only the step that kills its worker fails, and its outcome is unknown', async t => {
  let deaths = 0;
  const { start } = await served(t, async (_, node, id) => {
    await node.sleep(id === 'bad' ? 10 : 500);
    if (id === 'bad' && ++deaths) await node.killWorker({ downFor: 100 });
  });
  const [good, bad] = await Promise.all([start('good'), start('bad')]);
  await good.result();
  await assert.rejects(bad.result(), /poison_message/);
  assert.deepEqual([deaths, (await bad.describe()).unknown_outcomes.map(step => step.name)], [4, ['charge']]);
});

test('a step that blocks its worker beyond the silence limit runs once', { timeout: 120_000 }, async t => {
  const node = new RealNode();
  t.after(() => node.remove());
  await node.start('--workers-silence-timeout', '2s');
  const lost = new Pending<string>();
  let count = 0;
  const flow = workflow('blocking', w =>
    w.step('block', () => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2100);
      return ++count;
    }),
  );
  const run = await (await node.serve(t, [flow], { log: lost.resolve })).start(flow, '1');
  await lost.promise;
  assert.deepEqual([await run.result(), count], [1, 1]);
});

test('a run is not retried or reset while a call with an undo may still succeed', async t => {
  const account = actor('account', {
    state: { debits: 0, caller: null as Deferred | null },
    on: {
      debit(turn) {
        turn.state.debits++;
        turn.state.caller ??= turn.defer();
      },
      answer: turn => turn.reply(turn.state.caller as Deferred, null),
      refund: turn => void turn.state.debits--,
      debits: turn => turn.state.debits,
    },
  });
  const pay = workflow('pay', async w => {
    await w.call(account, 'a').debit(undefined, { within: '1s', undo: to => to.refund(), reconciles: true });
  });
  const node = await testNode([account, pay], { log() {}, waitMax: '1h', timeout: '1h' });
  t.after(() => node.close());
  const run = await node.start(pay, '1');
  await assert.rejects(run.result(), /outcome of step 1 .* is unknown/);

  await assert.rejects(run.retry(), /cannot be retried yet: step 1 .* may still succeed/);
  await assert.rejects(run.planReset(1), /cannot be reset yet/);
  await node.call(account, 'a').answer();
  await node.advance('1s');
  assert.equal(await node.call(account, 'a').debits(), 0);
  await run.retry();
  await run.result();
  assert.equal(await node.call(account, 'a').debits(), 1);
});
