import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reject, signal, update, type WorkflowContext, workflow } from 'posthorn';
import { Pending } from '#internal/pending.js';
import { RecordedRun } from './recorded-run.js';
import { lineOf, type Plain } from './scripted-node.js';

type Code = (w: WorkflowContext) => Promise<unknown>;
/** The steps that end, in this order. A negative number fails its step. */
type Case = [code: Code, ...ends: number[]];

const used = signal<{ usage: { secret: number } }>('used');
const ask = update('ask');
const nothing = () => {};

async function play([code, ...ends]: Case, strict: boolean): Promise<[RecordedRun, Plain]> {
  const run = new RecordedRun();
  let result = await run.deploy(workflow('flow', code), { strict });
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
    /ends without awaiting function 'mail'/,
    async w => {
      w.step('mail', nothing); // forgotten
    },
  ],
  [
    'ended',
    /ends without awaiting call 'mail'/,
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
    /ends before ask 'take' can run/,
    async w => {
      await w.sleep(1);
      ['secret'].forEach(async id => void (await w.call(`stock/${id}`, 'take', {}))); // each
    },
    1,
  ],
  [
    'helper',
    /ends before function 'charge' can run/,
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
  test(`code that ${reason.source} (${mark}) stops a strict run, and warns in any other`, async () => {
    const kind = workflow('flow', one[0]);
    const [strict, stopped] = await play(one, true);
    assert.equal(stopped.verdict, 'stopped');
    const [lenient, result] = await play(one, false);
    assert.notEqual(result.verdict, 'stopped');
    assert.equal(lenient.warnings.length, 1);
    const [warning] = lenient.warnings;
    assert.doesNotMatch(warning!, /secret/);
    const again = await strict.deploy(kind);
    const [failed, passed] = [await lenient.check(kind, true), await lenient.check(kind, false)];
    lenient.makeOld();
    assert.equal((await lenient.deploy(kind)).verdict, result.verdict);
    const texts = [stopped.reason, again.reason, failed.stopping[0]?.reason, passed.warnings[0]?.reason];
    for (const text of [...texts, warning, lenient.warnings[0]]) {
      assert.match(text, reason);
      assert.match(text, lineOf('unawaited.test.ts', mark));
    }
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
    const [run, { verdict, reason }] = await play(one, true);
    assert.deepEqual([verdict, reason, run.worker.log], ['done', undefined, []]);
  });
}

test('a run that fails need not await its other steps', async () => {
  const code: Code = async w => {
    for (const step of [w.step('a', nothing), w.step('b', nothing)]) await step;
  };
  assert.equal((await play([code, -1], true))[1].verdict, 'failed');
});
