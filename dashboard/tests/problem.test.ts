import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Problem } from '../live/protocol';
import { headline, summary, tell } from '../parts/problem';

const aProblem = (code: string, path = '/', count = 1, reason = 'why'): Problem => ({
  code,
  severity: 'trying',
  path,
  reason,
  count,
});

test('what is wrong is told in a few words, the worst first', () => {
  assert.equal(summary([]), 'All is well');
  assert.equal(
    summary([aProblem('given_up'), aProblem('failing', '/', 37)]),
    '1 actor failed permanently, 37 are retrying',
  );
  assert.equal(summary([aProblem('failing')]), '1 actor is retrying');
  assert.equal(summary([aProblem('dead_letters', 'x', 9)]), 'Dead letters are waiting');
  assert.equal(summary([aProblem('certificate')]), '1 problem');
});

test('a discard shows its remedy, and links only to a queue', () => {
  const ofQueue = tell({ ...aProblem('discarded', 'jobs'), vhost: '/', remedy: 'set a limit' });
  assert.equal(ofQueue.title, 'Discarded messages of jobs');
  assert.equal(ofQueue.detail, 'why. To prevent this, set a limit.');
  assert.match(ofQueue.href!, /queues.*jobs/);
  const ofUser = tell(aProblem('subscription_refused', "user 'ann'", 3));
  assert.deepEqual([ofUser.title, ofUser.href], ["Refused subscriptions of user 'ann' and 2 more", null]);
  assert.equal(summary([aProblem('discarded')]), 'Messages were discarded');
});

test('a missing worker names its service and the remedy', () => {
  const told = tell({ ...aProblem('no_worker', '/workers/shop'), remedy: 'start one' });
  assert.equal(told.title, 'The service shop is waiting for a worker');
  assert.equal(told.detail, 'why. To fix this, start one.');
  assert.equal(summary([aProblem('no_worker')]), 'Workers are missing');
});

test('a problem names its actor as people do', () => {
  assert.equal(tell(aProblem('given_up', '/actors/uploads/7')).title, 'uploads/7 has failed permanently');
  assert.equal(
    tell(aProblem('failing', '/actors/order/1', 37)).title,
    '37 order actors are failing with the same error',
  );
  assert.equal(tell(aProblem('given_up', '/vhosts/%2F/queues/a%2Fb')).title, 'queue a/b has failed permanently');
});

test('a login provider is not an actor that one could inspect', () => {
  const { title, href } = tell(aProblem('auth_backend', 'ldap'));
  assert.deepEqual([title, href], ['The login provider for ldap is failing', null]);
});

test('dead letters lead to their queue, and only what was given up can be started again', () => {
  assert.equal(tell(aProblem('dead_letters', 'order.dead', 1284)).href, '/queues/%2F/order.dead');
  assert.equal(tell(aProblem('given_up', '/user/a/b')).restart, '/user/a/b');
  assert.equal(tell(aProblem('failing', '/user/a/b')).restart, null);
});

test('a problem of a queue leads into its virtual host, whatever its name is', () => {
  const told = tell({ ...aProblem('nobody_takes', 'a/b', 3), vhost: 'shop' });
  assert.equal(told.title, 'No consumers for a/b (shop) and 2 more queues');
  assert.equal(told.href, '/queues/shop/a%2Fb');
});

test('a growing queue leads to its page, and says what to do', () => {
  const growing = { ...aProblem('growing', 'mail'), vhost: '/', remedy: 'start more consumers' };
  assert.equal(tell(growing).title, 'mail is growing behind slow consumers');
  assert.equal(tell(growing).detail, 'why. To catch up, start more consumers.');
  assert.equal(tell(growing).href, '/queues/%2F/mail');
  assert.equal(summary([growing]), 'Backlog in 1 queue');
});

test('a problem of another node leads to the actor on that node', () => {
  const told = tell({ ...aProblem('given_up', '/user/a'), node: 'mq2' });
  assert.equal(told.href, '/supervision?actor=mq2%3A%2Fuser%2Fa');
});

test('a problem that this page does not know yet is told in the node’s words', () => {
  assert.equal(tell(aProblem('new_code', '/', 1, 'it ends in 9 days')).title, 'it ends in 9 days');
  assert.equal(headline([aProblem('certificate', '/', 1, 'it ends in 9 days')]).text, 'it ends in 9 days');
});

test('an incomplete index names its kind, and links to an omitted actor', () => {
  const told = tell({ ...aProblem('index_incomplete', '/actors/order/7', 3), remedy: 'deploy' });
  assert.equal(told.title, 'Indexes and lists of order omit 3 actors');
  assert.equal(told.href, '/actors?name=order%2F&actor=order%2F7');
});

test('a failure without a listener leads to its run', () => {
  const told = tell(aProblem('run_failed', '/actors/order/7', 1));
  assert.deepEqual([told.title, told.look], ['The run order/7 has failed unnoticed', 'See the run']);
});

test('a warning of a worker names its workflow, and keeps its text', () => {
  for (const [code, what] of [
    ['unread_signal', 'has not read a message'],
    ['stalled_run', 'has stalled'],
  ] as const) {
    const told = tell({ ...aProblem(code, '/code/order', 1, `a run of 'order' ${what}: why`), remedy: 'deploy' });
    assert.equal(told.title, `A run of order ${what}`);
    assert.equal(told.detail, 'why. To fix this, deploy.');
  }
});
