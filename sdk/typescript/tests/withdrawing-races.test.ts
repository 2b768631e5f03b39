import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reject, signal, update, type WorkflowContext, workflow } from 'posthorn';
import { Pending } from '#internal/pending.js';
import { RecordedRun } from './recorded-run.js';
import type { Plain } from './scripted-node.js';
import { problemsOf, virtualNode } from './virtual-node.js';

type Code = (w: WorkflowContext) => Promise<unknown>;

const [vote, other] = [signal<number>('vote'), signal<number>('other')];
const ask = update<number, number>('ask');
const nothing = () => {};
const inWords = ({ entries }: Plain) => entries.map((one: Plain) => `${one.end ?? one.kind} ${one.step}`).join(', ');

async function play(code: Code, ends: number[], run = new RecordedRun({}, 1)): Promise<Plain> {
  let result = await run.deploy(workflow('flow', code));
  for (const step of ends) result = await run.end(step, { step });
  return result;
}

/** Each case has the steps that end, and the entries that follow the last of them. */
const cases: Record<string, [Code, number[], string]> = {
  'withdraws its signals and updates in the order of their starts, and nothing else': [
    w => Promise.race([w.sleep(1), w.signal(vote), w.update(ask), w.sleep(2), w.step('a', nothing)].reverse()),
    [1],
    'withdrawn 2, withdrawn 3',
  ],
  'withdraws them before its code goes on': [
    w => Promise.any([w.sleep(1), w.signal(vote)]).then(() => w.signal(vote)),
    [1],
    'withdrawn 2, signal 3',
  ],
  'withdraws them if it is rejected': [
    w => Promise.race([w.sleep(1).then(() => Promise.reject(reject('no'))), w.signal(vote)]).catch(nothing),
    [1],
    'withdrawn 2',
  ],
  'keeps them while `Promise.any` has only a failure': [
    w => Promise.any([w.sleep(1).then(() => Promise.reject(reject('no'))), w.signal(vote)]),
    [1],
    '',
  ],
  'withdraws them if a plain value wins': [w => Promise.race([0, w.signal(vote)]), [], 'signal 1, withdrawn 1'],
  'keeps a wait that other code awaits': [
    w => {
      const wait = w.signal(vote);
      return Promise.all([Promise.race([wait, w.sleep(1)]), wait]);
    },
    [2],
    '',
  ],
  'keeps a wait that another race or `w.any` has': [
    w => {
      const [first, second] = [w.signal(vote), w.signal(other)];
      return Promise.all([Promise.race([first, second, w.sleep(1)]), Promise.race([first]), w.any([second])]);
    },
    [3],
    '',
  ],
  'lets its loser start again': [
    async w => {
      const wait = w.signal(vote);
      for (const _ of [1, 2]) await Promise.race([wait, w.sleep(1)]);
    },
    [2],
    'withdrawn 1, sleep 3, signal 4',
  ],
  'asks the node whether a message came before a step that has ended': [
    async w => {
      const deadline = w.sleep(1);
      await w.sleep(2);
      await Promise.race([deadline, w.signal(vote)]);
    },
    [1, 2],
    'signal 3, sleep 4',
  ],
};

for (const [name, [code, ends, entries]] of Object.entries(cases)) {
  test(`a race ${name}`, async () => {
    const result = await play(code, ends);
    assert.deepEqual([result.reason, inWords(result)], [undefined, entries]);
  });
}

test('the winner after a stand-in is the step whose event the node gives first', async () => {
  const code: Code = async w => {
    const deadline = w.sleep(1);
    await w.sleep(2);
    return (await Promise.race([deadline, w.signal(vote)])) ?? 'late';
  };
  const [timely, late] = [await play(code, [1, 2, 3]), await play(code, [1, 2, 4])];
  assert.deepEqual([timely.body, inWords(timely), late.body, inWords(late)], [3, 'withdrawn 4', 'late', 'withdrawn 3']);
});

test('a wait that began under the rules of version 0.5 stays open, and a later one does not', async () => {
  const code: Code = async w => {
    await Promise.race([w.signal(other), w.sleep(1)]);
    await Promise.race([w.signal(vote), w.sleep(1)]);
    await w.sleep(1);
  };
  const run = new RecordedRun();
  await play(code, [], run);
  run.rules = 1;
  assert.equal(inWords(await run.end(undefined, { step: 2 })), 'signal 3, sleep 4');
  assert.equal(inWords(await run.end(undefined, { step: 4 })), 'withdrawn 3, sleep 5');
  run.rules = undefined;
  const { verdict, entries } = await run.deploy(workflow('flow', code));
  assert.deepEqual([verdict, entries], ['waiting', []]);
});

test('a promise that other code settles withdraws nothing', async () => {
  const shared = new Pending();
  const run = new RecordedRun({}, 1);
  const code: Code = w => Promise.all([void Promise.race([shared.promise, w.signal(vote)]), w.sleep(1)]);
  await run.deploy(workflow('flow', code), { checkReplay: false });
  shared.resolve();
  await new Promise(setImmediate);
  assert.deepEqual([(await run.end(1, { step: 1 })).verdict, run.worker.log], ['waiting', []]);
});

/** Each day has a race, and then a reminder that takes an hour. */
const daily =
  (entrant: (w: WorkflowContext) => () => Promise<number>): Code =>
  async w => {
    const next = entrant(w);
    for (let day = 1; day <= 3; day++) {
      const value = await Promise.race([next(), w.sleep('1d')]);
      if (value) return value;
      await w.sleep('1h');
    }
    return 'nobody';
  };

const kept = (w: WorkflowContext) => {
  const wait = w.signal(vote);
  return () => wait;
};

const approvals: [name: string, Code, ...hours: number[]][] = [
  ['a new wait in each race', daily(w => () => w.signal(vote)), 24.5, 30],
  ['the same wait in each race', daily(kept), 24.5, 30],
  ['a function in each race', daily(w => async () => await w.signal(vote)), 30],
  [
    'a wait that is raced again after its deadline',
    async w => {
      const [wait, deadline] = [w.signal(vote), w.sleep('2d')];
      await Promise.race([wait, deadline, w.sleep('1d')]);
      await w.sleep('2d');
      return Promise.race([wait, deadline]);
    },
    30,
  ],
];

for (const [name, code, ...hours] of approvals) {
  test(`${name} gets a timely signal`, async t => {
    const kind = workflow('flow', code);
    const node = await virtualNode(t, [kind]);
    for (const hour of hours) {
      const run = await node.start(kind, `${hour}`);
      await node.advance(hour * 3_600_000);
      await run.signal(vote, 7);
      await node.advance('4d');
      assert.deepEqual([await run.result(), await problemsOf(node)], [7, '']);
    }
  });
}
