import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { type TestContext, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { checkRuns, type Kind, reject, signal, update, workflow } from 'posthorn';
import { testNode } from 'posthorn/testing';
import { z } from 'zod';

const go = signal('go');
const ask = update<object, number>('ask');
let effects = 0;

/** The release 2 adds a step with a guard, and the release 3 adds it without one. */
function order(release: number) {
  return workflow('order', async (w, { undo }: { undo?: 'works' | 'fails' }) => {
    const recall = () => {
      effects++;
      if (undo === 'fails') throw reject('no way back');
    };
    if (release === 3 || (release === 2 && w.version('mail', 1) === 1))
      await w.step('mail', () => ++effects, undo ? { undo: recall } : {});
    await w.step('charge', () => ++effects);
    await w.signal(go);
  });
}

async function nodeWith(t: TestContext, kind: Kind) {
  const node = await testNode([kind]);
  t.after(() => node.close());
  return node;
}

test('a check names the runs that a deploy stops, and the versions in use', async t => {
  const node = await nodeWith(t, order(1));
  const old = await node.start(order(1), 'old', {});
  await node.advance('1s');
  await node.deploy([order(2)]);
  const young = await node.start(order(2), 'young', {});
  await node.advance('1s');
  const before = effects;
  const guarded = await checkRuns([order(2), workflow('added', async () => {})], node);
  assert.ok(guarded.passed, guarded.text);
  assert.deepEqual(
    guarded.versions,
    [0, 1].map(version => ({ workflow: 'order', change: 'mail', version, runs: 1 })),
  );
  const retired = await checkRuns([order(3)], node);
  assert.deepEqual(
    [retired.passed, retired.passedCount, retired.stopping[0]?.run, effects],
    [false, 1, 'order/old', before],
  );

  await node.deploy([order(3)]);
  await old.signal(go);
  await young.signal(go);
  await young.result();
  assert.ok((await old.describe()).problem?.includes(retired.stopping[0]!.reason));
});

test('a check notices the undo functions that the code no longer reaches', async t => {
  const node = await nodeWith(t, order(2));
  await node.start(order(2), 'plain', {});
  await node.start(order(2), 'running', { undo: 'works' });
  const failing = await node.start(order(2), 'failing', { undo: 'fails' });
  await node.advance('1s');
  await failing.cancel();
  await node.advance('1s');
  assert.equal((await failing.describe()).state, 'compensation_failed');
  assert.equal((await checkRuns([order(2)], node)).passedCount, 3);
  const reason = "its code does not reach the undo function 'mail' of step 3";
  assert.deepEqual(
    (await checkRuns([order(1)], node)).stopping,
    ['order/running', 'order/failing'].map(run => ({ run, reason })),
  );
});

for (const failures of [0, 1]) {
  test(`a step that is rejected after ${failures} failures needs ${failures} undo functions`, async t => {
    const errors = [reject('taken'), ...Array.from({ length: failures }, () => new Error('no reply'))];
    const payment = (hasStep: boolean) =>
      workflow('payment', async w => {
        if (hasStep && w.version('charge', 1) === 1)
          await w.step('charge', () => Promise.reject(errors.pop()), { undo: () => {} }).catch(() => {});
        await w.signal(go);
      });
    const node = await nodeWith(t, payment(true));
    await node.start(payment(true), '1', {});
    await node.advance('1m');
    assert.equal(errors.length, 0);
    assert.equal((await checkRuns([payment(false)], node)).stopping.length, failures);
  });
}

test('a history of several pages passes with its own code, and never if a line is missing', async t => {
  const large = workflow('large', async w => {
    w.onCancel(() => w.sleep('1h'));
    for (const name of ['first', 'second']) w.run(name, () => 'x'.repeat(2_200_000));
    w.publish('amq.topic', 'begun', {});
    await w.sleep(0);
    (await w.update(ask)).reply(1);
    await w.any([w.sleepUntil(w.now() + 10), w.signal(go)]);
    await w.signal(go);
  });
  const node = await nodeWith(t, large);
  const run = await node.start(large, '1');
  await run.update(ask, {});
  await node.advance('1s');
  await run.cancel();
  await node.advance('1s');
  const lines = (await run.export()).trim().split('\n');
  const check = (some: string[], kind: Kind = large) => checkRuns([kind], { text: some.join('\n') });
  assert.equal(lines.length, 3);
  assert.equal((await check(lines)).text, '1 passed, 0 would stop, 0 not checked\n');
  for (const at of lines.keys()) assert.match((await check(lines.toSpliced(at, 1))).failure!, /is missing/);
  assert.match((await check(lines, order(1))).text, /large\/1 was not checked: the code has no workflow/);
  for (const wrong of [
    '',
    'null',
    '{',
    '{"name":"large/1","error":"busy"}',
    '{"format":1,"name":"large/1","from":0,"entries":[]}',
  ])
    assert.equal((await check([wrong, '{"exported":1}'])).passed, false, wrong);
  assert.match((await checkRuns([large], { file: 'no such file' })).failure!, /ENOENT/);
});

test('`posthorn check` fails for a field that the code ignores', async t => {
  const schema = z.object({ discount: z.int() });
  const invoice = workflow('invoice', { input: schema }, w => w.signal(go));
  const node = await nodeWith(t, invoice);
  const input = await (await node.start(invoice, '1', { discount: 4 })).export();
  const file = fileURLToPath(new URL('./checked.mjs', import.meta.url));
  writeFileSync(
    file,
    `import { serve, signal, workflow } from 'posthorn';
      import { z } from 'zod';
      const go = signal('go');
      await serve('shop', [workflow('invoice', { input: z.object({}) }, w => w.signal(go))]);`,
  );
  const main = fileURLToPath(new URL('../dist/cli/main.js', import.meta.url));
  const { status, stdout, stderr } = spawnSync(process.execPath, [main, 'check', '--runs', '-', file], {
    input,
    encoding: 'utf8',
  });
  assert.equal(status, 1, stderr);
  assert.match(stdout, /invoice\/1 would stop: .* ignores the field 'discount'/);
});
