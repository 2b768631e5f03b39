import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type AttemptOptions, workflow } from 'posthorn';
import { testNode } from 'posthorn/testing';
import { RecordedRun } from './recorded-run.js';

const receipt = () => ({ created: new Date(0) });

async function attempt(code: () => unknown, options: AttemptOptions = {}, strict = true) {
  const run = new RecordedRun();
  await run.deploy(
    workflow('flow', w => w.step('charge', code, options)),
    { strict },
  );
  return { result: await run.attempt(1), warnings: run.warnings };
}

test('a result that only a strict service refuses stops the run, and a deploy repeats the step', async t => {
  const keys: string[] = [];
  const order = (result: () => unknown) =>
    workflow('order', w =>
      w
        .step('charge', ({ key }) => keys.push(key) && result())
        .then(
          () => 'paid',
          () => 'declined',
        ),
    );
  const node = await testNode([order(receipt)], { strict: true, patience: '30s', log() {} });
  t.after(() => node.close());
  const run = await node.start(order(receipt), '1', {});
  await node.advance('1h');
  assert.match(JSON.stringify(await run.describe()), /step 1 has had its effect.* contains a Date/);
  await node.deploy([order(() => 0)]);
  assert.equal(await run.result(), 'paid');
  assert.ok(keys.length > 1 && new Set(keys).size === 1);
});

test('a result still fails its step if no service can store it, or if the step has one attempt', async () => {
  for (const { result } of [await attempt(() => new Map()), await attempt(receipt, { attempts: 1 })])
    assert.deepEqual([result.verdict, result.final], ['failed', true]);
});

test('the result of a compensation is not refused', async () => {
  const run = new RecordedRun();
  await run.deploy(
    workflow('flow', async w => {
      w.onFailure('refund', receipt);
      await w.sleep(1);
    }),
  );
  assert.equal((await run.attempt(1)).verdict, 'done');
});

test('a result may be an array that has only `undefined`', async () => {
  for (const strict of [true, false]) {
    const { result, warnings } = await attempt(() => [undefined, undefined], {}, strict);
    assert.deepEqual([result.body, warnings], [[null, null], []]);
  }
  assert.equal((await attempt(() => [undefined, 1])).result.verdict, 'stopped');
});
