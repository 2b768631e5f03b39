// Workflows that wait for signals, updates and time.

import assert from 'node:assert/strict';
import { reject, signal, update, workflow } from 'posthorn';
import { z } from 'zod';
import { effects, finish, request, scenario } from './scenario.js';

const decide = signal<{ by: string }>('decide');
const stop = signal('stop');

const expense = workflow('expense', async w => {
  const decision = w.signal(decide);
  let answer = await Promise.race([decision, w.sleep('1h')]);
  if (!answer) {
    await w.step('remind', () => request('remind'));
    answer = await Promise.race([decision, w.sleep('1h')]);
  }
  return answer ? `approved by ${answer.by}` : 'expired';
});

scenario('an approval races a timer, with one reminder', [expense], async node => {
  const [late, never] = [await node.start(expense, 'late'), await node.start(expense, 'never')];
  await node.advance('90m');
  await node.killWorker();
  await late.signal(decide, { by: 'ann' });
  await node.advance('1h');
  assert.deepEqual([await late.result(), await never.result()], ['approved by ann', 'expired']);
  assert.deepEqual(effects, ['remind', 'remind']);
});

const quorum = workflow('quorum', async w => {
  const approvers = new Set<string>();
  let isWithdrawn = false;
  w.onSignal(decide, ({ by }) => approvers.add(by));
  w.onSignal(stop, () => {
    isWithdrawn = true;
  });
  const isDecided = await w.condition(() => isWithdrawn || approvers.size >= 2, { within: '3d' });
  if (!isDecided || isWithdrawn) return 'dropped';
  return w.step('publish', () => request([...approvers].join(' and ')));
});

scenario('a condition waits for two approvers', [quorum], async node => {
  const run = await node.start(quorum, '1');
  for (const by of ['ann', 'ann', 'bob']) await run.signal(decide, { by });
  assert.equal(await finish(run, 500), 'ann and bob');
});

const enqueue = signal<{ page: string }>('enqueue');

const printer = workflow('printer', async (w, m: { waiting: string[]; printed: number }): Promise<number> => {
  const { waiting } = m;
  w.onSignal(enqueue, ({ page }) => waiting.push(page));
  for (let round = 0; round < 2; round++) {
    if (!(await w.condition(() => waiting.length > 0, { within: '1m' }))) return m.printed;
    const page = waiting.shift()!;
    await w.step('print', () => request(page));
    m.printed++;
  }
  return w.continueAsNew({ waiting, printed: m.printed });
});

scenario('a handler fills a queue that goes to the next history', [printer], async node => {
  const run = await node.start(printer, '1', { waiting: [], printed: 0 });
  for (const page of 'abcde') await run.signal(enqueue, { page });
  assert.equal(await finish(run), 5);
  assert.deepEqual(effects, [...'abcde']);
});

const membership = workflow('membership', async (w, { month }: { month: number }): Promise<number> => {
  const { key } = await w.any({ stopped: w.signal(stop), due: w.sleep('30d') });
  if (key === 'stopped') return month;
  await w.step('bill', () => request(`bill ${month}`));
  return await w.continueAsNew({ month: month + 1 });
});

scenario('a subscription continues as new each month', [membership], async node => {
  const run = await node.start(membership, '1', { month: 0 });
  await node.advance('45d');
  await node.killWorker();
  await node.advance('20d');
  await run.signal(stop);
  assert.equal(await run.result(), 2);
  assert.deepEqual(effects, ['bill 0', 'bill 1']);
});

const video = workflow('video', async w => {
  const deadline = Date.now() + 60_000;
  let polls = 0;
  let status = 'queued';
  while (status !== 'ready' && Date.now() < deadline) {
    polls += 1;
    status = await w.step(`poll ${polls}`, async () => ((await request(`${polls}`)) === '3' ? 'ready' : 'busy'));
    w.report({ polls, status });
    if (status !== 'ready') await w.sleep('10s');
  }
  return { status, polls };
});

scenario('a loop polls until a deadline', [video], async node => {
  assert.deepEqual(await finish(await node.start(video, '1'), 15_000), { status: 'ready', polls: 3 });
});

const add = update('add', z.object({ sku: z.string(), count: z.int().positive().default(1) })).returns<number>();

const basket = workflow('basket', async w => {
  const lines = new Map<string, number>();
  let total = 0;
  let isClosed = false;
  w.onUpdate(add, async ({ sku, count }) => {
    if (lines.has(sku)) throw reject('already in the basket');
    const price = await w.step('price', async () => (await request(sku)).length);
    lines.set(sku, count);
    total += price * count;
    return total;
  });
  w.onSignal(stop, () => (isClosed = true));
  await w.condition(() => isClosed);
  return Object.fromEntries(lines);
});

scenario('an update is validated, runs a step and replies', [basket], async node => {
  const run = await node.start(basket, '1');
  assert.equal(await run.update(add, { sku: 'lamp', count: 2 }), 8);
  await assert.rejects(run.update(add, { sku: 'lamp' }), /already/);
  await node.killWorker();
  assert.equal(await run.update(add, { sku: 'mug' }), 11);
  await run.signal(stop);
  assert.deepEqual(await run.result(), { lamp: 2, mug: 1 });
});

const signature = workflow('signature', async w => {
  let isSigned = false;
  const remind = async () => {
    while (!isSigned) {
      await w.sleep('1d');
      if (!isSigned) await w.step('remind', () => request('remind'));
    }
  };
  void remind();
  const { by } = await w.signal(decide);
  isSigned = true;
  return w.step('file', () => request(`signed by ${by}`));
});

scenario('a background loop sends reminders until a flag ends it', [signature], async node => {
  const run = await node.start(signature, '1');
  await node.advance('60h');
  await run.signal(decide, { by: 'ann' });
  assert.equal(await finish(run, 500), 'signed by ann');
  assert.deepEqual(effects, ['remind', 'remind', 'signed by ann']);
});

const digest = workflow('digest', async w => {
  const pages: string[] = [];
  for (;;) {
    const next = await w.signal(enqueue, { within: '5m' });
    if (!next) break;
    pages.push(next.page);
  }
  return w.step('mail', () => request(pages.toSorted().join()));
});

scenario('signals are collected until a quiet period', [digest], async node => {
  const run = await node.start(digest, '1');
  for (const page of 'cab') {
    await run.signal(enqueue, { page });
    await node.advance('4m');
  }
  assert.equal(await finish(run), 'a,b,c');
});

const upload = workflow('upload', async w => {
  let cancel!: () => void;
  const cancelled = new Promise<'cancelled'>(resolve => {
    cancel = () => resolve('cancelled');
  });
  w.onSignal(stop, () => cancel());
  const copy = async () => {
    for (const part of ['a', 'b', 'c']) await w.step('copy', () => request(part, 10));
    return 'copied';
  };
  return Promise.race([copy(), cancelled]);
});

scenario('a signal resolves a promise that cancels the work', [upload], async node => {
  const run = await node.start(upload, '1');
  await node.advance('15s');
  await node.killWorker();
  await run.signal(stop);
  assert.equal(await run.result(), 'cancelled');
  assert.equal(await finish(await node.start(upload, '2')), 'copied');
});
