import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { actor, signal, workflow } from 'posthorn';
import { testNode } from 'posthorn/testing';

const diary = actor('diary', {
  state: { times: [] as string[] },
  on: { note: (turn, { at }: { at: string }) => void turn.state.times.push(at) },
  queries: { times: state => state.times },
});
const job = workflow('job', async (w, { at, minutes }: { at: string; minutes: number }) => {
  w.send(diary, 'a').note({ at });
  await w.sleep(minutes * 60_000);
});
const ring = signal<{ at: string }>('ring');
const sleeper = workflow('sleeper', async w => (await w.signal(ring)).at);
const hourly = (minutes: number) => ({ cron: '@hourly', workflow: job, input: { minutes }, timeField: 'at' }) as const;

/** Virtual time begins at midnight UTC on 1 January 2030. */
async function started(t: TestContext) {
  const node = await testNode([diary, job, sleeper], { log: () => {} });
  t.after(() => node.close());
  const times = () => node.query(diary, 'a').times();
  const hours = async () => (await times()).map(at => Number(at.slice(11, 13)));
  return { node, schedules: node.schedules, times, hours };
}

test('the input gets the local time, and the run id has UTC', async t => {
  const { node, schedules, times } = await started(t);
  await schedules.set('s', { ...hourly(1), cron: '0 9 L * *', timeZone: 'Asia/Kolkata' });
  await node.advance('60d');
  assert.deepEqual(await times(), ['2030-01-31T09:00:00+05:30', '2030-02-28T09:00:00+05:30']);
  const { recent, next_times } = await schedules.get('s');
  assert.deepEqual([recent[0]?.to, recent[0]?.outcome], ['job/s-20300228T033000Z', 'completed']);
  assert.equal(next_times[0], Date.parse('2030-03-31T03:30Z'));
  // @ts-expect-error The input lacks a field.
  void (() => schedules.set('s', { cron: '@daily', workflow: job, input: { minutes: 1 } }));
});

for (const [overlap, missed, expected, outcomes] of [
  ['skip', 'latest', [1, 4], 'skipped running skipped completed'],
  ['allow', 'latest', [1, 2, 3, 4, 5], 'running running completed completed completed'],
  ['queue', 'latest', [1, 3], 'missed running missed completed'],
  ['queue', 'all', [1, 2], 'running completed'],
  ['cancel', 'latest', [1, 2, 3, 4, 5], 'running failed failed failed failed'],
] as const) {
  test(`slow runs with the policies ${overlap} and ${missed}`, async t => {
    const { node, schedules, hours } = await started(t);
    await schedules.set('s', { ...hourly(140), overlap, missed });
    await node.advance('330m');
    assert.deepEqual(await hours(), expected);
    assert.equal((await schedules.get('s')).recent.map(one => one.outcome).join(' '), outcomes);
  });
}

test('the default policy for overlaps is queue, and a schedule keeps the former default', async t => {
  const { schedules } = await started(t);
  const note = { cron: '@hourly', to: 'diary/a', type: 'note', timeField: 'at' } as const;
  for (const [name, definition, former] of [
    ['runs', hourly(1), 'skip'],
    ['notes', note, 'allow'],
  ] as const) {
    const set = async (overlap?: 'skip' | 'allow') =>
      (await schedules.set(name, { ...definition, overlap } as never)).overlap;
    assert.deepEqual([await set(), await set(former), await set()], ['queue', former, former]);
    await set(former === 'skip' ? 'allow' : 'skip');
    assert.equal(await set(), 'queue');
  }
});

for (const [missed, grace, expected] of [
  ['latest', '1m', [3, 4]],
  ['all', '1m', [1, 2, 3, 4]],
  ['skip', '1m', [4]],
  ['skip', '2h', [2, 3, 4]],
] as const) {
  test(`an outage with the policy ${missed} and a grace of ${grace}`, async t => {
    const { node, schedules, hours } = await started(t);
    await schedules.set('s', { ...hourly(1), missed, grace });
    const end = node.now + 270 * 60_000;
    await node.crash({ downFor: '210m' });
    await node.advance(end - node.now);
    assert.deepEqual(await hours(), expected);
    assert.equal((await schedules.get('s')).missed_count, 4 - expected.length);
  });
}

test('a schedule is paused, run, changed, deleted and created again', async t => {
  const { node, schedules, hours } = await started(t);
  const definition = { ...hourly(1), missed: 'all' } as const;
  await schedules.set('s', definition);
  await schedules.pause('s');
  assert.equal((await schedules.set('s', definition)).paused, true);
  assert.deepEqual(await schedules.runNow('s', { key: 'k' }), await schedules.runNow('s', { key: 'k' }));
  await schedules.runNow('s');
  await node.advance('150m');
  await schedules.resume('s');
  await node.advance('1h');
  await schedules.set('s', { ...definition, cron: '15 3,5,6 * * *' });
  await node.advance('2h');
  await schedules.delete('s');
  await schedules.delete('s');
  await assert.rejects(schedules.runNow('s'), { code: 'not_found' });
  assert.deepEqual(await schedules.list(), []);
  await node.advance('2h');
  assert.equal((await schedules.set('s', definition)).fired, 0);
  await schedules.runNow('s', { key: 'k' });
  await node.advance('1h');
  assert.deepEqual(await hours(), [0, 0, 3, 5, 7, 8]);
});

for (const change of ['pause', 'expression', 'zone'] as const) {
  test(`the times that still wait count as missed after a change: ${change}`, async t => {
    const { node, schedules, hours } = await started(t);
    const definition = { ...hourly(200), overlap: 'queue', missed: 'all' } as const;
    await schedules.set('s', definition);
    await node.advance('210m');
    if (change === 'pause') await schedules.pause('s');
    if (change === 'expression') await schedules.set('s', { ...definition, cron: '0 * * * *' });
    if (change === 'zone') await schedules.set('s', { ...definition, timeZone: 'Etc/UTC' });
    await node.advance(change === 'pause' ? '1h' : '1m');
    await schedules.resume('s');
    const { fired, missed_count, recent } = await schedules.get('s');
    assert.deepEqual([await hours(), fired, missed_count], [[1], 1, 2]);
    assert.match(recent[0]?.reason ?? '', /paused or changed/);
  });
}

test('the times that wait for a worker count as missed after a pause', async t => {
  const { node, schedules } = await started(t);
  await schedules.set('s', { ...hourly(1), overlap: 'queue', missed: 'all' });
  await node.stopWorker();
  await node.advance('210m');
  await schedules.pause('s');
  const { fired, missed_count } = await schedules.get('s');
  assert.deepEqual([fired, missed_count], [1, 2]);
});

test('a signal reaches its run, and is a problem once the run has ended', async t => {
  const { node, schedules } = await started(t);
  const problems = async () => (await node.problems()).map(one => one.kind);
  const run = await node.start(sleeper, 'a');
  await schedules.set('s', { cron: '@hourly', to: 'sleeper/a', type: ring, timeField: 'at' });
  await node.advance('90m');
  assert.deepEqual([await run.result(), await problems()], ['2030-01-01T01:00:00+00:00', []]);
  await node.advance('1h');
  assert.match((await schedules.get('s')).problem ?? '', /the run has ended/);
  assert.deepEqual(await problems(), ['schedule_failing']);
  await schedules.delete('s');
  assert.deepEqual(await problems(), []);
});

test('the numbers of an input arrive unchanged', async t => {
  const { node, schedules, times } = await started(t);
  const at = [0.1, 19.99, 0.30000000000000004, 1e21, 5e-324, -(2 ** 53)];
  await schedules.set('s', { cron: '@hourly', workflow: 'job', input: { at, minutes: 1 } });
  await node.crash();
  await node.advance('90m');
  assert.deepEqual(await times(), [at]);
});
