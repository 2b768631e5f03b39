// An outage changes when things happen, not what happens.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type Kind, signal, workflow } from 'posthorn';
import { type TestNode, testNode } from 'posthorn/testing';

const bid = signal<number>('bid');
const [pause, resume] = [signal('pause'), signal('resume')];
let node: TestNode;

async function start(t: TestContext, kind: Kind): Promise<void> {
  node = await testNode([kind]);
  t.after(() => node.close());
}

/** It closes after a minute. Its first step, and the check of each bid, take these times. */
const auction = workflow('auction', async (w, { setUp = 0, check = 0 }: { setUp?: number; check?: number }) => {
  const closing = w.sleep('1m');
  const bids: number[] = [];
  if (setUp) await w.step('set up', () => node.sleep(setUp));
  for (;;) {
    const first = await w.any({ bid: w.signal(bid), closing });
    if (first.key === 'closing') return bids;
    bids.push(first.value);
    if (check) await w.step('check', () => node.sleep(check));
  }
});

for (const [name, input, hasOutage] of [
  ['after an outage', {}, true],
  ['after slow steps in its loop', { check: 45_000 }, false],
  ['if its deadline ends during an earlier step', { setUp: 100_000 }, false],
  ['after both slow steps and an outage', { setUp: 100_000, check: 45_000 }, true],
] as const) {
  test(`an auction counts the bids before its deadline, and no others, ${name}`, async t => {
    await start(t, auction);
    const run = await node.start(auction, '1', input);
    if (hasOutage) await node.killWorker({ downFor: '2m' });
    for (const second of [14, 28, 42, 56, 70, 84]) {
      await node.advance('14s');
      await run.signal(bid, second);
    }
    await node.advance('6m');
    assert.deepEqual(await run.result(), [14, 28, 42, 56]);
  });
}

test('any takes waiting signals in the order in which they were stored', async t => {
  const plan = workflow('plan', async w => {
    await w.sleep('5s');
    const seen: string[] = [];
    while (seen.length < 4) seen.push((await w.any({ pause: w.signal(pause), resume: w.signal(resume) })).key);
    return seen;
  });
  await start(t, plan);
  const run = await node.start(plan, '1');
  for (const one of [resume, pause, pause, resume]) await run.signal(one);
  assert.deepEqual(await run.result(), ['resume', 'pause', 'pause', 'resume']);
});

test('a deadline that is set after an outage gets its whole time', async t => {
  const offer = workflow('offer', async w => {
    await w.signal(resume);
    const askedAt = w.now();
    return { askedAt, answer: (await w.signal(bid, { within: '1m' })) ?? 'none' };
  });
  await start(t, offer);
  const [early, late] = [await node.start(offer, 'early'), await node.start(offer, 'late')];
  await node.stopWorker();
  for (const run of [early, late]) await run.signal(resume);
  const sentAt = node.now;
  await node.advance('5m');
  await node.startWorker();
  await node.advance('55s');
  await early.signal(bid, 1);
  await node.advance('10s');
  const results = [await early.result(), await late.result()];
  assert.deepEqual(
    results.map(({ answer, askedAt }) => [answer, askedAt <= sentAt]),
    [
      [1, true],
      ['none', true],
    ],
  );
});
