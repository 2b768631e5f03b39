import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reject, signal, update, type WorkflowContext, workflow } from 'posthorn';
import { z } from 'zod';
import { lineOf } from './scripted-node.js';
import { problemsOf, virtualNode } from './virtual-node.js';

const go = signal('go', z.object({ n: z.number().default(0) }));
const claim = update<{ who: string }, string>('claim');

test('two waiters for one token get it in the order of their conditions, also in a replay', async t => {
  const flow = workflow('flow', async w => {
    let tokens = 0;
    const order: string[] = [];
    w.onSignal(go, () => tokens++);
    const take = async (name: string) => {
      await w.condition(() => tokens > 0);
      await Promise.resolve();
      order.push(`${name}${--tokens}`);
      w.report(order);
    };
    await Promise.all([take('a'), take('b'), w.condition(() => order.length === 2).then(() => order.push('c'))]);
    return order;
  });
  const node = await virtualNode(t, [flow]);
  const run = await node.signalWithStart(flow, '1', {}, go);
  assert.deepEqual(await run.progress(), ['a0']);
  await node.killWorker();
  await run.signal(go);
  assert.deepEqual(await run.result(), ['a0', 'b0', 'c']);
});

test('a condition that holds in time withdraws its timeout, and one that holds at once has no step', async t => {
  const flow = workflow('flow', async w => {
    let isSet = false;
    void w.sleep('1s').then(() => (isSet = true));
    const results = [
      await w.condition(() => isSet, { within: '1h' }),
      await w.condition(() => isSet, { within: '1h' }),
    ];
    await w.sleep('1s');
    return results;
  });
  const node = await virtualNode(t, [flow]);
  const run = await node.start(flow, '1');
  assert.deepEqual(await run.result(), [true, true]);
  assert.deepEqual(
    (await run.describe()).steps.map(step => step.state === 'withdrawn'),
    [false, true, false],
  );
});

test('conditions and handlers work in update handlers and in clean-up code', async t => {
  const seen: string[] = [];
  const flow = workflow('flow', async w => {
    let count = 0;
    w.onSignal(go, () => count++);
    w.onUpdate(claim, async ({ who }) => `${who} ${await w.condition(() => count > 0)}`);
    w.onCancel(async () => {
      w.onSignal(go, () => (count += 10));
      await w.condition(() => count > 10);
      await w.step('note', () => seen.push('cleaned'));
    });
    await w.condition(() => count > 10);
    await w.step('note', () => seen.push('abandoned code'));
  });
  const node = await virtualNode(t, [flow]);
  const run = await node.start(flow, '1');
  const claiming = run.update(claim, { who: 'first' });
  await run.signal(go);
  assert.equal(await claiming, 'first true');
  await run.cancel();
  await node.killWorker();
  await run.signal(go);
  await assert.rejects(run.result(), { code: 'rejected' });
  assert.deepEqual([seen, await problemsOf(node)], [['cleaned'], '']);
});

test('a handler skips invalid signals, may remove itself, and fails the run with `reject`', async t => {
  const flow = workflow('flow', async w => {
    let first = 0;
    const remove = w.onSignal(go, ({ n }) => {
      first = n;
      remove();
    });
    await w.condition(() => first > 0);
    w.onSignal(go, ({ n }) => {
      throw reject('stop', { code: 'numbers', data: [first, n] });
    });
    await w.sleep('1d');
  });
  const node = await virtualNode(t, [flow]);
  const run = await node.start(flow, '1');
  for (const n of ['x', 1, 2]) await node.send(run.name, 'go', { n });
  await assert.rejects(run.result(), { detail: { code: 'numbers', data: [1, 2] } });
});

test('a predicate that throws is an exception at the await', async t => {
  const flow = workflow('flow', async w => {
    let isBroken = false;
    w.onSignal(go, () => (isBroken = true));
    return w.condition(() => isBroken && JSON.parse('{'), { within: '1h' }).catch(error => error.name);
  });
  const node = await virtualNode(t, [flow]);
  assert.equal(await (await node.signalWithStart(flow, '1', {}, go)).result(), 'SyntaxError');
});

const ignore = () => {};
const mistakes: [string, (w: WorkflowContext) => unknown, RegExp][] = [
  // @ts-expect-error: a handler cannot be asynchronous.
  ['an async handler', w => w.onSignal(go, async () => {}), /is asynchronous: store the signal in a variable/],
  // @ts-expect-error: a handler cannot return a step.
  ['a handler that returns a step', w => w.onSignal(go, () => w.sleep(1)), /is asynchronous/],
  ['a bug in a handler', w => w.onSignal(go, () => JSON.parse('{') as number), /threw an exception.*SyntaxError/],
  ['a second handler', w => [w.onSignal(go, ignore), w.onSignal(go, ignore)], /a second handler for the signal 'go'/],
  ['a wait beside a handler', w => [w.onSignal(go, ignore), w.signal(go)], /signal 'go', which already has a handler/],
  ['a handler beside a wait', w => [w.signal(go), w.onSignal(go, ignore)], /`w.signal` still waits/],
  ['a step in a predicate', w => w.condition(() => w.random() > 2), /the predicate of `w.condition` uses `w`/],
  // @ts-expect-error: a predicate cannot be asynchronous.
  ['an async predicate', w => w.condition(async () => true), /the predicate of `w.condition` is asynchronous/],
  ['a condition in a step', w => w.step('a', () => w.condition(() => true)), /uses `w` inside a step/],
  ['a condition without an open step', w => w.condition(() => false), /nothing can change.*conditions\.test\.ts/s],
  // @ts-expect-error: the option is `within`.
  ['an unknown option', w => w.condition(() => true, { timeout: 1 }), /has no option 'timeout'/],
];

for (const [name, code, reason] of mistakes) {
  test(`${name} stops the run`, async t => {
    const flow = workflow('flow', async w => {
      await code(w);
      await w.sleep('1h');
    });
    const node = await virtualNode(t, [flow]);
    await node.signalWithStart(flow, '1', {}, go);
    await node.advance('1s');
    assert.match(await problemsOf(node), reason);
  });
}

test('a condition without `await` stops its run at its line', async t => {
  const flow = workflow('flow', async w => {
    const answers: unknown[] = [];
    answers.push(w.condition(() => false, { within: '1h' })); // forgotten
    await w.sleep('1s');
    return answers[0] ? 'approved' : 'refused';
  });
  const node = await virtualNode(t, [flow]);
  await node.start(flow, '1');
  await node.advance('2s');
  assert.match(await problemsOf(node), /does not await a condition/);
  assert.match(await problemsOf(node), lineOf('conditions.test.ts', 'forgotten'));
});

test('one free seat goes to one of three branches', async t => {
  const flow = workflow('flow', async w => {
    let free = 1;
    const take = async () => (await w.condition(() => free > 0, { within: '1s' })) && free--;
    return Promise.all([take(), take(), take()]);
  });
  const node = await virtualNode(t, [flow]);
  assert.deepEqual(await (await node.start(flow, '1')).result(), [1, false, false]);
});

test('conditions that release each other without end stop the run', async t => {
  const flow = workflow('flow', async w => {
    let next = 0;
    const play = async (side: number) => {
      for (; await w.condition(() => next === side); ) next = 1 - side;
    };
    await Promise.all([play(0), play(1)]);
  });
  const node = await virtualNode(t, [flow], { patience: '2m' });
  await node.start(flow, '1');
  assert.match(await problemsOf(node), /conditions were released 100000 times/);
});

test('a condition that has lost its timeout stops the run with the remedy', async t => {
  const flowWith = (within?: number) =>
    workflow('flow', async w => {
      w.onSignal(go, ignore);
      await w.condition(() => false, { within });
    });
  const node = await virtualNode(t, [flowWith(60_000)]);
  const run = await node.start(flowWith(), '1');
  await node.advance('1s');
  await node.deploy([flowWith()]);
  await run.signal(go);
  assert.match(await problemsOf(node), /The timeout of a condition is a sleep.*`w.version`/);
});
