import assert from 'node:assert/strict';
import { test } from 'node:test';
import { signal, type WorkflowContext, workflow } from 'posthorn';
import { RecordedRun } from './recorded-run.js';
import { lineOf, type Plain } from './scripted-node.js';
import { virtualNode } from './virtual-node.js';

type Code = (w: WorkflowContext) => Promise<unknown>;

const [left, right] = [signal<number>('left'), signal<number>('right')];
const nothing = () => {};

async function play(code: Code, strict: boolean): Promise<[RecordedRun, Plain]> {
  const run = new RecordedRun();
  await run.deploy(workflow('flow', code), { strict });
  return [run, await run.end({}, { step: 1 })];
}

async function release(w: WorkflowContext): Promise<void> {
  await w.step('release', nothing); // helper
}

async function withLock(w: WorkflowContext, code: () => Promise<unknown>): Promise<unknown> {
  try {
    return await code();
  } catch (error) {
    await w.step('complain', nothing);
    throw error;
  } finally {
    await release(w);
  }
}

const mistakes: [mark: string, reason: RegExp, Code][] = [
  [
    'returned',
    /has function 'release' after `w.continueAsNew`/,
    async w => {
      try {
        await w.sleep(1);
        return w.continueAsNew();
      } finally {
        await w.step('release', nothing); // returned
      }
    },
  ],
  [
    'awaited',
    /has send 'release' after `w.continueAsNew`/,
    async w => {
      try {
        await w.sleep(1);
        await w.continueAsNew();
      } finally {
        w.send('lock/1', 'release', {}); // awaited
      }
    },
  ],
  [
    'helper',
    /has function 'release' after `w.continueAsNew`/,
    w =>
      withLock(w, async () => {
        await w.sleep(1);
        return w.continueAsNew();
      }),
  ],
  [
    'thrown',
    /throws an exception after `w.continueAsNew`/,
    async w => {
      await w.sleep(1);
      void w.continueAsNew();
      throw new RangeError('secret'); // thrown
    },
  ],
];

for (const [mark, reason, code] of mistakes) {
  test(`code that ${reason.source} (${mark}) stops a strict run, and warns in any other`, async () => {
    const [, stopped] = await play(code, true);
    const [lenient, result] = await play(code, false);
    assert.deepEqual([stopped.verdict, result.verdict, lenient.warnings.length], ['stopped', 'continued', 1]);
    assert.doesNotMatch(lenient.warnings[0]!, /secret/);
    for (const text of [stopped.reason, lenient.warnings[0]]) {
      assert.match(text, reason);
      assert.match(text, lineOf('continuations.test.ts', mark));
    }
  });
}

test('a loop may await `w.continueAsNew`, with a `finally` block that has no step', async () => {
  const code: Code = async w => {
    for (;;) {
      try {
        await w.step('poll', nothing);
        await w.continueAsNew();
      } catch {
        await w.step('complain', nothing);
      } finally {
        w.log('polled');
      }
    }
  };
  const [run, { verdict }] = await play(code, true);
  assert.deepEqual([verdict, run.worker.log], ['continued', []]);
});

const losing = (readsLoser: boolean) => async (w: WorkflowContext, isNew?: unknown) => {
  if (isNew === true) return [await w.signal(right), (await w.signal(right, { within: 1 })) ?? null];
  const steps = [w.signal(left), w.signal(right)];
  await w.sleep('1m');
  await w.any(steps);
  if (readsLoser) await steps[1];
  return w.continueAsNew(true);
};

for (const readsLoser of [false, true]) {
  test(`the signal of a loser ${readsLoser ? 'is gone once it is read' : 'goes to the new history'}`, async t => {
    const kind = workflow('flow', losing(readsLoser));
    const run = await (await virtualNode(t, [kind])).start(kind, '1', false);
    await run.signal(left, 0);
    for (const number of [1, 2]) await run.signal(right, number);
    assert.deepEqual(await run.result({ timeout: '5m' }), readsLoser ? [2, null] : [1, 2]);
  });
}
