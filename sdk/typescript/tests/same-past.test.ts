// Property tests of generated workflows on the test node. PAST_SEED and PAST_COUNT choose other cases.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import fc from 'fast-check';
import { checkRuns, type Kind } from 'posthorn';
import { type TestNode, testNode } from 'posthorn/testing';
import { Execution } from '#internal/workflows/execution.js';
import type { Entry } from '#internal/workflows/history.js';
import { EntryReader } from '#internal/workflows/notes.js';
import { billOf, type Change, changes, done, used } from './generated/releases.js';
import { clock, messageOf, type Scenario, scenarios, signals, tick, timedKinds } from './generated/timelines.js';

const parameters = { seed: Number(process.env.PAST_SEED ?? 1), numRuns: Number(process.env.PAST_COUNT ?? 15) };
let lastId = 0;

async function nodeWith(t: TestContext, kinds: Kind[]): Promise<TestNode> {
  // The replay check would replace the cached executions, which are to be compared with replays.
  const node = await testNode(kinds, { checkReplay: false, log() {} });
  t.after(() => node.close());
  clock.sleep = time => node.sleep(time);
  return node;
}

/** Sends the scenario's signals at their times, and returns what the code has seen. */
async function play(node: TestNode, { program, ticks, outage }: Scenario, hasFaults: boolean): Promise<string[]> {
  const run = await node.start(hasFaults ? timedKinds.evicted : timedKinds.kept, String(++lastId), program);
  const begunAt = node.now;
  for (const [index, { sends, fault }] of ticks.entries()) {
    const isDown = hasFaults && outage !== undefined && index >= outage.from && index <= outage.to;
    if (isDown && index === outage.from) await node.killWorker({ downFor: (outage.to - index + 1) * tick });
    await node.advance(begunAt + (index + 0.5) * tick - node.now);
    for (const [number, name] of sends.entries()) await run.signal(signals[name], messageOf(index * 10 + number));
    if (hasFaults && fault && !(isDown && fault === 'killWorker')) await node[fault]();
  }
  return run.result({ timeout: '9m' });
}

async function checkFaults(t: TestContext, hasOutage: boolean, more: fc.Parameters<unknown> = {}): Promise<void> {
  const node = await nodeWith(t, Object.values(timedKinds));
  const property = fc.asyncProperty(scenarios(hasOutage), async scenario => {
    assert.deepEqual(await play(node, scenario, true), await play(node, scenario, false), 'the results differ');
  });
  await fc.assert(property, { ...parameters, includeErrorInReport: true, ...more } as never);
}

/** Returns whether the run has stopped. */
async function playChange(node: TestNode, { before, after, messages }: Change): Promise<boolean> {
  const [first, second] = [billOf(before), billOf(after)];
  // Another release may change what past steps were given.
  const release = String(++lastId);
  await node.deploy([first], { release });
  const run = await node.start(first, String(++lastId), {});
  for (const message of messages) await run.signal(used, message);
  const past = (await run.progress()) ?? [];
  const report = await checkRuns([second], { text: await run.export() });
  const passed = report.passed && !report.warnings.some(({ reason }) => reason.includes('other data'));
  await node.deploy([second], before.factor === after.factor ? {} : { release });
  await run.signal(done);
  const { state, problem } = await run.describe();
  assert.equal(state === 'completed', passed, `the check is wrong: ${problem}`);
  if (!passed) {
    assert.notDeepEqual(after, before, `unchanged code has stopped: ${problem}`);
    await run.terminate();
    return true;
  }
  const replayed = await run.result();
  const withoutNewFields = replayed.map(({ got, charged }, index) => ({
    // A new field may have a default, but no value that the sender gave.
    got: Object.fromEntries(
      Object.entries(got).filter(([name, value]) => name in (past[index]?.got ?? {}) || Math.abs(value) >= 1000),
    ),
    charged,
  }));
  assert.deepEqual(withoutNewFields, past, 'the past has changed');
  return false;
}

async function checkChanges(t: TestContext, more: fc.Parameters<unknown> = {}): Promise<Set<boolean>> {
  const node = await nodeWith(t, [billOf({ fields: {}, factor: 1 })]);
  await node.declareQueue('charges');
  const outcomes = new Set<boolean>();
  const property = fc.asyncProperty(changes, async change => void outcomes.add(await playChange(node, change)));
  await fc.assert(property, { ...parameters, includeErrorInReport: true, ...more } as never);
  return outcomes;
}

test('a run has the same result with evictions and restarts', t => checkFaults(t, false));

test('a run has the same result with an absent worker, if its deadlines were set before', t => checkFaults(t, true));

test('after a change of a schema or of past steps, a run has the same past or stops', async t => {
  assert.equal((await checkChanges(t, { numRuns: 2 * parameters.numRuns })).size, 2);
});

const untilFound = { numRuns: 300, endOnFailure: true };

test('the property finds a planted defect: events are not ordered by their dates', async t => {
  const { deliver } = Execution.prototype;
  t.mock.method(Execution.prototype, 'deliver', function (this: Execution, event: Entry) {
    return deliver.call(this, { ...event, since: undefined });
  });
  await assert.rejects(checkFaults(t, true, untilFound), /the results differ/);
});

test('the property finds a planted defect: a replay ignores the notes', async t => {
  const { read } = EntryReader.prototype;
  t.mock.method(EntryReader.prototype, 'read', function (this: EntryReader) {
    Reflect.get(this, 'entry').note = undefined;
    return read.call(this);
  });
  await assert.rejects(checkChanges(t, untilFound), /the past has changed|unchanged code has stopped/);
});

test('the property finds a planted defect: a replay ignores the digests', async t => {
  t.mock.method(Execution.prototype as unknown as { checkRecorded(): void }, 'checkRecorded', () => {});
  await assert.rejects(checkChanges(t, untilFound), /the past has changed/);
});
