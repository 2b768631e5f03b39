import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { actor, type Kind, reject, type StepContext, workflow } from 'posthorn';
import { type TestOptions, testNode } from 'posthorn/testing';
import { findBinary } from '#internal/binaries.js';

const counter = actor('counter', {
  state: { count: 0 },
  indexes: { count: state => String(state.count) },
  on: {
    add(turn, { by }: { by: number }) {
      if (by < 0) throw reject('negative');
      turn.state.count += by;
      turn.publish('amq.topic', `counter.${turn.id}`, turn.state);
      return turn.state.count;
    },
    echo: (_, { text }: { text: string }) => text,
  },
  queries: { count: state => state.count },
  subscriptions: [{ exchange: 'amq.topic', pattern: 'add.{id}', message: 'add' }],
});
const oneStep = (code: (context: StepContext) => unknown) => workflow('job', async w => w.step('only', code));

async function started(t: TestContext, kinds: Kind[], options?: TestOptions) {
  const node = await testNode(kinds, { log: () => {}, ...options });
  t.after(() => node.close());
  return node;
}

test('a test sees states, published messages and dead letters', async t => {
  const node = await started(t, [counter], { queues: ['inbox'], exchanges: { news: 'fanout' } });
  const [counts, news] = [await node.listen('amq.topic', 'counter.*'), await node.listen('news')];
  await node.publish('amq.topic', 'add.a', { by: 2 });
  await node.publish('news', '', 'extra');
  await node.send('inbox', 'hello');
  await node.send(counter, 'a').add({ by: -1 });
  assert.deepEqual(await node.state(counter, 'a'), { count: 2 });
  assert.equal(await node.state(counter, 'b'), undefined);
  assert.deepEqual(
    (await counts()).map(one => [one.routingKey, one.body]),
    [['counter.a', { count: 2 }]],
  );
  assert.equal((await news())[0]?.body, 'extra');
  assert.equal((await node.take('inbox'))[0]?.type, 'hello');
  assert.match(String((await node.deadLetters(counter))[0]?.headers['x-last-death-text']), /negative/);
  const text = 'x'.repeat(1 << 20);
  assert.ok((await node.call(counter, 'a').echo({ text })) === text);
});

test('a key lasts as long as its kind says', async t => {
  const hook = actor('hook', { state: { count: 0 }, keyRetention: '30d', on: { add: turn => ++turn.state.count } });
  const node = await started(t, [hook]);
  const add = () => node.call(hook, 'a').add({}, { key: 'k' });
  assert.equal(await add(), 1);
  await node.advance('29d');
  assert.equal(await add(), 1);
  await node.advance('2d');
  assert.equal(await add(), 2);
});

test('time passes only while the test waits', async t => {
  const job = oneStep(() => node.sleep('25h'));
  const node = await started(t, [job, counter]);
  const start = node.now;
  const result = (await node.start(job, '1')).result();
  await node.advance('1499m');
  assert.equal(node.now - start, 1499 * 60_000);
  await result;
  assert.equal(node.now - start, 1500 * 60_000);
  await node.crash({ downFor: '30s' });
  assert.equal(await node.call(counter, 'a').add({ by: 1 }), 1);
  assert.equal(node.now - start, 1500.5 * 60_000);
});

test('a step can do real I/O, call the node, and wait for the test or its abort', async t => {
  const events = new EventEmitter();
  const job = oneStep(async ({ signal }) => {
    await setTimeout(5);
    await node.call(counter, 'a').add({ by: 1 });
    await node.waitFor(once(events, 'go'));
    events.emit('gone');
    await node.waitFor(once(signal, 'abort'));
    await node.call(counter, 'a').add({ by: 1 });
  });
  const node = await started(t, [job, counter]);
  const run = await node.start(job, '1');
  events.emit('go');
  await node.waitFor(once(events, 'gone'));
  assert.equal(await node.query(counter, 'a').count(), 1);
  await run.cancel();
  assert.equal(await node.query(counter, 'a').count(), 2);
});

test('keys and random values follow from the seed, also with fake timers', async t => {
  t.mock.timers.enable();
  const job = workflow('job', async w => [w.random(), await w.step('key', ({ key }) => key), w.uuid()]);
  const resultOf = async (seed: number) => (await started(t, [job], { seed })).call(job, '1').start();
  const [first, same, other] = await Promise.all([7, 7, 8].map(resultOf));
  assert.deepEqual(first, same);
  assert.equal(new Set([...first!, ...other!]).size, 6);
});

test('a run stays with its release while that has a worker', async t => {
  const version = (name: string) => workflow('job', w => w.sleep('1m').then(() => name));
  const job = version('old');
  const node = await started(t, [job]);
  const old = await node.start(job, '1');
  await node.deploy([version('new')], { keepOld: true });
  assert.deepEqual([await (await node.start(job, '2')).result(), await old.result()], ['new', 'old']);
});

test('three nodes count each call once through all faults', async t => {
  const node = await started(t, [counter], { nodes: 3 });
  let count = 0;
  for (const fault of ['crash', 'restart', 'pause', 'isolate'] as const) {
    for (const victim of [1, 2, 3]) {
      const reply = node.call(counter, 'a').add({ by: 1 });
      await node.advance(count);
      await node[fault]({ node: victim, downFor: '3s' });
      assert.equal(await reply, ++count);
      await node.advance('4s');
    }
  }
  assert.deepEqual(await node.state(counter, 'a'), { count });
  assert.deepEqual(await node.find(counter, { index: 'count', value: '12' }), ['a']);
});

test('a wait that cannot end fails with its cause', async t => {
  const job = oneStep(() => new Promise(() => {}));
  const node = await started(t, [job, counter], { patience: 50 });
  await node.stopWorker();
  await assert.rejects(node.call(counter, 'a').add({ by: 1 }), /no_worker/);
  await assert.rejects((await node.start(job, '1')).result(), /600000 ms of virtual time.*no_worker/s);
  await assert.rejects(node.startWorker(), /step 1 of 'job\/1' has not ended.*node\.waitFor/);
});

test('the mistakes of a test are named', async t => {
  await assert.rejects(testNode([counter], { sead: 1 } as TestOptions), /no option 'sead'/);
  await assert.rejects(testNode([counter], { nodes: 8 }), /'nodes' must be from 1 to 7/);
  await assert.rejects(testNode([actor('amq.x', { on: { a() {} } })]), { code: 'refused' });
  const node = await started(t, [counter]);
  await assert.rejects(node.state({ name: 'other' }, '1'), { code: 'not_found' });
  assert.throws(() => node.crash({ node: 2 }), /'node' must be from 1 to 1/);
  await assert.rejects(node.failAt('nowhere'), /not a fault point.*commit\.done/);
});

test('the server refuses settings and malformed frames', () => {
  const run = (input: string, ...more: string[]) =>
    spawnSync(findBinary('posthornd'), ['--test-server', ...more], { input, encoding: 'utf8' });
  assert.match(run('', '--data-dir', 'data').stderr, /takes no other options/);
  assert.match(run('\0\0\0\x0d[{"t":"run"}]').stderr, /must be 'begin'/);
  assert.equal(run('\0\0\0\x01[').status, 1);
});

test('a process that ends without close leaves no server and no files', { timeout: 30_000 }, async t => {
  const folder = mkdtempSync(join(tmpdir(), 'test-node-'));
  t.after(() => rmSync(folder, { recursive: true }));
  for (const ending of ['', "process.kill(process.pid, 'SIGKILL')"]) {
    const script = `
      import { readdirSync, writeSync } from 'node:fs';
      import { actor } from 'posthorn';
      import { testNode } from 'posthorn/testing';
      await testNode([actor('a', { on: { a() {} } })]);
      writeSync(1, readdirSync(process.env.TMPDIR).join());
      ${ending}`;
    const options = { cwd: new URL('.', import.meta.url), env: { ...process.env, TMPDIR: folder }, timeout: 10_000 };
    const ended = spawnSync(process.execPath, ['--input-type=module', '-e', script], options);
    assert.ifError(ended.error);
    assert.match(String(ended.stdout), /posthorn-test-node/);
    // The server removes its folder as it exits.
    while (readdirSync(folder).length > 0) await setTimeout(10, undefined, { signal: t.signal });
  }
});
