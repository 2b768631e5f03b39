import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reject, type StepError, signal, workflow } from 'posthorn';
import { z } from 'zod';
import { RecordedRun } from './recorded-run.js';
import { virtualNode } from './virtual-node.js';

class Receipt {
  cents = 995;
}

const typed = () => ({ created: new Date(7), id: 2n ** 70n, pages: [new Uint8Array([1, 2])] });

for (const restarts of [false, true]) {
  test(`dates, big integers and bytes of a run come back as such${restarts ? ' after a restart' : ''}`, async t => {
    const seen: unknown[] = [];
    const schema = z.object({ at: z.date(), n: z.int().default(() => seen.length) });
    const paid = signal('paid', schema);
    const order = workflow('order', { signals: [paid] }, async (w, input: ReturnType<typeof typed>) => {
      const undo = (given: unknown, { result }: { result: unknown }) => void seen.push(given, result);
      const all = [input, w.run('typed', typed), await w.step('charge', [input], given => given, { undo })];
      const payment = await w.signal(paid);
      await w.sleep('1h');
      await w.step('see', [all, payment], (one, other) => void seen.push(...one, other));
      throw reject('on purpose');
    });
    const node = await virtualNode(t, [order], { checkReplay: false });
    await node.send(order, '1').start(typed());
    const run = node.run(order, '1');
    await run.signal(paid, { at: new Date(9) });
    if (restarts) await node.killWorker();
    await node.advance('2h');
    await assert.rejects(run.result(), /on purpose/);
    assert.deepEqual(seen, [typed(), typed(), typed(), { at: new Date(9), n: 0 }, typed(), typed()]);
  });
}

test('a refused result fails its step, and its effect is undone and never repeated', async t => {
  const effects: string[] = [];
  const order = workflow('order', w =>
    w.step('charge', () => effects.push('charge') && new Receipt(), { undo: () => void effects.push('refund') }),
  );
  const node = await virtualNode(t, [order]);
  const run = await node.start(order, '1', {});
  await node.killWorker();
  await assert.rejects(run.result(), (error: StepError) => /cannot be stored.*Receipt/.test(error.message));
  assert.deepEqual(effects, ['charge', 'refund']);
});

test('the result of a compensation is not refused', async () => {
  const run = new RecordedRun();
  await run.deploy(
    workflow('flow', async w => {
      w.onFailure('refund', () => new Receipt());
      await w.sleep(1);
    }),
  );
  assert.equal((await run.attempt(1)).verdict, 'done');
});

test('a result may be an array that has only `undefined`', async () => {
  const run = new RecordedRun();
  await run.deploy(workflow('flow', w => w.step('charge', () => [undefined, undefined])));
  assert.deepEqual((await run.attempt(1)).body, [null, null]);
});

test('a refused message stops the run even if the code catches that, and is converted in the past', async () => {
  const sending = (message: () => object) =>
    workflow('flow', async w => {
      await w.sleep(1);
      try {
        w.send('books/1', 'add', message());
      } catch {}
      await w.sleep(1);
    });
  const [plain, refused] = [sending(() => ({ cents: 995 })), sending(() => new Receipt())];
  const [young, old] = [new RecordedRun(), new RecordedRun()];
  await young.deploy(refused);
  for (const { reason } of [await young.end(), await young.deploy(refused)]) assert.match(reason, /Receipt/);
  await old.deploy(plain);
  await old.end();
  await old.deploy(refused);
  assert.equal((await old.end()).verdict, 'done');
});
