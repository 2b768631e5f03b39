import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  reject,
  remote,
  StepError,
  signal,
  update,
  type WorkerOptions,
  type WorkflowContext,
  workflow,
} from 'posthorn';
import { z } from 'zod';
import { Client } from '#internal/client/client.js';
import { Pending } from '#internal/pending.js';
import { limits, lineOf, type Plain, ScriptedNode, ScriptedWorker } from './scripted-node.js';

const line = (mark: string) => lineOf('replay.test.ts', mark);
const bid = signal('bid', z.object({ cents: z.number() }));
const ask = update('ask');
const begun = { e: 'begun', at: 1000, body: {} };
const words = ({ entries }: Plain) =>
  entries.map((one: Plain) => (one.kind ? `${one.kind} ${one.within ?? one.name}` : `${one.end} ${one.step}`));

/** Keeps the history of one run, as a node does. */
class ScriptedRun extends ScriptedWorker {
  history: Plain[] = [begun];
  previous: string | undefined;

  constructor(code: (w: WorkflowContext) => Promise<unknown>, options: WorkerOptions = {}) {
    super(workflow('flow', code), { checkReplay: true, ...options });
  }

  async one(fields: Plain): Promise<Plain> {
    return (await this.task({ do: 'run', ...fields }))[0]!;
  }

  start(history = this.history): Promise<Plain> {
    this.history = [...history];
    return this.#advance({ history });
  }

  end(step: number, fields: Plain = {}): Promise<Plain> {
    return this.#advance({ previous: this.previous, event: { e: 'ended', step, at: 1000, end: 'done', ...fields } });
  }

  async #advance(fields: Plain): Promise<Plain> {
    const result = await this.one(fields);
    this.history.push(...(fields.event ? [fields.event] : []), ...result.entries);
    this.previous = result.grant;
    return result;
  }
}

test('code that has ended ignores the outcomes that were recorded while its sends waited', async () => {
  const run = new ScriptedRun(async w => {
    void w.sleep('1s');
    w.send('missing', 'note', {});
    return 7;
  });
  await run.start();
  const again = await run.start([...run.history, { e: 'ended', step: 1, at: 2000, end: 'done' }]);
  assert.deepEqual([again.verdict, again.body], ['done', 7]);
});

test('a step records its undo at once, and its function runs only on a task', async () => {
  let calls = 0;
  const run = new ScriptedRun(async w => {
    await w.step('charge', ({ key }) => `${key} ${++calls}`, {
      attempts: 5,
      undo: ({ stepKey, result }) => [stepKey, result],
    });
  });
  assert.deepEqual((await run.start()).entries, [
    { e: 'started', step: 1, kind: 'function', name: 'charge', policy: { attempts: 5 } },
    { e: 'started', step: 2, kind: 'on_failure', name: 'charge', undoes: 1 },
  ]);
  assert.equal((await run.one({ do: 'step', step: 1, key: 'k', previous: run.previous })).body, 'k 1');
  assert.deepEqual((await run.one({ do: 'step', step: 2, stepKey: 'k', stepResult: 7, history: run.history })).body, [
    'k',
    7,
  ]);
  assert.equal(
    (await new ScriptedRun(async () => {}).one({ do: 'step', step: 2, history: run.history })).verdict,
    'stopped',
  );
});

test('a step advances its run unless another step is open, and a finished run leaves the cache', async t => {
  let time = 0;
  t.mock.method(performance, 'now', () => time);
  const run = new ScriptedRun(
    async w => {
      await Promise.all([w.step('a', () => 1), w.step('b', () => 2)]);
      return [await w.step('c', () => ++time), w.now()];
    },
    { checkReplay: false },
  );
  const attempt = (step: number, previous?: string) => run.one({ do: 'step', step, previous, mayAdvance: true });
  await run.start();
  const first = await attempt(1, run.previous);
  assert.deepEqual([first.body, first.advanced], [1, undefined]);
  await run.end(1);
  const second = await attempt(2, run.previous);
  assert.deepEqual([second.advanced, words(second)], [{ at: 1000, body: 2 }, ['function c']]);
  assert.equal((await run.one({ previous: run.previous })).t, 'miss');
  const third = await attempt(3, second.grant);
  assert.deepEqual([third.advanced, third.verdict, third.body], [{ at: 1001, body: 1 }, 'done', [1, 1001]]);
  assert.deepEqual(run.worker.cache.usage, { runs: 0, bytes: 0 });
});

test('the node drops an execution by its grant', async () => {
  const run = new ScriptedRun(w => w.sleep('1h'));
  await run.start();
  run.push({ t: 'abort', grant: 'other', run: 'flow/1' });
  assert.equal(run.worker.cache.usage.runs, 1);
  run.push({ t: 'abort', grant: run.previous, run: 'flow/1' });
  assert.equal(run.worker.cache.usage.runs, 0);
});

test('a step finds its function after later events, but a run continues only from the last grant', async () => {
  const run = new ScriptedRun(w => Promise.all([w.step('a', () => 'found'), w.sleep(1)]));
  const { grant: previous } = await run.start();
  await run.end(2);
  assert.equal((await run.one({ do: 'step', step: 1, previous })).body, 'found');
  assert.equal((await run.one({ do: 'step', step: 1, previous: 'other' })).t, 'miss');
  assert.equal((await run.one({ previous, event: run.history.at(-1) })).t, 'miss');
});

test('a replay in pages gets the recorded values, order and times', async () => {
  const run = new ScriptedRun(async w => {
    const values = [w.random(), w.uuid(), typeof w.run('time', () => Date.now())];
    return [await Promise.race([w.step('a', () => ''), w.step('b', () => '')]), w.now(), ...values];
  });
  await run.start();
  const { body } = await run.end(5, { body: 'b', at: 5000 });
  assert.deepEqual([body[0], body[1], body[4]], ['b', 5000, 'number']);
  const page = () => ({ history: run.history.splice(0, 2), more: run.history.length > 0 });
  assert.deepEqual((await run.task({ do: 'run', ...page() }, page))[0]!.body, body);
});

test('a step or a function that fails before it is awaited does not end the process', async () => {
  const run = new ScriptedRun(async w => {
    const direct = w.step('a', () => 1);
    const nested = (async () => {
      await w.sleep(1);
      throw reject('nested');
    })();
    await w.sleep(2);
    w.report(await direct.catch(error => error instanceof StepError && [error.step, error.code, error.message]));
    await nested;
  });
  await run.start();
  await run.end(1, { end: 'failed', reason: 'no', rejected: true });
  await run.end(2);
  const { verdict, reason, progress } = await run.end(3);
  assert.deepEqual([verdict, reason, progress], ['failed', 'nested', ['a', 'rejected', 'no']]);
});

test('any withdraws its losers, and a sleep keeps its deadline', async () => {
  const run = new ScriptedRun(async w => {
    const closed = w.sleep(100);
    let bids = 0;
    while ((await w.any({ bid: w.signal(bid), closed })).key === 'bid') bids++;
    return bids;
  });
  await run.start();
  assert.deepEqual(words(await run.end(2, { at: 1030, body: { cents: 1 } })), [
    'withdrawn 1',
    'signal bid',
    'sleep 70',
  ]);
  const overdue = await run.end(3, { at: 1200, body: { cents: 2 } });
  assert.deepEqual([words(overdue), overdue.body], [['withdrawn 4', 'signal bid', 'withdrawn 5'], 2]);
});

test('any leaves a step that other code awaits, and a withdrawn function cannot be awaited', async () => {
  const run = new ScriptedRun(async w => {
    const [shared, loser] = [w.sleep(9), w.step('slow', () => 1)];
    void shared.then(() => {});
    await w.any([shared, loser, w.sleep(1)]);
    await loser;
  });
  await run.start();
  const result = await run.end(3);
  assert.deepEqual(words(result), ['withdrawn 2']);
  assert.match(result.reason, /awaits function 'slow', which `w.any` has withdrawn/);
});

test('an invalid signal is skipped and logged, and the deadline stays', async () => {
  const run = new ScriptedRun(async w => (await w.signal(bid, { within: 100 })) ?? 'none');
  await run.start();
  assert.deepEqual(words(await run.end(1, { at: 1040, body: { cents: 'x' } })), ['signal 60']);
  assert.equal((await run.end(2, { end: 'timed_out' })).body, 'none');
  assert.match(run.log.join('\n'), /^flow\/1: skipped a signal 'bid': invalid signal: cents.*\nwarning .*$/);
});

const slept = [begun, { e: 'started', step: 1, kind: 'sleep', within: 5 }];
const woke = { e: 'ended', step: 1, at: 1005, end: 'done' };

test('changed code stops with both sides, and an unknown entry is not skipped', async () => {
  const changed = await new ScriptedRun(async w => {
    await w.step('new', () => 1); // differs
  }).start(slept);
  assert.deepEqual([changed.verdict, changed.matched, changed.entries], ['stopped', 1, []]);
  assert.match(changed.reason, /has sleep as step 1, where the code has function 'new'/);
  assert.match(changed.reason, line('differs'));
  assert.equal((await new ScriptedRun(async () => {}).start(slept)).ended, true);
  assert.match(
    (await new ScriptedRun(w => w.sleep(5)).start([...slept, { e: 'update' }])).reason,
    /unknown entry 'update'/,
  );
});

test('code that goes beyond its history misses the event, and a probe is not kept', async () => {
  const run = new ScriptedRun(w => Promise.all([w.sleep(5), w.sleep(6)]));
  assert.equal((await run.one({ history: slept, event: woke })).t, 'miss');
  assert.deepEqual(words(await run.one({ history: slept, probe: true })), ['sleep 6']);
  assert.equal(run.worker.cache.usage.runs, 0);
});

test('version is 0 for an old run, and the newest known one after a rollback', async () => {
  const at = (newest: number) =>
    new ScriptedRun(async w => {
      w.report([w.version('mail', newest), w.version('mail', newest)]);
      await w.sleep(5);
    });
  assert.deepEqual((await at(2).start(slept)).progress, [0, 0]);
  const run = at(2);
  await run.start();
  assert.deepEqual((await at(3).start(run.history)).progress, [2, 2]);
  assert.deepEqual((await at(1).start(run.history)).progress, [1, 1]);
});

type Code = (w: WorkflowContext) => Promise<unknown>;

/** Returns the history of `code` after these steps have ended. */
async function historyOf(code: Code, ...ended: number[]): Promise<Plain[]> {
  const run = new ScriptedRun(code);
  await run.start();
  for (const step of ended) await run.end(step);
  return run.history;
}

const guarded: Code = async w => {
  if (w.version('mail', 1) >= 1) await w.step('mail', () => {});
  w.report(w.uuid());
  await w.sleep(5);
};

test('a rollback passes added steps that have ended, and keeps their numbers', async () => {
  const history = await historyOf(guarded, 2);
  const run = new ScriptedRun(async w => {
    w.report([w.uuid(), w.version('mail', 1), w.version('other', 1)]);
    await w.sleep(5);
    await w.sleep(6);
  });
  assert.deepEqual((await run.start(history)).progress, [history[4]!.body, 1, 0]);
  assert.equal((await run.end(4)).entries[0].step, 5);
});

test('a rollback stops inside an added step, at a replaced one, and before it repeats one', async () => {
  const reordered: Code = async w => [await w.sleep(5), await w.step('mail', () => {})];
  const unguarded: Code = async w => [await w.step('mail', () => {}), await w.sleep(5)];
  const cases: [Plain[], Code, RegExp][] = [
    [await historyOf(guarded), w => w.sleep(5), /has version 'mail' as step 1, where the code has sleep/],
    [await historyOf(guarded, 2, 4), w => w.step('letter', () => {}), /where the code has function 'letter'/],
    [await historyOf(guarded, 2, 4), reordered, /function 'mail' as step 2, where the code would repeat it/],
    [await historyOf(unguarded, 1), w => w.sleep(5), /function 'mail' as step 1, where the code has sleep/],
  ];
  for (const [history, code, reason] of cases)
    assert.match((await new ScriptedRun(code).start(history)).reason, reason);
});

test('an activity and a step carry only the options that they were given', async () => {
  const { entries } = await new ScriptedRun(w =>
    Promise.all([
      w.activity('card', 'Charge', {}, { attempts: 2, timeout: '5s', limitKey: 'acme', within: '1m' }),
      w.activity('card', 'Charge'),
      w.step('scan', () => {}, { heartbeatTimeout: '2s', limit: 'scanner' }),
    ]),
  ).start();
  assert.deepEqual(
    entries.map((entry: Plain) => [entry.policy, entry.within]),
    [
      [{ attempts: 2, timeout: 5000, limitKey: 'acme' }, 60_000],
      [undefined, undefined],
      [{ heartbeatTimeout: 2000, limit: 'scanner' }, undefined],
    ],
  );
});

test('a second answer, or a bug in the handler of an update, stops the run', async () => {
  const twice = new ScriptedRun(async w => {
    const request = await w.update(ask);
    request.reply();
    request.refuse('no'); // twice
  });
  const faulty = new ScriptedRun(async w => {
    w.onUpdate(ask, () => assert.fail('bug')); // faulty
    await w.sleep(1);
  });
  for (const [mark, run] of Object.entries({ twice, faulty })) {
    await run.start();
    const { verdict, reason } = await run.end(1);
    assert.equal(verdict, 'stopped');
    assert.match(reason, line(mark));
  }
});

const cancelled = [begun, { e: 'started', step: 1, kind: 'on_cancel' }, { ...woke, reason: 'ill' }];

test('a cancellation ignores the steps that were not recorded before it', async () => {
  const after = (code: Code) =>
    new ScriptedRun(async w => {
      w.onCancel(reason => w.send(reason, 'note'));
      await code(w);
    }).start(cancelled);
  const waiting = await after(w => w.step(w.uuid().slice(1), () => {}, { undo() {} }));
  assert.deepEqual([waiting.verdict, words(waiting)], ['done', ['send ill']]);
  const ended = await after(async () => {});
  assert.deepEqual([ended.verdict, words(ended)], ['done', []]);
});

test('mistakes in clean-up code stop the run, and its registration hides no stall', async () => {
  const mistakes: [RegExp, (w: WorkflowContext, old: Promise<void>) => unknown][] = [
    [/uses `w.onCancel`/, w => w.onCancel(() => {})],
    [/uses `w.continueAsNew`/, w => w.continueAsNew()],
    [/threw an exception/, () => assert.fail('bug')],
    [/awaits sleep, which the cancellation has withdrawn/, (_, old) => old],
  ];
  for (const [expected, handler] of mistakes) {
    const { verdict, reason } = await new ScriptedRun(async w => {
      w.onCancel(() => handler(w, old));
      const old = w.sleep(1);
      await old;
    }).start(cancelled);
    assert.equal(verdict, 'stopped');
    assert.match(reason, expected);
  }
  const stalled = await new ScriptedRun(w => new Promise(resolve => w.onCancel(resolve))).start();
  assert.match(stalled.reason, /awaits something that is not a step/);
});

test('an exception stops the run, and keeps the compensations before it', async () => {
  const result = await new ScriptedRun(async w => {
    w.onFailure('refund', () => {});
    throw new Error('bug'); // throws
  }).start();
  assert.deepEqual(
    [result.verdict, result.ended, result.matched, words(result)],
    ['stopped', true, undefined, ['on_failure refund']],
  );
  assert.match(result.reason, line('throws'));
});

test('a step after continueAsNew stops the run', async () => {
  const result = await new ScriptedRun(async w => {
    void w.continueAsNew({ round: 2 });
    w.send('queue', 'late');
  }).start();
  assert.deepEqual([result.verdict, result.entries], ['stopped', []]);
});

test('an await of something else stops the run, and names its line', async () => {
  const run = new ScriptedRun(
    async w => {
      await w.sleep(1); // innocent
      const io = new Promise(setImmediate);
      await io; // foreign
      await w.sleep(2);
    },
    { checkReplay: false },
  );
  await run.start();
  const { reason } = await run.end(1);
  assert.match(reason, line('foreign'));
  assert.doesNotMatch(reason, line('innocent'));
  assert.match(run.log[0]!, line('foreign'));
});

test('a step that starts between two events stops the run at the next one', async () => {
  const io = new Pending();
  const run = new ScriptedRun(async w => {
    void w.sleep(1);
    await io.promise;
    await w.sleep(2); // late
  });
  await run.start();
  io.resolve();
  const result = await run.end(1);
  assert.deepEqual([result.verdict, result.matched], ['stopped', 2]);
  assert.match(result.reason, line('late'));
});

test('a step inside a step stops the run', async () => {
  const run = new ScriptedRun(w =>
    w.step('outer', async () => {
      await w.sleep(1); // nested
    }),
  );
  await run.start();
  const result = await run.one({ do: 'step', step: 1, previous: run.previous });
  assert.deepEqual([result.verdict, result.started], ['stopped', true]);
  assert.match(result.reason, line('nested'));
});

test('other mistakes stop the run with their file', async () => {
  const mistakes: [RegExp, (w: WorkflowContext) => unknown][] = [
    [/cannot use a client/, () => new Client(new ScriptedNode()).find(remote('a'))],
    [/the result is not JSON/, () => new Map()],
    [/accepts at most/, w => w.send('queue', 'big', 'x'.repeat(limits.bodyMax))],
    [/accepts at most/, w => w.report('x'.repeat(limits.bodyMax))],
    [/`w.run` uses `w`/, w => w.run('outer', () => w.uuid())],
    [/no option 'retries'/, w => w.step('a', () => 1, { retries: 1 } as never)],
    [/does not accept the update 'later'/, w => w.onUpdate(update('later'), () => {}) ?? w.sleep(1)],
    [/invalid date/, w => w.sleepUntil('2030-03-31T09:00')],
    [/invalid date/, w => w.sleepUntil('2030-02-30T09:00Z')],
    [/invalid date/, w => w.sleepUntil(new Date('soon'))],
    [/invalid attribute name 'a b'/, w => w.setAttributes({ 'a b': '' })],
    [/the attribute 'name' has 202 bytes/, w => w.setAttributes({ name: 'ä'.repeat(101) })],
    [/no option 'limitKey'/, w => w.call('queue', 'job', {}, { limitKey: 'a' } as never)],
    [/does not accept the signal 'late'/, w => w.signal(signal('late'))],
  ];
  for (const [expected, code] of mistakes) {
    const { verdict, reason } = await new ScriptedRun(async w => await code(w)).start();
    assert.equal(verdict, 'stopped');
    assert.match(reason, expected);
    assert.match(reason, /replay\.test\.ts:\d+/);
  }
});

test('the replay check finds a clock, and a step that assigns to an outer variable', async () => {
  for (const checkReplay of [true, false]) {
    let clock = 0;
    const timed = await new ScriptedRun(async w => w.send('queue', 'time', clock++), { checkReplay }).start();
    const run = new ScriptedRun(
      async w => {
        let id = 0;
        await w.step('a', () => id++);
        return id;
      },
      { checkReplay },
    );
    await run.start();
    await run.one({ do: 'step', step: 1, previous: run.previous });
    for (const result of [timed, await run.end(1)])
      assert.match(result.reason ?? result.verdict, checkReplay ? /not deterministic/ : /^done$/);
  }
});

test('the cache evicts the least recently used runs, by count and by size', async () => {
  for (const cache of [{ runs: 2 }, { bytes: 25_000 }]) {
    const run = new ScriptedRun(w => w.sleep(1), { cache });
    for (const id of [1, 2, 3])
      await run.one({ actor: `flow/${id}`, history: [{ ...begun, body: 'x'.repeat(10_000) }] });
    const answers = [];
    for (const id of [1, 2, 3])
      answers.push((await run.one({ actor: `flow/${id}`, previous: `${id}`, event: woke })).t);
    assert.deepEqual([answers, run.worker.cache.usage], [['miss', 'result', 'result'], { runs: 0, bytes: 0 }]);
  }
});
