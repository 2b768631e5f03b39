import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type Duration, workflow } from 'posthorn';
import { type TestOptions, testNode } from 'posthorn/testing';

interface Job {
  tenant: string;
  takes?: Duration;
  within?: Duration;
  failures?: number;
}

async function shop(t: TestContext, options?: TestOptions) {
  const seen = { order: '', times: [] as number[], running: 0, peak: 0, stopped: 0 };
  const job = workflow('job', async (w, { tenant, takes = '1s', within, failures = 0 }: Job): Promise<void> => {
    await w.step(
      'charge card',
      async ({ signal, attempts }) => {
        seen.order += tenant;
        seen.times.push(node.now);
        seen.peak = Math.max(seen.peak, ++seen.running);
        try {
          await node.sleep(takes, signal);
        } finally {
          --seen.running;
          if (signal.aborted) ++seen.stopped;
        }
        if (attempts < failures) throw new Error('the bank is down');
      },
      { limitKey: tenant, attempts: failures + 1, timeout: '5m', ...(within && { within }) },
    );
  });
  const node = await testNode([job], { log: () => {}, ...options });
  t.after(() => node.close());
  let last = 0;
  const start = async (tenants: string, more?: Partial<Job>) => {
    const runs = [];
    for (const tenant of tenants) runs.push(await node.start(job, String(++last), { tenant, ...more }));
    return runs;
  };
  return { node, seen, start, status: () => node.limits.get(name) };
}

const name = 'charge card';

test('keys take turns, and a pause of a week fails no attempt', async t => {
  const { node, seen, start, status } = await shop(t);
  await node.limits.pause(name);
  await node.limits.set(name, { atOnce: 1 });
  assert.equal((await node.limits.set(name, { atOnce: 9, ifMissing: true })).at_once, 1);
  const runs = await start('aaaabbc');
  await node.advance('7d');
  await node.crash();
  const page = await node.limits.get(name, { after: 'a', count: 1 });
  assert.deepEqual([page.waiting, page.keys, page.next], [7, [{ key: 'b', running: 0, waiting: 2 }], 'b']);
  await node.limits.resume(name);
  for (const run of runs) await run.result();
  assert.deepEqual([seen.order, seen.peak, (await status()).keys], ['abcabaa', 1, []]);
});

test('a change reaches the waiting calls, and long attempts keep their permits', async t => {
  const { node, seen, start, status } = await shop(t);
  await node.limits.set(name, { perKey: { atOnce: 1 } });
  await start('aaaab', { takes: '4m' });
  await node.advance('1m');
  assert.equal(seen.order, 'ab');
  await node.limits.set(name, { perKey: { atOnce: 2 } });
  assert.deepEqual([seen.order, (await status()).expired], ['aba', 0]);
  await node.limits.delete(name);
  await node.advance('1m');
  assert.deepEqual([seen.running, seen.stopped, await node.limits.list()], [5, 0, []]);
});

test('retries count for the rate', async t => {
  const { node, seen, start } = await shop(t);
  await node.limits.set(name, { rate: 2, period: '1h' });
  const begin = node.now;
  await start('a', { failures: 4 });
  await node.advance('1d');
  assert.deepEqual(
    seen.times.map(time => Math.floor((time - begin) / 3_600_000)),
    [0, 0, 1, 1, 2],
  );
});

test('a waiting call can be cancelled, terminated or time out', async t => {
  const { node, seen, start, status } = await shop(t);
  await node.limits.pause(name);
  const runs = await start('abc', { within: '1h' });
  await node.advance('5m');
  await runs[0]?.cancel();
  await runs[1]?.terminate();
  assert.equal((await status()).waiting, 1);
  await node.advance('2h');
  for (const run of runs) await assert.rejects(run.result());
  assert.equal((await status()).waiting, 0);
  await node.limits.resume(name);
  await start('d');
  assert.equal(seen.order, 'd');
});

test('attempts stop before their permits go to others', async t => {
  const { node, seen, start, status } = await shop(t, { nodes: 3, shards: 3 });
  await node.limits.set(name, { atOnce: 2 });
  const runs = await start('aaabbb', { takes: '30s' });
  for (const at of [1, 2, 3]) {
    await node.isolate({ node: at, downFor: '20s' });
    await node.advance('25s');
  }
  for (const run of runs) await run.result();
  assert.equal(seen.peak, 2);
  assert.ok(seen.stopped > 0 && (await status()).expired > 0);
});

test('invalid limits are rejected', async t => {
  const { node, status } = await shop(t);
  assert.throws(() => node.limits.set(name, { perSecond: 1 } as never), /has no option 'perSecond'/);
  assert.throws(() => node.limits.set(name, { perKey: 1 } as never), /must be an object/);
  assert.throws(() => node.limits.set(name, { atOnce: Number.NaN }));
  await assert.rejects(node.limits.set(name, { atOnce: 0 }), /from 1 to 10000/);
  await assert.rejects(node.limits.set(name, { period: '1m' }), /needs a 'rate'/);
  await node.limits.delete(name);
  await assert.rejects(status(), { code: 'not_found' });
});
