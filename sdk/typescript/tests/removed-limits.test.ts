import assert from 'node:assert/strict';
import { test } from 'node:test';
import { signal, workflow } from 'posthorn';
import { RecordedRun } from './recorded-run.js';

const approve = signal<{ by: string }>('approve');
const limited = workflow('flow', async w => {
  w.report(await w.signal(approve, { within: 100 }).then(approval => approval?.by ?? 'nobody'));
  await w.sleep(1);
});
const unlimited = workflow('flow', async w => {
  w.report((await w.signal(approve))?.by ?? 'nobody');
  await w.sleep(1);
});

test('a wait whose limit was removed goes on after the recorded timeout', async () => {
  const run = new RecordedRun();
  await run.deploy(limited);
  await run.deploy(unlimited);
  const { entries } = await run.end(undefined, { end: 'timed_out' });
  assert.deepEqual(entries, [{ e: 'started', step: 2, kind: 'signal', name: 'approve' }]);
  assert.equal((await run.deploy(unlimited)).verdict, 'waiting');
  assert.equal((await run.end({ by: 'ann' })).progress, 'ann');
});

test('a run that has gone on from a timeout stops without the limit', async () => {
  const run = new RecordedRun();
  await run.deploy(limited);
  await run.end(undefined, { end: 'timed_out' });
  const reason = /gone on after a timeout of signal 'approve'/;
  assert.match((await run.check(unlimited)).stopping[0]!.reason, reason);
  assert.match((await run.deploy(unlimited)).reason, reason);
});
