// Updates, starts, clean-up code, dates, attributes and resets, on the real engine in virtual time.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type Kind, reject, type StepContext, signal, update, type WorkflowContext, workflow } from 'posthorn';
import { type TestOptions, testNode } from 'posthorn/testing';
import { z } from 'zod';

const add = update('add', z.int()).returns<number>();
const note = signal<string>('note');
const close = signal('close');

async function count(w: WorkflowContext, { sum }: { sum: number }): Promise<number> {
  w.onUpdate(add, async amount => {
    if (amount < 0) throw reject('too small');
    await w.sleep('1s');
    sum += amount;
    return sum;
  });
  await w.signal(close);
  return sum;
}

const counter = workflow('counter', count);
const rejected = (message: RegExp) => ({ code: 'rejected', message });

async function started(t: TestContext, kinds: Kind[], options?: TestOptions) {
  const node = await testNode(kinds, { log() {}, ...options });
  t.after(() => node.close());
  return node;
}

test('updates are answered in order and once, through crashes and repeated keys', async t => {
  const node = await started(t, [counter]);
  const run = await node.start(counter, '1', { sum: 0 });
  const replies = Promise.all([run.update(add, 1, { key: 'first' }), run.update(add, 10), run.update(add, 100)]);
  await node.advance('1500ms');
  await node.killWorker();
  await node.crash();
  assert.deepEqual(await replies, [1, 11, 111]);
  assert.equal(await run.update(add, 1, { key: 'first' }), 1);
  await assert.rejects(run.update(add, 2, { key: 'first' }), { code: 'conflict' });
  assert.equal(await run.update(add, 0), 111);
});

test('an update that is refused, invalid or too late fails with the reason', async t => {
  const node = await started(t, [counter]);
  await assert.rejects(node.run(counter, '1').update(add, 1), /there is no run/);
  const run = await node.start(counter, '1', { sum: 5 });
  await assert.rejects(run.update(add, -1), rejected(/^too small$/));
  await assert.rejects(run.update(add, 0.5), { code: 'invalid' });
  await assert.rejects(run.update({ ...add, schema: undefined }, 0.5), rejected(/^invalid update: /));
  const [taken, unread] = [run.update(add, 1), run.update(add, 2)];
  await run.signal(close);
  await Promise.all([taken, assert.rejects(unread, rejected(/before it read/))]);
  assert.equal(await taken, 6);
  await assert.rejects(run.update(add, 1), rejected(/has ended/));
  assert.equal(await run.result(), 5);
});

test('a workflow updates another, and a wait for an update keeps its deadline after any', async t => {
  const ping = update('ping');
  const relay = workflow('relay', async w => {
    const [begun, none] = [w.now(), w.update(add, { within: '1m' })];
    const first = await w.any({ none, ping: w.update(ping) });
    if (first.key === 'ping') first.value.reply();
    return [await w.call('counter/1', add, 2), (await none) ?? 'none', Math.round((w.now() - begun) / 1000)];
  });
  const node = await started(t, [counter, relay]);
  await node.start(counter, '1', { sum: 5 });
  assert.equal(await node.updateWithStart(relay, '1', {}, ping), undefined);
  assert.deepEqual(await node.run(relay, '1').result(), [7, 'none', 60]);
});

test('a signal with start begins a run without a worker, and joins an open run whatever its input', async t => {
  const pair = workflow('pair', async (w, title: string) => [title, await w.signal(note), await w.signal(note)]);
  const node = await started(t, [pair]);
  await node.stopWorker();
  await node.failAt('commit.done');
  const first = await node.signalWithStart(pair, '1', 'first', note, 'a');
  await node.startWorker();
  await assert.rejects(node.signalWithStart(pair, '1', 'other', note, 'x', { reuse: 'refuse' }), /another input/);
  const second = await node.signalWithStart(pair, '1', 'other', note, 'b');
  assert.deepEqual([first.started, second.started, await first.result()], [true, false, ['first', 'a', 'b']]);
  await assert.rejects(node.signalWithStart(pair, '1', 'first', note, 'c'), rejected(/has ended/));
  assert.equal((await node.signalWithStart(pair, '1', 'next', note, 'c', { reuse: 'new' })).started, true);
});

test('a start refuses another input unless its policy says otherwise', async t => {
  const node = await started(t, [counter]);
  const run = await node.start(counter, '1', { sum: 1 });
  assert.equal((await node.start(counter, '1', { sum: 1 })).started, false);
  assert.equal((await node.start(counter, '1', { sum: 2 }, { reuse: 'join' })).started, false);
  for (const options of [{}, { reuse: 'new' } as const])
    await assert.rejects(node.start(counter, '1', { sum: 2 }, options), rejected(/exists with another input/));
  await run.signal(close);
  assert.equal(await node.updateWithStart(counter, '1', { sum: 2 }, add, 10, { reuse: 'new' }), 12);
  assert.throws(() => node.start(counter, '1', { sum: 1 }, { reuse: 'always' as never }), /'reuse' must be/);
});

test('a call that is repeated after a crash does not replace its own run', async t => {
  for (let commit = 1; commit <= 5; commit++) {
    const keys = new Set<string>();
    const job = workflow('job', { reuse: 'new' }, w => w.step('work', ({ key }) => keys.add(key).size));
    const node = await started(t, [job]);
    await node.failAt('commit.done', commit);
    assert.deepEqual([await node.call(job, '1').start(), await node.call(job, '1').start()], [1, 2], `at ${commit}`);
  }
});

test('after continueAsNew, the name of a child is refused, unless it is unique or may start anew', async t => {
  let bills = 0;
  const bill = workflow('bill', w => w.step('charge', () => ++bills));
  const months = workflow('months', async (w, billed: number[]): Promise<number[]> => {
    const reuse = w.id === 'new' ? 'new' : undefined;
    billed.push(await (w.id === 'unnamed' ? w.child(bill) : w.child(bill, w.id, {}, { reuse })));
    return billed.length < 3 ? w.continueAsNew(billed) : billed;
  });
  const node = await started(t, [bill, months], { cache: { runs: 0 } });
  assert.deepEqual(await node.call(months, 'unnamed').start([]), [1, 2, 3]);
  assert.deepEqual(await node.call(months, 'new').start([]), [4, 5, 6]);
  await assert.rejects(node.call(months, 'same').start([]), /before its parent continued as new/);
});

test('clean-up code runs last first, through a failure and a crash, and before the compensations', async t => {
  const done: string[] = [];
  const stay = workflow('stay', async w => {
    const log = (text: string) => w.step('log', () => done.push(text));
    w.onFailure('undo', () => done.push('compensated'));
    w.onCancel(reason => log(reason));
    const remove = w.onCancel(() => log('removed'));
    w.onCancel(async () => {
      await log(await w.signal(note));
      throw reject('the desk is closed');
    });
    remove();
    await w.signal(note).finally(() => log('resumed'));
  });
  const node = await started(t, [stay]);
  const run = await node.start(stay, '1');
  await run.cancel('ill');
  await node.killWorker();
  await node.crash();
  const { state, cleaning_up } = await run.describe();
  assert.deepEqual([state, cleaning_up], ['running', true]);
  await run.signal(note, 'key returned');
  await assert.rejects(run.result(), /ill; its clean-up failed: the desk is closed/);
  assert.deepEqual(
    [done, (await run.describe()).state],
    [['key returned', 'the run was cancelled: ill', 'compensated'], 'cancelled'],
  );
});

test('sleepUntil ends at its date, also after any and a crash, and at once for a past date', async t => {
  const alarm = workflow('alarm', async w => {
    const due = w.sleepUntil('2030-01-05T09:00+02:00');
    await w.any([due, w.sleep('1d')]);
    await due;
    await w.sleepUntil(new Date(0));
    return w.time();
  });
  const node = await started(t, [alarm]);
  const run = await node.start(alarm, '1');
  await node.crash({ downFor: '2d' });
  await node.advance('5d');
  assert.match((await run.result()).toISOString(), /^2030-01-05T07:00:00\./);
});

test('attributes are merged and erased, and outlive continueAsNew', async t => {
  const tagged = workflow('tagged', async (w, isFirst: boolean) => {
    w.setAttributes(isFirst ? { customer: 'anna', trial: 'yes', plan: 'basic' } : { trial: null, plan: 'pro' });
    if (isFirst) await w.continueAsNew(false);
  });
  const run = await (await started(t, [tagged])).start(tagged, '1', true);
  await run.result();
  assert.deepEqual((await run.describe()).attributes, { customer: 'anna', plan: 'pro' });
});

test('a reset names its effects first, refuses a stale plan, and repeats them with the fixed code', async t => {
  const effects = new Map<string, string>();
  const effect = (text: string) => (step: StepContext) => void effects.set(step.key, text);
  const release = (price: string) =>
    workflow('sale', async w => {
      await w.step('reserve', effect('reserved'));
      await w.step('charge', effect(price));
      return `${price} ${await w.signal(note)}`;
    });
  const node = await started(t, [release('wrong')]);
  const run = await node.start(release('wrong'), '1');
  const stale = await run.planReset(2);
  await run.signal(note, 'thanks');
  await assert.rejects(run.reset(stale), rejected(/has changed since/));
  await node.deploy([release('right')]);
  const plan = await run.planReset(2);
  assert.deepEqual([plan.repeated.map(step => step.name), plan.redelivered], [['charge'], 1]);
  assert.equal(await run.result(), 'wrong thanks');
  await run.reset(plan);
  await run.reset(plan);
  assert.equal(await run.result(), 'right thanks');
  assert.deepEqual([[...effects.values()], (await run.describe()).resets], [['reserved', 'wrong', 'right'], 1]);
});

test('runs go on when a guard is retired, and when its release is rolled back', async t => {
  let mails = 0;
  const release = (name: string, sendsMail: (w: WorkflowContext) => boolean) =>
    workflow('signup', async w => {
      if (sendsMail(w)) await w.step('mail', () => mails++);
      await w.signal(close);
      return w.step('finish', () => name);
    });
  const guarded = release('guarded', w => w.version('mail', 1) >= 1);
  const node = await started(t, [guarded]);
  for (const run of [await node.start(guarded, 'retired'), await node.start(guarded, 'old')]) {
    await node.deploy([release(run.id, () => run.id === 'retired')]);
    await run.signal(close);
    assert.equal(await run.result(), run.id);
  }
  assert.equal(mails, 2);
});
