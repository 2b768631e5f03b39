// Workflow code that does not yield.

import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { describe, type TestContext, test } from 'node:test';
import { type WorkflowContext, workflow } from 'posthorn';
import { testNode } from 'posthorn/testing';
import { Pending } from '#internal/pending.js';
import { until } from './real-node.js';
import { lineOf, type Plain, ScriptedWorker } from './scripted-node.js';
import { servedOverSocket } from './scripted-server.js';

const line = (mark: string) => lineOf('hangs.test.ts', mark);
const timeout = 200;
const begun = { e: 'begun', at: 1000, body: {} };
const slept = (step: number) => [
  { e: 'started', step, kind: 'sleep', within: 1 },
  { e: 'ended', step, at: 1001, end: 'done' },
];
/** Blocks the thread without using a CPU. */
const block = (time?: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, time);

async function resultsOf(node: ScriptedWorker, count: number): Promise<Plain[]> {
  const items: Plain[] = [];
  await until(() => items.push(...node.take()) >= count);
  return items;
}

const loops: Record<string, (w: WorkflowContext) => unknown> = {
  computes() {
    for (;;); // computes
  },
  async awaits() {
    for (;;) await Promise.resolve(); // awaits
  },
  backtracks: () => /(a+)+$/.test(`${'a'.repeat(60)}b`), // backtracks
  records(w) {
    for (;;) w.send('queue', 'note', 'x'.repeat(100)); // records
  },
};

for (const [mark, loop] of Object.entries(loops)) {
  test(`code that ${mark} without end stops its run, and the runs beside it go on`, async () => {
    // Async hooks make Node.js abort a process that has not cleaned up after a termination.
    new AsyncLocalStorage().enterWith(1);
    const listeners = process.rawListeners('uncaughtException');
    const flow = workflow('flow', { timeout }, async w => {
      await w.sleep(1);
      return w.id === 'bad' ? loop(w) : w.id;
    });
    const node = new ScriptedWorker(flow);
    for (const id of ['a', 'bad', 'b']) node.begin({ do: 'run', actor: `flow/${id}`, history: [begun, ...slept(1)] });
    const [first, bad, last] = await resultsOf(node, 3);
    assert.deepEqual([first!.body, bad!.verdict, bad!.hung, last!.body], ['a', 'stopped', true, 'b']);
    assert.match(bad!.reason, /did not yield within 200 ms after step \d+ \((sleep|send)/);
    assert.match(bad!.reason, line(mark));
    assert.deepEqual(process.rawListeners('uncaughtException'), listeners);
  });
}

test('a hang is found in the replay of either task, and after a step, but spares the undo before it', async () => {
  const flow = workflow('flow', { timeout }, async w => {
    await w.step('charge', () => 1, { undo: () => 'undone' });
    block();
    await w.step('mail', () => 2);
  });
  const node = new ScriptedWorker(flow);
  const one = async (fields: Plain) => (await node.task(fields))[0]!;
  const { grant: previous, entries } = await one({ do: 'run', history: [begun] });
  const advanced = await one({ do: 'step', step: 1, previous, mayAdvance: true });
  assert.deepEqual([advanced.advanced?.body ?? advanced.body, advanced.hung], [1, true]);
  const ended = { e: 'ended', step: 1, at: 1000, end: 'done' };
  const history = [begun, ...entries, ended, { e: 'started', step: 3, kind: 'function', name: 'mail' }];
  const run = await one({ do: 'run', history });
  assert.deepEqual([run.verdict, run.hung, run.matched], ['stopped', true, 4]);
  assert.match(run.reason, /after step 2 \(on_failure 'charge'\)/);
  const step = await one({ do: 'step', step: 3, history });
  assert.deepEqual([step.verdict, step.hung], ['stopped', true]);
  assert.equal((await one({ do: 'step', step: 2, history })).body, 'undone');
});

test('a hung run is reported before the next one runs, and the code of an aborted task does not run', async () => {
  const started: string[] = [];
  const node = new ScriptedWorker(workflow('flow', { timeout }, async w => started.push(w.id) && block()));
  const grants = ['a', 'b'].map(id => node.begin({ do: 'run', actor: `flow/${id}`, history: [begun] }));
  const send = node.send.bind(node);
  node.send = item => {
    send(item);
    node.push({ t: 'abort', grant: grants[1] });
  };
  const items = await resultsOf(node, 2);
  assert.deepEqual([started, items.map(item => item.hung ?? item.t)], [['a'], [true, 'end']]);
  assert.match(items[0]!.reason, /before its first step/);
});

test('an interruption spares a step that has just resumed', async () => {
  const io = new Pending();
  const flow = workflow('flow', { timeout }, async w => {
    if (w.id === 'bad') block();
    await w.step('work', async () => {
      await io.promise;
      for (let left = 10; left > 0; left--) await Promise.resolve();
      return 'finished';
    });
  });
  const node = new ScriptedWorker(flow);
  const [{ grant: previous }] = (await node.task({ do: 'run', history: [begun] })) as [Plain];
  node.begin({ do: 'step', step: 1, previous });
  await new Promise(setImmediate);
  node.begin({ do: 'run', actor: 'flow/bad', history: [begun] });
  process.nextTick(io.resolve);
  assert.deepEqual((await resultsOf(node, 2)).map(item => item.hung ?? item.body).sort(), ['finished', true]);
});

test('a slow step, and slow code under a node that allows debugging, are not interrupted', async () => {
  const node = new ScriptedWorker(
    workflow('flow', { timeout: 1 }, async w => (w.id === 'slow' ? block(500) : w.step('slow', () => block(500)))),
  );
  const history = [begun, { e: 'started', step: 1, kind: 'function', name: 'slow' }];
  assert.equal((await node.task({ do: 'step', step: 1, history }))[0]!.verdict, 'done');
  node.welcome({ debug: true });
  assert.equal((await node.task({ do: 'run', actor: 'flow/slow', history: [begun] }))[0]!.verdict, 'done');
});

test('code is interrupted before the silence limit', async t => {
  const flow = workflow('flow', async () => block());
  const node = await servedOverSocket(t, flow, 300);
  node.send({ grant: '1', do: 'run', history: [begun] });
  assert.match((await node.resultOf('1')).reason, /did not yield within 240 ms/);
});

test('a replay that takes longer than the silence limit keeps its connection', async t => {
  const steps = Array.from({ length: 12 }, (_, index) => index + 1);
  const flow = workflow('flow', async w => {
    for (const _ of steps) {
      await w.sleep(1);
      node.clock.now += 900;
      // This lets the worker's timer expire, which runs in real time.
      block(100);
      node.send();
    }
  });
  const node = await servedOverSocket(t, flow, 5000);
  node.send({ grant: '1', do: 'run', history: [begun, ...steps.flatMap(slept)] });
  assert.deepEqual([(await node.resultOf('1')).verdict, node.log], ['done', []]);
});

test('a test node stops a run that exceeds its patience', async t => {
  const flow = workflow('flow', async w => (w.id === 'bad' ? block() : 'fine'));
  const node = await testNode([flow], { patience: '1s', log() {} });
  t.after(() => node.close());
  const { state, problem } = await (await node.start(flow, 'bad')).describe();
  assert.deepEqual([state, await node.call(flow, 'good').start()], ['stopped', 'fine']);
  assert.match(problem!, /did not yield/);
});

/** Runs `code` as the run `flow/1` in a process of its own, which prints the result. */
function inProcess(t: TestContext, code: string, { options = {}, env = {}, flags = [] as string[], limit = timeout }) {
  const source = `
    import { readSync, writeSync } from 'node:fs';
    import { workflow } from 'posthorn';
    import { ScriptedWorker } from './scripted-node.js';
    const flow = workflow('flow', { timeout: ${limit} }, async () => { ${code} });
    const node = new ScriptedWorker(flow, ${JSON.stringify(options)});
    const [result] = await node.task({ do: 'run', history: [${JSON.stringify(begun)}] });
    console.log('verdict', result.verdict);`;
  const cwd = new URL('.', import.meta.url);
  const child = spawn(process.execPath, [...flags, '--input-type=module', '--eval', source], { cwd, env });
  t.after(() => child.kill('SIGKILL'));
  const seen = { child, output: '', closed: once(child, 'close') };
  for (const stream of [child.stdout, child.stderr]) stream.on('data', data => (seen.output += data));
  return seen;
}

describe('in a process of its own', { concurrency: true }, () => {
  const readInput = 'readSync(0, Buffer.alloc(1));';
  const wait = (time: number) => `Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ${time});`;

  test('code that cannot be interrupted ends the worker with status 70', async t => {
    const worker = inProcess(t, readInput, {});
    assert.deepEqual(await worker.closed, [70, null]);
    assert.match(worker.output, /^posthorn: flow\/1: its code has not yielded .* exits with status 70/);
  });

  for (const settings of [{ options: { exitOnHang: false } }, { env: { POSTHORN_EXIT_ON_HANG: '0' } }]) {
    test(`with ${JSON.stringify(settings)}, the worker waits until it can interrupt the code`, async t => {
      const worker = inProcess(t, `${readInput} for (;;);`, settings);
      await until(() => worker.output.includes('the worker stays blocked'));
      worker.child.stdin.end('x');
      assert.deepEqual(await worker.closed, [0, null]);
      assert.match(worker.output, /verdict stopped/);
    });
  }

  test('an invalid setting is refused', async t => {
    const worker = inProcess(t, '', { env: { POSTHORN_EXIT_ON_HANG: 'no' } });
    await worker.closed;
    assert.match(worker.output, /POSTHORN_EXIT_ON_HANG is 'no': use 0 or 1/);
    const flow = workflow('flow', async () => {});
    assert.throws(() => new ScriptedWorker(flow, { exitOnHang: 0 as never }), /use true or false/);
  });

  test('the console still works after a loop that prints', async t => {
    const worker = inProcess(t, `for (;;) { console.log(''); }`, {});
    await worker.closed;
    assert.equal(worker.output.trim(), 'verdict stopped');
  });

  test('code is not interrupted while the inspector is open', async t => {
    const worker = inProcess(t, wait(1500), { flags: ['--inspect=127.0.0.1:0'] });
    await worker.closed;
    assert.match(worker.output, /verdict done/);
  });

  test('the time of a paused process does not count', async t => {
    const code = `${wait(1400)} writeSync(1, 'pausing'); process.kill(process.pid, 'SIGSTOP'); ${wait(500)}`;
    const worker = inProcess(t, code, { limit: 4000 });
    await until(() => worker.output === 'pausing');
    const end = Date.now() + 3500;
    await until(() => Date.now() > end);
    worker.child.kill('SIGCONT');
    await worker.closed;
    assert.match(worker.output, /verdict done/);
  });
});
