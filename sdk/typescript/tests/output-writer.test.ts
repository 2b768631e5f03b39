// The batches in which an attempt sends its values, with a scripted node and a mocked clock.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { activity, type StepContext } from 'posthorn';
import { Pending } from '#internal/pending.js';
import { text } from './chat.js';
import { type Plain, ScriptedWorker } from './scripted-node.js';

const nextPass = () => new Promise(setImmediate);
const valuesOf = (read: Plain): string[] => read.values.map(({ json }: Plain) => JSON.parse(json));

/** Starts an attempt that lasts until `end` is resolved. */
async function attempt(t: TestContext) {
  const [started, end] = [new Pending<StepContext>(), new Pending()];
  let count = 0;
  const code = (call: StepContext) => {
    count++;
    started.resolve(call);
    return end.promise;
  };
  const node = new ScriptedWorker(activity('tool', code));
  node.welcome({ bodyMax: 4 << 20 });
  const grant = node.begin({ do: 'call', key: 'k' });
  const { write } = await started.promise;
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const confirm = (read: Plain, fields?: Plain) => node.push({ t: 'value', grant, id: read.id, ...fields });
  const take = () => nextPass().then(() => node.take());
  return { node, grant, write, end, confirm, take, count: () => count };
}

test('the first value leaves at once, later ones every 50 ms, and the rest before the result', async t => {
  const { write, end, confirm, take } = await attempt(t);
  for (const value of ['1', '2', '3']) await write(text, value);
  const first = await take();
  assert.deepEqual(first.map(valuesOf), [['1']]);
  confirm(first[0]!);
  t.mock.timers.tick(49);
  assert.deepEqual(await take(), []);
  t.mock.timers.tick(1);
  const second = await take();
  assert.deepEqual(second.map(valuesOf), [['2', '3']]);
  await write(text, '4');
  t.mock.timers.tick(500);
  end.resolve();
  assert.deepEqual(await take(), []);
  confirm(second[0]!);
  const third = await take();
  assert.deepEqual(third.map(valuesOf), [['4']]);
  confirm(third[0]!);
  assert.equal((await take())[0]?.verdict, 'done');
  await write(text, 'late');
  assert.deepEqual(await take(), []);
});

test('a write waits while more than 256 KiB are unconfirmed', async t => {
  const { write, confirm, take } = await attempt(t);
  await write(text, 'x'.repeat(200_000));
  let hasReturned = false;
  const waiting = write(text, 'y'.repeat(100_000)).then(() => (hasReturned = true));
  const [first] = await take();
  assert.equal(hasReturned, false);
  confirm(first!);
  await waiting;
});

test('a refused batch drops later writes, and fails the attempt', async t => {
  const { write, end, confirm, take } = await attempt(t);
  await write(text, '1');
  confirm((await take())[0]!, { error: 'no such output' });
  await nextPass();
  await write(text, '2');
  end.resolve();
  assert.match((await take())[0]?.reason, /no such output/);
});

test('an abort ends a waiting write, and the attempt does not succeed without its values', async t => {
  const { node, grant, write, end, take } = await attempt(t);
  await write(text, 'x'.repeat(200_000));
  const waiting = write(text, 'y'.repeat(100_000));
  await take();
  node.push({ t: 'abort', grant });
  await waiting;
  end.resolve();
  assert.equal((await take())[0]?.verdict, 'failed');
});

test('a lost attempt that has written runs again', async t => {
  const { node, grant, write, end, confirm, take, count } = await attempt(t);
  await write(text, '1');
  confirm((await take())[0]!);
  end.resolve();
  assert.equal((await take())[0]?.verdict, 'done');
  node.cut();
  node.welcome();
  await node.task({ do: 'call', key: 'k', lost: [grant] });
  assert.equal(count(), 2);
});
