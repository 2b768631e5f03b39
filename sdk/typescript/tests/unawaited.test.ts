import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { reject, signal, update, type WorkflowContext, workflow } from 'posthorn';
import type { TestNode } from 'posthorn/testing';
import { Pending } from '#internal/pending.js';
import { RecordedRun } from './recorded-run.js';
import { lineOf, type Plain } from './scripted-node.js';
import { virtualNode } from './virtual-node.js';

type Code = (w: WorkflowContext) => Promise<unknown>;
/** The steps that end, in this order. A negative number fails its step. */
type Case = [code: Code, ...ends: number[]];

const used = signal<{ usage: { secret: number } }>('used');
const ask = update('ask');
const nothing = () => {};

async function play([code, ...ends]: Case): Promise<[RecordedRun, Plain]> {
  const run = new RecordedRun();
  let result = await run.deploy(workflow('flow', code));
  for (const step of ends) result = await run.end({}, { step: Math.abs(step), end: step < 0 ? 'failed' : 'done' });
  return [run, result];
}

async function charge(w: WorkflowContext): Promise<void> {
  await w.step('charge', nothing); // helper
}

async function fail(): Promise<never> {
  throw new RangeError('secret');
}

const mistakes: [mark: string, reason: RegExp, ...Case][] = [
  [
    'loop',
    /threw TypeError in an async function that no code awaits/,
    async w => {
      void (async () => {
        for (;;) w.report((await w.signal(used)).usage.secret); // loop
      })();
      await w.sleep(1);
    },
    1,
  ],
  [
    'callback',
    /threw TypeError/,
    async w => {
      void w.signal(used).then(m => m.usage.secret); // callback
      await w.sleep(1);
    },
    1,
  ],
  [
    'forgotten',
    /ends without reading the failure of function 'mail'/,
    async w => {
      w.step('mail', nothing); // forgotten
    },
    -1,
  ],
  [
    'caught',
    /has send 'note' after it has returned/,
    async w => {
      w.step('mail', nothing).catch(() => w.send('log/1', 'note', {})); // caught
    },
    -1,
  ],
  [
    'ended',
    /ends without reading the failure of call 'mail'/,
    async w => {
      w.activity('mail', 'call', {}); // ended
      await w.sleep(1);
      return w.continueAsNew();
    },
    -1,
    2,
  ],
  [
    'each',
    /ends before ask 'take' has ended/,
    async w => {
      await w.sleep(1);
      ['secret'].forEach(async id => void (await w.call(`stock/${id}`, 'take', {}))); // each
    },
    1,
  ],
  [
    'helper',
    /ends before function 'charge' has ended/,
    async w => {
      charge(w).catch(nothing);
    },
  ],
  [
    'helper',
    /ends without reading the failure of function 'charge'/,
    async w => {
      void charge(w);
      await w.sleep(1);
    },
    -1,
    2,
  ],
  [
    'slow',
    /ends before function 'refund' has ended/,
    async w => {
      const refund = async () => void (await w.step('refund', nothing)); // slow
      ['secret'].forEach(async () => void (await refund()));
      await w.step('mail', nothing);
    },
    2,
  ],
  [
    'after a promise',
    /ends before function 'refund' has ended/,
    async w => {
      await new Promise(resolve => void [w.sleep(9), w.sleep(1).then(resolve)]);
      ['secret'].forEach(async () => void (await w.step('refund', nothing))); // after a promise
    },
    2,
  ],
  [
    'after a race',
    /ends before function 'refund' has ended/,
    async w => {
      await Promise.race([(async () => void (await w.sleep(9)))(), w.sleep(1)]);
      ['secret'].forEach(async () => void (await w.step('refund', nothing))); // after a race
    },
    2,
  ],
  [
    'wrapped',
    /ends before function 'refund' has ended/,
    async w => {
      void new Promise(resolve => resolve(w.step('refund', nothing))); // wrapped
      await w.sleep(1);
    },
    2,
  ],
  [
    'busy',
    /ends before function 'enrich' has ended/,
    async w => {
      (async () => {
        for (;;) {
          await w.signal(used);
          try {
            await w.step('enrich', nothing); // busy
          } catch {}
        }
      })().catch(nothing);
      await w.sleep(1);
      return w.continueAsNew();
    },
    1,
    2,
  ],
  [
    'after',
    /ends without reading the failure of function 'mail'/,
    async w => {
      await w.step('a', nothing).catch(nothing);
      w.step('mail', nothing); // after
    },
    -1,
    -2,
  ],
  [
    'later',
    /ends before function 'refund' has ended/,
    async w => {
      await Promise.race([w.step('a', nothing), w.sleep(1)]);
      ['secret'].forEach(async () => void (await w.step('refund', nothing))); // later
      await Promise.all([w.sleep(1)]);
    },
    2,
    4,
  ],
  [
    'rejection',
    /ends without reading a rejection/,
    async w => {
      void w.sleep(1).then(() => Promise.reject(reject('secret'))); // rejection
      await w.sleep(2);
    },
    1,
    2,
  ],
];

for (const [mark, reason, ...one] of mistakes) {
  test(`code that ${reason.source} (${mark}) stops its run, but not in the past`, async () => {
    const kind = workflow('flow', one[0]);
    const [run, stopped] = await play(one);
    assert.equal(stopped.verdict, 'stopped');
    for (const text of [stopped.reason, (await run.deploy(kind)).reason, (await run.check(kind)).stopping[0]?.reason]) {
      assert.match(text, reason);
      assert.match(text, lineOf('unawaited.test.ts', mark));
    }
    if (run.history.length === 1) return;
    run.makePast();
    assert.notEqual((await run.deploy(kind)).verdict, 'stopped');
    assert.deepEqual([(await run.check(kind)).passed, run.warnings], [true, []]);
  });
}

const correct: Record<string, Case> = {
  'catches an exception': [
    async w => {
      try {
        await fail();
      } catch {
        await charge(w);
      }
    },
    1,
  ],
  'catches an exception that follows a step': [
    w =>
      (async () => {
        await w.sleep(1);
        await null;
        return fail();
      })()
        .finally(nothing)
        .catch(nothing),
    1,
  ],
  'settles all': [w => Promise.allSettled([fail(), charge(w), w.step('b', nothing)]).then(nothing), -1, -2],
  'iterates over promises': [
    async w => {
      try {
        for await (const _ of [charge(w).catch(fail)]);
      } catch {
        w.report('caught');
      }
    },
    -1,
  ],
  'iterates over a generator': [
    async w => {
      async function* pages() {
        yield await w.step('page', nothing);
        await fail();
      }
      try {
        for await (const _ of pages());
      } catch {
        w.report('caught');
      }
    },
    1,
  ],
  'reads a failure later': [
    async w => {
      const charged = charge(w);
      await w.sleep(1);
      await charged.catch(nothing);
    },
    -1,
    2,
  ],
  'leaves the losers of a race': [w => Promise.race([charge(w), w.step('b', nothing), w.sleep(1)]), 3],
  'races against a promise that is settled': [w => Promise.race([charge(w), w.step('b', nothing), Promise.resolve()])],
  'gives up on all at once': [w => Promise.all([charge(w), fail()]).catch(nothing)],
  'races the same wait again': [
    async w => {
      const first = w.signal(used);
      for (const _ of [1, 2]) await Promise.race([first, w.sleep(1)]);
    },
    2,
    3,
  ],
  'races two waits for one signal': [w => Promise.race([w.signal(used), w.signal(used), w.sleep(1)]), 3],
  'waits again after a signal has won its race': [
    async w => {
      for (const _ of [1, 2]) await Promise.race([w.signal(used), w.sleep(1)]);
    },
    1,
    3,
  ],
  'waits for one signal in two functions': [
    async w => {
      const later = w.sleep(1).then(() => w.signal(used));
      await Promise.all([w.signal(used), later]);
    },
    1,
    2,
    3,
  ],
  'leaves the losers of any': [w => w.any([w.step('a', nothing), w.sleep(1)]).then(nothing), 2],
  'leaves a sleep, a signal, and a busy handler': [
    async w => {
      w.onUpdate(ask, () => charge(w));
      void w.signal(used);
      void w.sleep(2);
      await w.sleep(1);
    },
    1,
    4,
  ],
  'waits for a promise of its own': [
    async w => {
      const done = new Pending();
      void charge(w).then(done.resolve, done.reject);
      await done.promise.catch(nothing);
    },
    -1,
  ],
  'keeps deadlines that it does not need': [
    async w => {
      const deadline = w.sleep(1);
      const others = [
        // These are no statements;
        w.sleep(2),
        w.signal(used),
      ];
      if (!w.id) await w.any([deadline, ...others]);
    },
  ],
  'leaves a loser that is nested, and goes on': [
    async w => {
      await Promise.race([
        (async () => void (await charge(w)))().finally(nothing),
        (async () => charge(w))(),
        w.sleep(1),
      ]);
      await w.sleep(2);
    },
    3,
    4,
  ],
  'races with `forEach`': [
    w => new Promise(resolve => ['a', 'b'].forEach(async name => resolve(await w.step(name, nothing)))),
    1,
  ],
  'leaves the loser of a race of its own': [
    async w => {
      await new Promise((resolve, fail) => {
        charge(w).then(resolve, fail);
        void (async () => resolve(await charge(w)))();
        w.sleep(1).then(resolve);
      });
      await w.sleep(2);
    },
    3,
    4,
  ],
  'leaves the rest of a rejected all, and goes on': [
    async w => {
      await Promise.all([charge(w), w.step('b', nothing), fail()]).catch(nothing);
      await w.sleep(1);
    },
    3,
  ],
  'leaves a loop that only waits': [
    async w => {
      void (async () => {
        for (;;) await w.any([w.signal(used), w.sleep(1)]);
      })();
      await w.step('a', nothing);
    },
    3,
  ],
  'awaits its steps in turn, and catches the first failure': [
    async w => {
      const all = [w.step('a', nothing), w.step('b', nothing), charge(w), charge(w)];
      try {
        for (const one of all) await one;
      } catch {}
    },
    -4,
    -1,
    -2,
  ],
  'does not await a step that succeeds': [async w => void w.step('a', nothing), 1],
  'only catches the failure of a step': [async w => void w.step('a', nothing).catch(nothing), -1],
  'leaves a loser that has started its second step': [
    async w => {
      await Promise.race([charge(w).then(() => charge(w)), w.sleep(1)]);
      await w.sleep(2);
    },
    2,
    1,
    3,
  ],
  'leaves a branch of a failed all that has started its second step': [
    async w => {
      await Promise.all([charge(w).then(() => charge(w)), charge(w)]).catch(nothing);
      await w.sleep(1);
    },
    -2,
    1,
    3,
  ],
  'starts a timer that it does not await': [
    async w => {
      const done = new Pending();
      w.onUpdate(ask, () => done.resolve());
      void (async () => void (await delay(1)))();
      await done.promise;
    },
    1,
  ],
  'is cancelled with an open step': [
    async w => {
      w.onCancel(nothing);
      const charged = w.step('charge', nothing);
      await w.sleep(1);
      await charged;
    },
    1,
  ],
};

for (const [name, one] of Object.entries(correct)) {
  test(`code that ${name} is not refused`, async () => {
    const [run, { verdict, reason }] = await play(one);
    assert.deepEqual([verdict, reason, run.worker.log], ['done', undefined, []]);
  });
}

for (const verdict of ['done', 'continued']) {
  test(`a run is ${verdict} only after its unawaited step, and takes no signal until then`, async () => {
    const code: Code = async w => {
      w.onSignal(used, nothing);
      void w.step('mail', () => 'sent');
      void w.sleep(1).then(() => w.report('resumed'));
      return verdict === 'done' ? 7 : w.continueAsNew(7);
    };
    const [run, first] = await play([code]);
    assert.deepEqual([first.verdict, first.entries.at(-1)], ['waiting', { e: 'ended', step: 1, end: 'withdrawn' }]);
    assert.equal((await run.attempt(2)).body, 'sent');
    const woken = await run.end(undefined, { step: 3 });
    assert.deepEqual([woken.verdict, woken.progress], ['waiting', undefined]);
    const again = await run.deploy(workflow('flow', code));
    assert.deepEqual([again.verdict, again.entries], ['waiting', []]);
    const last = await run.end('sent', { step: 2 });
    assert.deepEqual([last.verdict, last.body], [verdict, 7]);
  });
}

test('a run that waits for an unawaited step keeps its signals, and can be cancelled', async t => {
  const undone: string[] = [];
  const kind = workflow('flow', { signals: [used] }, async (w, isNew: boolean) => {
    if (isNew) return (await w.signal(used)).usage.secret;
    w.onCancel(() => undone.push('clean-up'));
    w.onSignal(used, nothing);
    void w.step('mail', ({ signal }) => node.sleep('1m', signal), { undo: () => void undone.push(w.id) });
    return w.continueAsNew(true);
  });
  const node: TestNode = await virtualNode(t, [kind]);
  const [run, cancelled] = [await node.start(kind, '1', false), await node.start(kind, '2', false)];
  await run.signal(used, { usage: { secret: 5 } });
  await cancelled.cancel();
  assert.equal(await run.result({ timeout: '5m' }), 5);
  await assert.rejects(cancelled.result(), /cancelled/);
  assert.deepEqual([undone, await node.problems()], [['2'], []]);
});

test('a run that fails need not await its other steps', async () => {
  const code: Code = async w => {
    for (const step of [w.step('a', nothing), w.step('b', nothing)]) await step;
  };
  assert.equal((await play([code, -1]))[1].verdict, 'failed');
});

test('a `Promise.any` whose steps have all failed fails the run, unless one has a bug', async () => {
  const [, failed] = await play([w => Promise.any([charge(w), w.step('b', nothing)]), -2, -1]);
  assert.deepEqual([failed.verdict, failed.reason], ['failed', "function 'charge' has failed"]);
  assert.equal((await play([w => Promise.any([charge(w), fail()]), -1]))[1].verdict, 'stopped');
});

test('code that resumes from something unknown while a wait is open is listed, and stops', async () => {
  const gate = new Pending();
  const code: Code = async w => {
    w.onUpdate(ask, nothing);
    await gate.promise;
  };
  const [run] = await play([code]);
  gate.resolve();
  await new Promise(setImmediate);
  assert.match(run.warnings.join(), /a run cannot go on/);
  assert.equal((await run.end({})).verdict, 'stopped');
});

test('a run waits for a step that its clean-up code does not await', async () => {
  const kind = workflow('flow', async w => {
    w.onCancel(() => {
      w.step('notify', nothing); // clean-up
    });
    await w.sleep(1);
  });
  const run = new RecordedRun();
  await run.deploy(kind);
  run.history.push({ e: 'ended', step: 1, at: 1000, end: 'done', reason: 'no', unfinished: true });
  assert.equal((await run.deploy(kind)).verdict, 'waiting');
  const { verdict, reason } = await run.end(undefined, { end: 'failed' });
  assert.equal(verdict, 'stopped');
  assert.match(reason, lineOf('unawaited.test.ts', 'clean-up'));
});
