import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkRuns, reject, type WorkflowContext, workflow } from 'posthorn';
import { RecordedRun } from './recorded-run.js';
import { lineOf } from './scripted-node.js';
import { problemsOf, virtualNode } from './virtual-node.js';

const nothing = () => {};

test('each attempt and each undo gets its own copy of the arguments from the start', async t => {
  const seen: string[] = [];
  const flow = workflow('flow', async w => {
    const letter = { to: ['ann'] };
    w.onFailure(
      'recall',
      [letter, 7],
      ({ to }, count, { attempts }) => void seen.push(`recall ${to} ${count + attempts}`),
    );
    const step = w.step(
      'mail',
      [letter],
      ({ to }, { attempts }) => {
        seen.push(`mail ${to.pop()}`);
        return attempts === 0 ? assert.fail() : 'sent';
      },
      { undo: ({ to }, { result }) => void seen.push(`undo ${to} ${result?.toUpperCase()}`) },
    );
    letter.to.push('bob');
    await step;
    throw reject('on purpose');
  });
  const node = await virtualNode(t, [flow]);
  await assert.rejects((await node.start(flow, '1')).result(), /on purpose/);
  assert.deepEqual(seen, ['mail ann', 'mail ann', 'undo ann SENT', 'recall ann 7']);
});

test('the methods of `w` work without `w`, and can be replaced', async t => {
  const flow = workflow('flow', async w => {
    const { step, sleep } = w;
    w.sleep = () => sleep('1m');
    await w.sleep('1d');
    return step('double', [2], number => number * 2);
  });
  assert.equal(await (await virtualNode(t, [flow])).call(flow, '1').start(undefined, { timeout: '5m' }), 4);
});

test('the history has only the digest of the arguments, and they may be `undefined`', async () => {
  const run = new RecordedRun();
  const flow = workflow('flow', w => w.step('a', ['secret', undefined, null], (...all) => all.map(one => typeof one)));
  const { entries } = await run.deploy(flow);
  assert.deepEqual(Object.keys(entries[0]).sort(), ['digest', 'e', 'kind', 'name', 'release', 'step']);
  assert.deepEqual((await run.attempt(1)).body, ['string', 'undefined', 'object', 'object']);
});

test('an argument that would come back changed stops the run, also for a recorded step', async () => {
  const run = new RecordedRun();
  await run.deploy(workflow('flow', w => w.step('a', nothing)));
  const { reason } = await run.deploy(workflow('flow', w => w.step('a', [new URL('x:y')], nothing))); // refused
  assert.match(reason, /an argument of 'a'/);
  assert.match(reason, lineOf('step-arguments.test.ts', 'refused'));
});

test('a step that gets arguments in a later release goes on', async () => {
  const run = new RecordedRun();
  await run.deploy(workflow('flow', w => w.step('a', () => 1, { undo: nothing })));
  await run.deploy(workflow('flow', w => w.step('a', [2], n => n, { undo: nothing })));
  assert.equal((await run.attempt(1)).body, 2);
});

test('a deploy that sorts a loop pays no supplier twice', async t => {
  const paid: string[] = [];
  const payout = (arrange: (all: string[]) => string[]) =>
    workflow('payout', async (w, suppliers: string[]) => {
      for (const supplier of arrange(suppliers)) {
        await w.step('pay', [supplier], to => void paid.push(to));
        await w.sleep('1d');
      }
    });
  const [first, second] = [payout(all => all), payout(all => all.toSorted())];
  const node = await virtualNode(t, [first]);
  await node.start(first, '1', ['zoe', 'ann', 'max']);
  assert.match((await checkRuns([second], node)).warnings[0]!.reason, /function 'pay' other data/);
  await node.deploy([second]);
  await node.advance('4d');
  assert.deepEqual(paid, ['zoe', 'max']);
  assert.match(await problemsOf(node), /swapped places/);
});

test('a `step` task judges only the arguments of its own function', async () => {
  const flow = (first: number) =>
    workflow('flow', w => Promise.all([w.step('a', [first], n => n), w.step('b', [2], n => n)]));
  const run = new RecordedRun();
  await run.deploy(flow(1));
  await run.deploy(flow(3), { release: '2' });
  const attempt = async (step: number) => (await run.worker.task({ do: 'step', step, history: run.history }))[0]!;
  assert.match((await attempt(1)).reason, /function 'a' other data .* may still have to run/);
  assert.equal((await attempt(2)).body, 2);
});

test('the replay check finds arguments that differ', async () => {
  let count = 0;
  const { reason } = await new RecordedRun().deploy(workflow('flow', w => w.step('a', [count++], nothing)));
  assert.match(reason, /not deterministic.*function 'a' other data/);
});

test('a generator as a compensation stops the run', async () => {
  const code = (w: WorkflowContext) => w.step('hold', () => 'A', { undo: async function* () {} }); // generator
  const { reason } = await new RecordedRun().deploy(workflow('flow', code));
  assert.match(reason, /a compensation is a generator function/);
  assert.match(reason, lineOf('step-arguments.test.ts', 'generator'));
});
