import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reject, signal, update, type WorkflowContext, workflow } from 'posthorn';
import { RecordedRun } from './recorded-run.js';
import type { Plain } from './scripted-node.js';
import { virtualNode } from './virtual-node.js';

type Code = (w: WorkflowContext) => Promise<unknown>;

const [add, roll] = [update<number, number>('add'), update<number, number>('roll')];
const [close, ready] = [signal<number>('close'), signal<number>('ready')];
const nothing = () => {};

/** Ends these steps in order, and returns the last result. */
async function play(code: Code, ends: number[], run = new RecordedRun({}, 1)): Promise<Plain> {
  let result = await run.deploy(workflow('flow', code));
  for (const step of ends) result = await run.end(1, { step });
  return result;
}

const withdrawn = ({ entries }: Plain) => entries.flatMap((one: Plain) => (one.end === 'withdrawn' ? [one.step] : []));

/** Step 1 takes the update, step 2 ends the code, and step 3 is the handler's. */
const seating =
  (end: (w: WorkflowContext, state: object) => unknown): Code =>
  async w => {
    const state = { seats: 0 };
    w.onUpdate(add, async count => {
      await w.step('charge', nothing);
      state.seats += count;
      return state.seats;
    });
    await w.signal(close);
    return end(w, state);
  };

const ends = { done: seating((_, state) => state), continued: seating((w, state) => w.continueAsNew(state)) };

for (const [verdict, code] of Object.entries(ends)) {
  test(`a run is ${verdict} only after its handler has answered, with what that has changed`, async () => {
    const run = new RecordedRun({}, 1);
    assert.equal((await play(code, [1, 2], run)).verdict, 'waiting');
    const again = await run.deploy(workflow('flow', code));
    assert.deepEqual([again.verdict, again.entries], ['waiting', []]);
    const last = await run.end(undefined, { step: 3 });
    assert.deepEqual([last.verdict, last.body], [verdict, { seats: 1 }]);
    assert.deepEqual(
      last.entries.map(({ kind, body }: Plain) => [kind, body]),
      [['answer', 1]],
    );
  });

  test(`a run is ${verdict} at once if its update began under the rules of version 0.5`, async () => {
    const run = new RecordedRun();
    await play(code, [], run);
    run.rules = 1;
    await run.end(1, { step: 1 });
    assert.equal((await run.end(1, { step: 2 })).verdict, verdict);
  });
}

test('a run that fails does not wait for its handler', async () => {
  const code = seating(() => Promise.reject(reject('no')));
  assert.equal((await play(code, [1, 2])).verdict, 'failed');
});

/** Step 1 takes the update, 2 and 3 belong to idle handlers, and step 4 ends the code. */
const waitsForSignal =
  (end: Code): Code =>
  async w => {
    let isReady = false;
    w.onUpdate(add, async () => Number(await w.condition(() => isReady)));
    w.onUpdate(roll, () => 0);
    w.onSignal(ready, () => (isReady = true));
    await w.signal(close);
    return end(w);
  };

test('a run that has returned takes no new update, but the signals that its handler needs', async () => {
  const run = new RecordedRun({}, 1);
  const code = waitsForSignal(async () => 'closed');
  assert.deepEqual(withdrawn(await play(code, [1, 5, 4], run)), [2]);
  assert.equal((await run.end(1, { step: 3 })).body, 'closed');
});

test('a run that continues leaves its signals to the next history, and stops if its handler needs them', async () => {
  const code = waitsForSignal(w => w.continueAsNew());
  const result = await play(code, [1, 5, 4]);
  assert.deepEqual([result.verdict, withdrawn(result)], ['stopped', [2, 3]]);
  assert.match(result.reason, /the handler of the update 'add' waits for something that no step can bring/);
});

test('a handler that continues as new waits for the other handlers, but not for itself', async () => {
  const rollOver = async (w: WorkflowContext) => {
    await w.sleep(1);
    return await w.continueAsNew();
  };
  const code: Code = async w => {
    w.onUpdate(roll, () => rollOver(w));
    w.onUpdate(add, async () => (await w.signal(ready)) + 1);
    await w.signal(close);
  };
  assert.equal((await play(code, [1, 4])).verdict, 'continued');
  const run = new RecordedRun({}, 1);
  const held = await play(code, [1, 2, 4], run);
  assert.deepEqual([held.verdict, withdrawn(held)], ['waiting', [3]]);
  assert.equal((await run.end(1, { step: 5 })).verdict, 'continued');
});

test('a run that waits for its handler can be cancelled, and then cleans up and compensates', async t => {
  const effects: string[] = [];
  const kind = workflow('flow', async w => {
    w.onCancel(() => w.step('clean up', () => void effects.push('clean-up')));
    w.onUpdate(add, async count => {
      await w.step('charge', () => void effects.push('charge'), { undo: () => void effects.push('refund') });
      await w.sleep('1h');
      return count;
    });
    await w.signal(close);
  });
  const node = await virtualNode(t, [kind]);
  const run = await node.start(kind, '1');
  const refused = assert.rejects(run.update(add, 1));
  await node.advance('1s');
  await run.signal(close, 0);
  await node.advance('1s');
  await run.cancel();
  await refused;
  await assert.rejects(run.result(), /cancelled/);
  assert.deepEqual(effects, ['charge', 'clean-up', 'refund']);
});
