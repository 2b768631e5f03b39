import assert from 'node:assert/strict';
import { test } from 'node:test';
import { signal, workflow } from 'posthorn';
import { RecordedRun } from './recorded-run.js';
import type { Plain } from './scripted-node.js';

const go = signal('go');
const nothing = () => {};
const kindsOf = ({ entries }: Plain) => entries.map((entry: Plain) => entry.kind);

/** Nothing is recorded after the place of the guard, unless `oldBranch` does so. */
function flow(isGuarded: boolean, oldBranch?: () => unknown) {
  return workflow('flow', async w => {
    const early = w.signal(go);
    await w.sleep(1);
    if (isGuarded && w.version('mail', 1) >= 1) await w.step('mail', nothing);
    else if (oldBranch) await w.step('old', oldBranch);
    await early;
    return w.version('later', 1);
  });
}

async function oldRun(): Promise<RecordedRun> {
  const run = new RecordedRun();
  await run.deploy(flow(false));
  await run.end();
  return run;
}

test('a run that waits after the place of a new guard has passed it', async () => {
  const run = await oldRun();
  const report = await run.check(flow(true));
  assert.deepEqual(
    report.versions.map(({ version }) => version),
    [0],
  );
  assert.deepEqual(kindsOf(await run.deploy(flow(true))), []);
  const { verdict, body } = await run.end({}, { step: 1 });
  assert.deepEqual([verdict, body], ['done', 1]);
  assert.equal((await run.deploy(flow(true))).verdict, 'done');
});

test('a run has not passed a guard if the node says that its code has not finished', async () => {
  const run = await oldRun();
  run.history.at(-1)!.unfinished = true;
  assert.deepEqual(kindsOf(await run.deploy(flow(true))), ['version', 'function']);
});

test('a run has not passed a guard if its history lacks the steps of the old branch', async () => {
  const run = await oldRun();
  const { entries } = await run.deploy(flow(true, nothing));
  assert.deepEqual(
    entries.map((entry: Plain) => entry.name),
    ['mail', 'mail'],
  );
});
