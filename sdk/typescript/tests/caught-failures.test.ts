import assert from 'node:assert/strict';
import { test } from 'node:test';
import { actor, type WorkflowContext, workflow } from 'posthorn';
import type { TestNode } from 'posthorn/testing';
import { RecordedRun } from './recorded-run.js';
import { virtualNode } from './virtual-node.js';

const stock = actor('stock', { on: { take() {}, add() {} } });
const nothing = () => {};
const start = (code: (w: WorkflowContext) => Promise<unknown>) => new RecordedRun().deploy(workflow('flow', code));

test('`reconciles` is on the start of a step, and not on that of its undo', async () => {
  const { entries } = await start(w =>
    Promise.all([
      w.step('charge', nothing, { undo: nothing, reconciles: true }),
      w.call(stock, 'a').take(undefined, { undo: one => one.add(), reconciles: true }),
      w.step('mail', nothing, { undo: nothing, reconciles: false }),
    ]),
  );
  assert.deepEqual(
    entries.map(({ reconciles = false }) => reconciles),
    [true, false, true, false, false, false],
  );
});

test('`reconciles` needs an undo and a truth value', async () => {
  assert.match((await start(w => w.step('a', nothing, { reconciles: true }))).reason, /without an 'undo'/);
  const options = { undo: nothing, reconciles: 'no' as never };
  assert.match((await start(w => w.step('a', nothing, options))).reason, /use true or false/);
});

for (const reconciles of [false, true]) {
  test(`a step that has timed out is ${reconciles ? 'left to code that reconciles' : 'undone before the code goes on'}`, async t => {
    const effects: string[] = [];
    const charge = async () => {
      effects.push('first');
      await node.sleep('20s');
    };
    const kind = workflow('flow', async w => {
      try {
        await w.step('first', charge, { within: '10s', undo: () => void effects.push('refund'), reconciles });
      } catch {
        await w.step('second', () => void effects.push('second'));
      }
    });
    const node: TestNode = await virtualNode(t, [kind]);
    const run = await node.start(kind, '1');
    await node.advance('1h');
    await run.result();
    assert.deepEqual(effects, reconciles ? ['first', 'second'] : ['first', 'refund', 'second']);
  });
}
