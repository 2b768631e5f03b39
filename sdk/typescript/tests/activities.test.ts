import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type ActivityOptions, type ActivitySettings, activity, reject, type StepContext, workflow } from 'posthorn';
import { type TestNode, testNode } from 'posthorn/testing';
import { z } from 'zod';

type Code = (call: StepContext, n: number, node: TestNode) => unknown;

/** Each run of `job` calls `work` once. Its compensation is another activity, which records its time. */
async function served(t: TestContext, code: Code, settings: ActivitySettings = {}, nodes = 1) {
  const undone: number[] = [];
  const work = activity('work', (call, n: number) => code(call, n, node), settings);
  const undo = activity('undo', () => void undone.push(node.now));
  const job = workflow('job', async (w, { n, ...options }: { n: number } & ActivityOptions) => {
    w.onFailure('undo', 'AnyType');
    return w.activity(work, n, options);
  });
  const node: TestNode = await testNode([job, work, undo], { log: () => {}, nodes, waitMax: '2h', timeout: '2h' });
  t.after(() => node.close());
  const start = (n = 0, options: ActivityOptions = {}) => node.start(job, String(n), { n, ...options });
  return { node, work, others: [job, undo], start, undone };
}

test('an activity is retried with one key, by its own policy or that of the call', async t => {
  const keys: string[] = [];
  const { node, work, start } = await served(
    t,
    ({ key, attempts }, n) => {
      keys.push(key);
      if (attempts < 2) throw new Error('busy');
      return n * 2;
    },
    { attempts: 2 },
  );
  assert.equal(await (await start(21, { attempts: 3 })).result(), 42);
  await assert.rejects((await start(1)).result(), /busy/);
  assert.deepEqual(
    keys.map(key => keys.indexOf(key)),
    [0, 0, 0, 3, 3],
  );
  assert.deepEqual(
    (await node.deadLetters(work)).map(letter => letter.body),
    [1],
  );
});

test('a rejection or an invalid input is not retried', async t => {
  let count = 0;
  const settings = { attempts: 5, input: z.number().positive() };
  const { start } = await served(t, () => Promise.reject(reject(`declined ${++count}`)), settings);
  await assert.rejects((await start(-1)).result(), /invalid input/);
  await assert.rejects((await start(1)).result(), /declined 1/);
  assert.throws(() => activity('a', () => {}, { limit: 'x' } as ActivitySettings), /limit/);
});

test('a bigint and bytes come back as such', async t => {
  const values = [2n ** 63n, Buffer.from([1, 255]), { a: Uint8Array.of(7) }, new Uint8Array(), undefined];
  const { start } = await served(t, (_, n) => values[n]);
  for (const [n, expected] of values.entries()) assert.deepEqual(await (await start(n)).result(), expected);
});

test('an attempt is aborted at its timeout, a missed heartbeat or the deadline of its call', async t => {
  const seen: unknown[] = [];
  const { start } = await served(
    t,
    async ({ signal, heartbeat, progress }, n, node) => {
      heartbeat({ n });
      await node.sleep('1h', signal).catch(() => seen.push(progress));
    },
    { timeout: '5s', attempts: 1 },
  );
  await assert.rejects((await start(1)).result(), /timed out after 5000 ms/);
  await assert.rejects((await start(2, { heartbeatTimeout: '2s', attempts: 2 })).result(), /no heartbeat for 2000 ms/);
  await assert.rejects((await start(3, { within: '1s' })).result(), /within 1000 ms/);
  assert.deepEqual(seen, [undefined, undefined, { n: 2 }, undefined]);
});

for (const fault of ['killWorker', 'crash'] as const) {
  test(`a call keeps its progress and its only attempt through ${fault}`, async t => {
    const { node, start } = await served(
      t,
      async ({ heartbeat, progress }, _, own) => {
        for (let row = Number(progress ?? 0); row < 20; heartbeat(++row)) await own.sleep('1s');
        return progress;
      },
      { attempts: 1 },
    );
    const run = await start();
    await node.advance(10_500);
    assert.equal((await run.describe()).steps.at(-1)?.heartbeat?.progress, 10);
    await node[fault]();
    assert.equal(await run.result(), 10);
  });
}

for (const fault of [undefined, 'killWorker', 'crash'] as const) {
  test(`a compensation waits for an attempt that may still run, after ${fault ?? 'no fault'}`, async t => {
    let count = 0;
    const { node, start, undone } = await served(t, ({ signal }, _, own) =>
      own.sleep('19s', count++ ? signal : undefined),
    );
    const began = node.now;
    const run = await start();
    await node.advance('1s');
    if (fault) await node[fault]();
    await run.cancel();
    await node.advance('40s');
    assert.deepEqual(
      undone.map(at => at - began >= 19_000),
      [true],
    );
  });
}

test('calls wait for a worker without failing, and follow a new release', async t => {
  const { node, others, start, undone } = await served(t, () => 'old', { attempts: 1, timeout: '1s' });
  await node.deploy(others);
  const [kept, cancelled] = [await start(1), await start(2)];
  await node.advance('10m');
  assert.deepEqual(
    (await node.problems()).map(problem => problem.kind),
    ['no_worker'],
  );
  await cancelled.cancel();
  await node.advance('1s');
  assert.equal(undone.length, 1);
  const seen: unknown[] = [];
  await node.deploy([
    ...others,
    activity('work', (_, n) => node.sleep('5s').then(() => seen.push(n)), { attempts: 1 }),
  ]);
  await kept.result();
  await node.advance('1m');
  assert.deepEqual([seen, await node.problems()], [[1], []]);
});

test('concurrency holds for each worker, and a limit for all', async t => {
  let running = 0;
  const { node, start } = await served(
    t,
    async (_, __, own) => {
      running++;
      await own.sleep('10s');
      running--;
    },
    { concurrency: 2 },
  );
  const runs = await Promise.all([1, 2, 3, 4, 5, 6, 7].map(n => start(n)));
  await node.advance('1s');
  assert.equal(running, 2);
  await node.startWorker();
  await node.advance('1s');
  assert.equal(running, 4);
  await node.limits.set('work', { atOnce: 1 });
  await node.advance('15s');
  assert.equal(running, 1);
  await node.killWorker();
  for (const run of runs) await run.result();
});

for (const [after, nodes] of [
  [10, 1],
  [40_000, 1],
  [10, 3],
] as const) {
  test(`only the calls that kill their worker after ${after} ms fail, on ${nodes} nodes`, async t => {
    const { start } = await served(
      t,
      async (_, n, node) => {
        await node.sleep(n < 0 ? after : n * after);
        if (n < 0) await node.killWorker({ downFor: 100 });
        return n;
      },
      {},
      nodes,
    );
    const runs = await Promise.all([2, -1, 30, -2, 3].map(n => start(n)));
    const results = runs.map(run => run.result().catch(error => /poison_message/.exec(error.message)?.[0] ?? error));
    assert.deepEqual(await Promise.all(results), [2, 'poison_message', 30, 'poison_message', 3]);
  });
}

test('a call outlives the loss of each node of a cluster', async t => {
  const keys: string[] = [];
  const { node, start } = await served(
    t,
    async ({ key, heartbeat, progress }, _, own) => {
      keys.push(key);
      for (let row = Number(progress ?? 0); row < 60; heartbeat(++row)) await own.sleep('1s');
    },
    { attempts: 1 },
    3,
  );
  const run = await start();
  for (const lost of [1, 2, 3]) {
    await node.advance('15s');
    await node.crash({ node: lost, downFor: '5s' });
  }
  await run.result();
  assert.deepEqual([keys.length > 1, new Set(keys).size], [true, 1]);
});
