import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reject, workflow } from 'posthorn';
import { z } from 'zod';
import { virtualNode } from './virtual-node.js';

test('a retry after compensations keeps a computed default', async t => {
  let count = 0;
  const charged: number[] = [];
  const input = z.object({ id: z.int().default(() => ++count) });
  const order = workflow('order', { input }, async (w, { id }) => {
    w.onFailure('refund', () => {});
    await w.step('charge', () => {
      if (charged.push(id) === 1) throw reject('declined');
    });
  });
  const node = await virtualNode(t, [order]);
  const run = await node.start(
    workflow('order', async (_, _input: object) => {}),
    '1',
    {},
  );
  await node.advance('5s');
  await run.retry();
  await run.result();
  assert.deepEqual(charged, [charged[0], charged[0]]);
});
