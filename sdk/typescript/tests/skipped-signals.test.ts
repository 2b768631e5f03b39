import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkRuns, signal, workflow } from 'posthorn';
import { z } from 'zod';
import { problemsOf, virtualNode } from './virtual-node.js';

const narrow = z.object({ how: z.enum(['card']) });
const wide = z.object({ how: z.enum(['card', 'cash']) });
/** A sender without a schema. */
const pay = signal<object>('pay');

function release(schema: z.ZodType<{ how: string }>) {
  const typed = signal('pay', schema);
  return workflow('order', { signals: [typed] }, async w => {
    for (;;) {
      const payment = await w.signal(typed, { within: '1h' });
      if (payment) return payment.how;
    }
  });
}

test('both releases list a signal that only the new one can read', async t => {
  const [old, next] = [release(narrow), release(wide)];
  const node = await virtualNode(t, [old]);
  const run = await node.start(old, '1');
  await node.deploy([next], { keepOld: true });
  await run.signal(signal('pay', wide), { how: 'cash' });
  const problems = await node.problems();
  assert.deepEqual(
    problems.map(({ kind }) => kind).filter(kind => kind !== 'dead_letters'),
    ['unread_signal'],
  );
  await node.advance('1s');
  assert.deepEqual(
    (await node.deadLetters(old)).map(letter => letter.body),
    [{ how: 'cash' }],
  );
  assert.match(await problemsOf(node), /'order\/1', its code has skipped the signal 'pay': invalid signal: how/);

  const [before, after] = [await checkRuns([old], node), await checkRuns([next], node)];
  assert.deepEqual([before.warnings, after.stopping], [[], []]);
  assert.match(after.warnings[0]!.reason, /earlier code has skipped the signal 'pay'/);

  await node.deploy([next]);
  await node.advance('2h');
  assert.match(
    await problemsOf(node),
    /'order\/1', earlier code has skipped the signal 'pay', which this code can read/,
  );
  await run.signal(pay, { how: 'cash' });
  assert.equal(await run.result(), 'cash');
});

test('a worker lists the skipped signals of up to 8 runs', async t => {
  const kind = release(narrow);
  const node = await virtualNode(t, [kind]);
  for (let id = 0; id < 10; id++) {
    const run = await node.start(kind, `${id}`);
    for (const message of [{ how: 'cash' }, {}]) await run.signal(pay, message);
  }
  const problems = await problemsOf(node);
  assert.equal(problems.match(/has skipped/g)?.length, 8);
  assert.match(problems, /'order\/7'.*This worker lists no further such runs/);
});

const schemas: [name: string, z.ZodType<{ how: string }>, listedCount: number][] = [
  ['lacks', narrow, 1],
  ['lets through', narrow.loose(), 0],
  ['transforms', narrow.extend({ tip: z.number() }).transform(({ how, tip }) => ({ how, total: tip + 1 })), 0],
];

for (const [name, schema, listedCount] of schemas) {
  test(`a field that the schema ${name} is listed for ${listedCount} of two runs`, async t => {
    const kind = release(schema);
    const node = await virtualNode(t, [kind]);
    for (const id of ['1', '2']) {
      const run = await node.start(kind, id);
      await run.signal(pay, { how: 'card', tip: 5 });
      assert.equal(await run.result(), 'card');
    }
    const problems = await node.problems();
    assert.equal(problems.length, listedCount);
    for (const { reason } of problems) assert.match(reason, /'order\/1', .* signal 'pay' without the field 'tip'/);
  });
}
