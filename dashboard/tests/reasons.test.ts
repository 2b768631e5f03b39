import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Failure } from '../live/protocol';
import { gist, nameOf, reasonsOf } from '../picture/troubles';
import { aTree, many } from './a_tree';

const failure = (slot: number, reason: string, state: Failure['state'] = 'backing_off'): Failure => ({
  slot,
  state,
  kind: 'exception',
  reason,
  reason_id: 0,
  count: 1,
  first_at: 1000,
  last_at: 1000 + slot,
  next_try_at: null,
  restarts_left: 1,
});

const tree = aTree(
  { name: 'actors', children: [{ name: 'order', strategy: 'dynamic', children: many(100, 'o') }] },
  { name: 'user', children: [{ name: 'workers', restarts: [2, 5], children: [{ name: 'mailer' }] }] },
);

test('37 actors that fail alike are one reason that says 37', () => {
  const failures = new Map(
    Array.from({ length: 37 }, (_, i) => [`/actors/order/o${i}`, failure(i, `amount of "shop ${i}" is ${-i}.50`)]),
  );
  const [restarts, alike, ...others] = reasonsOf(tree, failures);
  assert.equal(others.length, 0);
  assert.equal(restarts!.title, 'workers: 2 restarts left');
  assert.equal(alike!.title, '37 order actors are failing with the same error');
  assert.equal(alike!.path, '/actors/order/o36', 'the one that failed last is shown');
  assert.equal(alike!.text, 'amount of "shop 36" is -36.50');
});

test('who is given up stands first, also beside many that are tried again', () => {
  const failures = new Map([
    ['/actors/order/o1', failure(1, 'no money')],
    ['/actors/order/o2', failure(2, 'no money')],
    ['/user/workers/mailer', failure(0, 'its disk is full', 'failed')],
  ]);
  assert.deepEqual(
    reasonsOf(tree, failures).map(reason => reason.title),
    [
      'workers/mailer has failed permanently',
      'workers: 2 restarts left',
      '2 order actors are failing with the same error',
    ],
  );
});

test('inside a supervisor, only its own reasons count', () => {
  const failures = new Map([['/actors/order/o1', failure(1, 'no money')]]);
  assert.equal(reasonsOf(tree, failures, '/user').length, 1);
  assert.equal(reasonsOf(tree, failures, '/actors')[0]!.title, 'order/o1 is failing');
});

test('the gist of a reason has neither numbers nor quoted words', () => {
  assert.equal(gist('amount of "shop 1" is -1.50'), gist("amount of 'x' is 17"));
  assert.notEqual(gist('no money'), gist('no bread'));
});

test('names are read without escapes, and what would hide something is shown', () => {
  assert.equal(nameOf('/vhosts/%2F/queues/a%2Fb'), 'a/b');
  assert.equal(nameOf('/actors/order/7'), 'order/7');
  assert.equal(nameOf('/vhosts/%2F/queues/%E2%80%AEabc'), '\\u202eabc');
  assert.equal(nameOf('/vhosts/%2F/queues/%zz'), '%zz');
});
