import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Hook, type WorkflowContext, workflow } from 'posthorn';
import { RecordedRun } from './recorded-run.js';

const NativeDate = Date;
const timeOf = (date: Date) => date.getTime();
const isReal = (time: number) => time > 1e12;

test('`Date` gives the time of the run, also in a replay and in a predicate', async () => {
  const read = () => [Date.now(), timeOf(new Date()), Date.parse(Date())];
  const flow = workflow('flow', async w => {
    const before = read();
    await w.sleep(1);
    return [before, read(), await w.condition(() => Date.now() === w.now())];
  });
  const run = new RecordedRun();
  await run.deploy(flow);
  const results = [await run.end(undefined, { at: 5000, since: 5000 }), await run.deploy(flow)];
  for (const { body } of results) assert.deepEqual(body, [Array(3).fill(1000), Array(3).fill(5000), true]);
  assert.deepEqual([Date, Date.prototype.constructor], [NativeDate, NativeDate]);
});

test('dates of a workflow are ordinary dates, and its class is real elsewhere', async () => {
  const outer = new Date(3);
  let kept = Date;
  const { body } = await new RecordedRun().deploy(
    workflow('flow', async () => {
      class Day extends Date {}
      kept = Date;
      const checks = [outer instanceof Date, new Date() instanceof NativeDate, outer.constructor === Date];
      const given = [new Date(3), new Date(Date.UTC(1970, 0, 1, 0, 0, 0, 3)), new Day(3)].map(Number);
      return [...checks, new Day() instanceof Day, +new Day(), Date.name, given, Number.isNaN(+new Date(undefined!))];
    }),
  );
  assert.deepEqual(body, [true, true, true, true, 1000, 'Date', [3, 3, 3], true]);
  assert.ok(isReal(kept.now()) && isReal(+new kept()));
});

test('steps, `w.run`, the log and hooks get the real time', async () => {
  const times: number[] = [];
  const note = () => times.push(Date.now());
  const hook: Hook = async (_, next) => {
    note();
    await next();
    note();
  };
  const code = async (w: WorkflowContext) => {
    w.log('begun');
    w.run('time', note);
    await w.step('time', note);
    return Date.now();
  };
  const run = new RecordedRun();
  await run.deploy(workflow('flow', code), { hooks: [hook], log: note, checkReplay: false });
  await run.attempt(2);
  assert.deepEqual([(await run.end()).body, times.map(isReal)], [1000, Array(7).fill(true)]);
});

test('fake timers stay in force outside of the workflow', async t => {
  t.mock.timers.enable({ apis: ['Date'], now: 77 });
  const fake = Date;
  const flow = workflow('flow', async w => [Date.now(), timeOf(new Date()), w.run('time', () => Date.now())]);
  assert.deepEqual((await new RecordedRun().deploy(flow)).body, [1000, 1000, 77]);
  assert.deepEqual([Date, Date.now()], [fake, 77]);
});
