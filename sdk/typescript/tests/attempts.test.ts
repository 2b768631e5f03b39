// Attempts whose connection is lost or silent, and results that cannot be stored.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { Session } from 'node:inspector';
import { test } from 'node:test';
import { activity, type StepContext, workflow } from 'posthorn';
import { Pending } from '#internal/pending.js';
import { until } from './real-node.js';
import { limits, lineOf, type Plain, ScriptedWorker } from './scripted-node.js';
import { servedOverSocket } from './scripted-server.js';

const history = [
  { e: 'begun', at: 1000, body: {} },
  { e: 'started', step: 1, kind: 'function', name: 'work' },
];
const call = { do: 'call', type: 'call', body: {}, key: 'k', heartbeatTimeout: 0 };
const step = { do: 'step', step: 1, history, key: 'k', heartbeatTimeout: 0 };

type Code = (context: StepContext) => unknown;

/** A worker whose step or activity runs `code`. */
class Attempts extends ScriptedWorker {
  constructor(
    readonly fields: Plain,
    code: Code,
  ) {
    super(fields === call ? activity('job', code) : workflow('job', w => w.step('work', code))); // defined
  }

  async attempt(fields: Plain = {}): Promise<Plain> {
    return (await this.task({ ...this.fields, ...fields })).find(item => item.t !== 'progress')!;
  }

  reconnect(): void {
    this.cut();
    this.welcome();
  }
}

for (const fields of [step, call]) {
  /** Loses the first attempt while it waits for `gate`. Later attempts return 'again'. */
  const lostAttempt = async (first: (context: StepContext, gate: Promise<void>) => unknown) => {
    const [started, gate] = [new Pending(), new Pending()];
    let count = 0;
    const node = new Attempts(fields, context => {
      started.resolve();
      return ++count > 1 ? 'again' : first(context, gate.promise);
    });
    const lost = [node.begin(fields)];
    await started.promise;
    node.reconnect();
    return { node, lost, gate };
  };

  test(`a ${fields.do} task waits for its lost attempt, and sends its result`, async () => {
    const { node, lost, gate } = await lostAttempt(({ heartbeat }, open) => {
      heartbeat();
      return open.then(() => 'first');
    });
    lost.push(node.begin({ ...fields, lost }));
    node.reconnect();
    const aborted = node.begin({ ...fields, lost });
    node.push({ t: 'abort', grant: aborted });
    await until(() => node.take().some(item => item.t === 'end' && item.grant === aborted));
    const waiting = node.attempt({ lost });
    gate.resolve();
    assert.equal((await waiting).body, 'first');
    for (const other of [{}, { lost: ['other'] }, { lost, key: 'other' }])
      assert.equal((await node.attempt(other)).body, 'again');
  });

  test(`a ${fields.do} task of a restarted node finds its lost attempt by its key`, async () => {
    const { node, gate } = await lostAttempt((_, open) => open.then(() => 'first'));
    const waiting = node.attempt({ lost: [] });
    gate.resolve();
    assert.equal((await waiting).body, 'first');
    assert.equal((await node.attempt({ lost: [] })).body, 'first');
    assert.equal((await node.attempt({ lost: [], key: 'other' })).body, 'again');
  });

  test(`a lost ${fields.do} that has thrown, or could see its abort, runs again`, async () => {
    const firsts: Parameters<typeof lostAttempt>[0][] = [
      ({ signal }) => once(signal, 'abort').then(() => 'early'),
      (context, gate) => gate.then(() => (context.signal.aborted ? 'early' : 'whole')),
      ({ heartbeat }, gate) => gate.then(heartbeat).catch(() => 'early'),
      (_, gate) => gate.then(() => assert.fail()),
    ];
    for (const first of firsts) {
      const { node, lost, gate } = await lostAttempt(first);
      gate.resolve();
      assert.equal((await node.attempt({ lost })).body, 'again');
    }
  });

  test(`a ${fields.do} whose result cannot be stored fails for good, also after a reconnect`, async () => {
    const cycle: Plain = {};
    cycle.self = cycle;
    const cases: [unknown, RegExp][] = [
      [new Response(), /cannot be stored: the result is not JSON: it is of the type Response.* Return plain data/],
      [cycle, /not JSON: Converting circular/],
      ['x'.repeat(limits.bodyMax), /has 100002 bytes, .* return a reference/],
    ];
    for (const [value, expected] of cases) {
      let count = 0;
      const node = new Attempts(fields, () => ++count && value);
      const { verdict, final, reason, grant } = await node.attempt({ mayAdvance: true });
      assert.match(reason, expected);
      node.reconnect();
      assert.deepEqual(
        [verdict, final, (await node.attempt({ lost: [grant] })).final, count],
        ['failed', true, true, 1],
      );
    }
  });

  test(`a failed ${fields.do} names a line without the debugger, and is not final`, async t => {
    const post = t.mock.method(Session.prototype, 'post');
    const { reason, final } = await new Attempts(fields, () => Promise.reject('no stack')).attempt();
    assert.match(reason, lineOf('attempts.test.ts', 'defined'));
    assert.deepEqual([final, post.mock.callCount()], [undefined, 0]);
  });
}

test('a result that was sent just before a loss is kept, within limits of time, number and size', async t => {
  let time = 0;
  t.mock.method(performance, 'now', () => time);
  const isKept = async (size: number, laterCount: number, age: number, losesEach = false) => {
    let count = 0;
    const node = new Attempts(call, ({ signal }) => signal && `${++count}`.padEnd(size));
    const { grant, body } = await node.attempt();
    for (let left = laterCount; left > 0; left--) {
      if (losesEach) node.reconnect();
      await node.attempt();
    }
    node.reconnect();
    time += age;
    return (await node.attempt({ lost: [grant] })).body === body;
  };
  assert.equal(await isKept(1, 1023, 600_000), true);
  assert.equal(await isKept(1, 0, 600_001), false);
  assert.equal(await isKept(1, 1024, 0), false);
  assert.equal(await isKept(99_000, 170, 0), false);
  assert.equal(await isKept(99_000, 170, 0, true), true);
  assert.equal(await isKept(99_000, 340, 0, true), false);
});

test("attempts are aborted after the node's silence, which a task can lower", async t => {
  const aborts: number[] = [];
  let count = 0;
  const job = activity('job', ({ signal }) => ++count && once(signal, 'abort').then(() => aborts.push(node.clock.now)));
  const node = await servedOverSocket(t, job, 1000);
  node.send({ ...call, grant: '1', silenceMax: 500 });
  await until(() => count === 1);
  for (const now of [250, 499]) {
    const frameCount = node.frames.length;
    node.clock.now = now;
    await until(() => node.frames.length > frameCount);
  }
  node.clock.now = 500;
  await until(() => aborts.length > 0);
  assert.deepEqual(aborts, [500]);
  assert.match(node.log[0]!, /the node was silent for 500 ms/);
});

for (const [pause, silenceMax] of [
  [10_000, undefined],
  [3000, 2000],
]) {
  test(`a worker that wakes after ${pause} ms does not start the task in its socket`, async t => {
    const keys: string[] = [];
    const job = activity('job', ({ key }) => keys.push(key));
    const node = await servedOverSocket(t, job, 10_000);
    node.send({ ...call, grant: '1', key: 'old', silenceMax });
    node.clock.now += pause!;
    await until(() => node.sockets.length === 2 || keys.length > 0);
    node.send({ ...call, grant: '2', key: 'new' });
    await node.resultOf('2');
    assert.deepEqual(keys, ['new']);
  });
}

test('a function that blocks beyond the limit keeps its result, and the next in the queue does not start', async t => {
  const keys: string[] = [];
  const job = activity('job', ({ key }) => {
    node.clock.now += 10_000;
    return keys.push(key);
  });
  const node = await servedOverSocket(t, job, 10_000);
  node.send({ ...call, grant: '1' }, { ...call, grant: '2', key: 'queued' });
  await until(() => node.sockets.length === 2);
  node.send({ ...call, grant: '3', lost: ['1'] });
  assert.deepEqual([(await node.resultOf('3')).body, keys], [1, ['k']]);
});

test('a worker that was busy for less than the limit reads its input before it judges the node', async t => {
  const gate = new Pending();
  let count = 0;
  const job = activity('job', async () => {
    count++;
    await gate.promise;
    node.send();
    node.clock.now += 8000;
    // This lets the worker's timer expire before the input is read.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
  });
  const node = await servedOverSocket(t, job, 10_000);
  node.send({ ...call, grant: '1' });
  await until(() => count === 1);
  const frameCount = node.frames.length;
  node.clock.now = 3000;
  await until(() => node.frames.length > frameCount);
  setImmediate(gate.resolve);
  await node.resultOf('1');
  await until(() => node.frames.length > frameCount + 2);
  assert.deepEqual([node.log, node.sockets.length], [[], 1]);
});

/** The only slot of the activity is taken by an attempt that has lost its connection. */
async function withLostSlot() {
  const [gate, starts] = [new Pending(), [] as string[]];
  const code = ({ key }: StepContext) => (starts.push(key) === 1 ? gate.promise : undefined);
  const node = new ScriptedWorker(activity('job', code, { concurrency: 1 }));
  node.begin(call);
  await until(() => starts.length === 1);
  node.cut();
  node.welcome();
  return { node, gate, starts };
}

test('a lost attempt counts for the concurrency of its activity', async () => {
  const { node, gate, starts } = await withLostSlot();
  const aborted = node.begin({ ...call, key: 'aborted' });
  node.begin({ ...call, key: 'next', heartbeatTimeout: 20 });
  const items: Plain[] = [];
  const count = (t: string) => items.push(...node.take()) && items.filter(item => item.t === t).length;
  await until(() => count('progress') > 2);
  node.push({ t: 'abort', grant: aborted });
  await until(() => count('end') === 1);
  assert.deepEqual(starts, ['k']);
  gate.resolve();
  await until(() => count('result') === 1);
  assert.deepEqual([starts, node.log.join().includes('concurrency')], [['k', 'next'], false]);
});

test('a worker warns when it stops counting a lost attempt', async t => {
  const { node } = await withLostSlot();
  const later = performance.now() + 60_000;
  t.mock.method(performance, 'now', () => later);
  assert.equal((await node.task(call))[0]!.verdict, 'done');
  assert.match(node.log.join(), /exceeds the activity's concurrency/);
});
