import assert from 'node:assert/strict';
import { test } from 'node:test';
import { signal, type WorkflowContext, workflow } from 'posthorn';
import { RecordedRun } from './recorded-run.js';
import { lineOf, type Plain } from './scripted-node.js';
import { virtualNode } from './virtual-node.js';

type Code = (w: WorkflowContext) => Promise<unknown>;

const [left, right] = [signal<number>('left'), signal<number>('right')];
const nothing = () => {};

async function play(code: Code): Promise<[RecordedRun, Plain]> {
  const run = new RecordedRun();
  await run.deploy(workflow('flow', code));
  return [run, await run.end({}, { step: 1 })];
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
  test(`code that ${reason.source} (${mark}) stops its run, but not in the past`, async () => {
    const [run, stopped] = await play(code);
    assert.match(stopped.reason, reason);
    assert.match(stopped.reason, lineOf('continuations.test.ts', mark));
    run.makePast();
    assert.equal((await run.deploy(workflow('flow', code))).verdict, 'continued');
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
  const [run, { verdict }] = await play(code);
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
