// The model test of sagas, through a worker: tests/README.md.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { RunDescription } from 'posthorn';
import { checkDiary, checkLocks } from './sagas/diary.js';
import { History } from './sagas/history.js';
import { Ledger } from './sagas/ledger.js';
import { MessageLedger } from './sagas/messages.js';
import { Dice, generate, type Statement } from './sagas/program.js';

async function playHistories(t: TestContext, usualCount: number, nodes?: number): Promise<void> {
  const { SAGA_SEED, SAGA_COUNT } = process.env;
  const first = Number(SAGA_SEED ?? 1);
  const count = Number(SAGA_COUNT ?? (SAGA_SEED ? 1 : usualCount));
  const seen = new Map<string, number>();
  for (let seed = first; seed < first + count; seed++) {
    const history = new History({ seed, nodes }, seen);
    const broken = await history.play();
    assert.ok(broken.length === 0, [`SAGA_SEED=${seed}`, ...broken, ...history.log].join('\n'));
  }
  t.diagnostic(JSON.stringify(Object.fromEntries(seen)));
  const ends = ['completed', 'failed', 'cancelled', 'compensation_failed'];
  assert.equal(
    ends.reduce((sum, state) => sum + (seen.get(state) ?? 0), 0),
    count,
  );
  // Each kind of event and of end has occurred.
  if (count >= 200) assert.equal(seen.size, 30);
}

test('generated sagas keep their promises on a node', t => playHistories(t, 30));

test('generated sagas keep their promises in a cluster', t => playHistories(t, 2, 3));

test('rare histories keep their promises: a busy handler, and a raced update', async () => {
  for (const seed of [50, 90]) assert.deepEqual(await new History({ seed }).play(), []);
});

test('a seed repeats its history', async () => {
  for (const nodes of [undefined, 3]) {
    const [first, second] = [new History({ seed: 7, nodes }), new History({ seed: 7, nodes })];
    await Promise.all([first.play(), second.play()]);
    assert.deepEqual(first.log, second.log);
  }
});

/** Few programs begin with a child that times out in a slow step, and then cleans up. */
function interruptsSlowStep(seed: number): boolean {
  const [, child, body] = generate(new Dice(seed)).statements;
  return child?.op === 'child' && child.time !== undefined && body?.op === 'slowStep' && body.cleansUp;
}

// To save time, each search starts at a seed that has found the defect before.
for (const [defect, promise, first] of [
  ['cancel_forgotten', 'neither undone nor named', 60],
  ['child_not_rerun', 'the result of an undone round', 112],
  ['failed_undo_counts', 'neither undone nor named', 55],
  ['outcome_lost', 'neither undone nor named', 4],
  ['update_unanswered', 'an update is never answered', 2],
  ['cleanup_early', 'a step went on during the clean-up', 17_975],
  ['reuse_joins', 'a start has ignored its policy', 1],
  ['reset_drops_signals', 'a signal is lost', 119],
  ['retry_overtaken', 'a message has overtaken another', 5],
  ['end_drops_signals', 'a signal is lost', 1],
  ['failure_not_undone', 'a failure before its undo', 2],
  ['loser_not_undone', 'neither kept nor undone', 2],
  ['name_not_remembered', 'a name has started a second run', 1],
] as const) {
  test(`the model finds the planted defect ${defect}`, async t => {
    for (let seed: number = first, left = 500; left > 0; seed++) {
      if (defect === 'cleanup_early' && !interruptsSlowStep(seed)) continue;
      left--;
      const broken = await new History({ seed, defect }).play();
      if (broken.some(line => line.includes(promise))) return t.diagnostic(`seed ${seed}`);
    }
    assert.fail('no history has found it');
  });
}

test('the ledger finds wrong keys, late attempts, and double or missing effects', () => {
  const statements = [
    { op: 'step', end: 1 },
    { op: 'actorCall', end: 2 },
  ] as Statement[];
  const ledger = new Ledger({ compensates: true, isReplaced: false, statements });
  const [step, call] = [
    { id: 0, round: 1 },
    { id: 1, round: 1 },
  ];
  ledger.onSuccess(step, step);
  for (const key of ['a', 'b']) ledger.decide(key, step, true);
  ledger.onAttempt('c', { ...step, isUndo: true }, 'd');
  ledger.onAttempt('c', step);
  ledger.onBankEntries([{ ...call, isUndo: true }, call, call]);
  ledger.checkAtEnd();
  assert.deepEqual(
    [...ledger.broken],
    [
      'a step succeeded without an effect (statement 0, round 1)',
      'an effect happened twice (statement 0, round 1)',
      'an undo has the wrong key of its step (statement 0, round 1)',
      'a key is shared (statement 0, round 1)',
      'a call was undone without its effect (statement 1, round 1)',
      'an effect happened twice (statement 1, round 1)',
      'an attempt started after its compensation (statement 0, round 1)',
    ],
  );
});

test('the ledgers find wrong clean-ups, signals and replies', () => {
  const ledger = new Ledger({
    compensates: true,
    isReplaced: false,
    statements: [{ op: 'step', end: 1 } as Statement],
  });
  const body = { id: 0, round: 1 };
  ledger.checkCleanup(body, true);
  ledger.onAttempt('a', { ...body, isUndo: true });
  ledger.onCleanup(body);
  ledger.checkCleanup(body, false);
  const messages = new MessageLedger(ledger.broken);
  messages.onSignal(1, false);
  for (const reply of ['the run has ended', '7']) messages.onReply(1, reply);
  const result = { body: { number: 1 } };
  const taken = { kind: 'update', state: 'done', result };
  const run = { steps: [taken, taken, { kind: 'answer' }], unread_signals: [result, result] } as RunDescription;
  messages.checkSignals(run);
  messages.checkUpdates(run, true);
  assert.deepEqual(
    [...ledger.broken].map(line => line.split(' (')[0]),
    [
      'a cancelled run has not cleaned up',
      'a compensation came before the clean-up',
      'a run has cleaned up without a cancellation',
      'an update got two replies',
      'an update got the wrong reply 7',
      'a signal came twice',
      'a refused start has delivered its signal',
      'an update was read twice',
      'a reply contradicts the history',
      'an answer has not reached its caller',
    ],
  );
});

test('the ledgers find lost notes, held locks and unfinished work', () => {
  const ledger = new Ledger({ compensates: true, isReplaced: false, statements: [] });
  const lock = { id: 0, round: 1, number: 1, isRelease: false };
  checkDiary(ledger, [], [lock]);
  checkLocks(ledger, lock, [lock]);
  const messages = new MessageLedger(ledger.broken);
  const steps = ['signal', 'update'].map(kind => ({ kind, state: 'done', result: { body: { number: 1 } } }));
  const run = { steps, unread_signals: [] } as unknown as RunDescription;
  messages.checkSignals(run);
  messages.checkHandlers(run);
  assert.deepEqual(
    [...ledger.broken].map(line => line.split(' (')[0]),
    [
      'a message of a run is lost',
      'a run has ended with a lock',
      'a signal has not reached the code',
      'a run has completed before its handler',
    ],
  );
});
