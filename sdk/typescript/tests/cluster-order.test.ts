import assert from 'node:assert/strict';
import { test } from 'node:test';
import { signal, workflow } from 'posthorn';
import { testNode } from 'posthorn/testing';

const bid = signal<{ cents: number }>('bid');
const auction = workflow('auction', async w => {
  const closing = w.sleep('60s');
  const bids: number[] = [];
  for (;;) {
    const first = await w.any({ bid: w.signal(bid), closing });
    if (first.key === 'closing') return bids;
    bids.push(first.value.cents);
  }
});

test('a new leader knows when each signal was stored', async () => {
  const node = await testNode([auction], { nodes: 3 });
  const run = await node.start(auction, '1');
  await node.advance('1s');
  await node.stopWorker();
  const failOver = async () => {
    for (const number of [1, 2, 3]) {
      await node.crash({ node: number, downFor: '3s' });
      await node.advance('6s');
    }
  };
  await run.signal(bid, { cents: 1 });
  await failOver();
  await run.signal(bid, { cents: 2 });
  await node.advance('60s');
  await run.signal(bid, { cents: 3 });
  await failOver();
  await node.startWorker();
  assert.deepEqual(await run.result(), [1, 2]);
  await node.close();
});
