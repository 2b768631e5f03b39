// The model test of sagas, through a worker: docs/testing.md.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { History } from './sagas/history.js';
import { Ledger } from './sagas/ledger.js';
import type { Statement } from './sagas/program.js';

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
  if (count >= 200) assert.equal(seen.size, 12);
}

test('generated sagas keep their promises on a node', t => playHistories(t, 30));

test('generated sagas keep their promises in a cluster', t => playHistories(t, 2, 3));

test('a seed repeats its history', async () => {
  for (const nodes of [undefined, 3]) {
    const [first, second] = [new History({ seed: 7, nodes }), new History({ seed: 7, nodes })];
    await Promise.all([first.play(), second.play()]);
    assert.deepEqual(first.log, second.log);
  }
});

// To save time, each search starts at a seed that has found the defect before.
for (const [defect, promise, first] of [
  ['cancel_forgotten', 'neither undone nor named', 44],
  ['child_not_rerun', 'the result of an undone round', 31],
  ['failed_undo_counts', 'neither undone nor named', 31],
  ['outcome_lost', 'neither undone nor named', 4],
] as const) {
  test(`the model finds the planted defect ${defect}`, async t => {
    for (let seed: number = first; seed < first + 500; seed++) {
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
  const ledger = new Ledger({ compensates: true, statements });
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
