import assert from 'node:assert/strict';
import { test } from 'node:test';
import { outcome, whyOff } from '../pages/supervision-orders';
import { actorAt } from './a_tree';

const queue = actorAt('/vhosts/%2F/queues/orders');

test('what came of an order is said in words', () => {
  assert.equal(
    outcome('kill', queue, queue, 2, 2),
    'orders was killed and has restarted, and its 2 consumers stayed connected.',
  );
  assert.equal(
    outcome('kill', queue, queue, 2, 1),
    'orders was killed and has restarted, with 1 consumer instead of 2.',
  );
  assert.equal(outcome('restart', queue, queue, null, null), 'orders was restarted and is running.');
  assert.equal(outcome('kill', queue, null, null, null), 'orders was killed, and was not restarted.');
  const down = actorAt(queue.path, 'failed', { last_failure: { kind: 'error', reason: 'no disk', at: 1 } });
  assert.equal(outcome('restart', queue, down, 0, 0), 'orders was restarted, and has failed permanently: no disk.');
});

test('what cannot be done now is off, and says why', () => {
  assert.equal(whyOff('kill', queue), null);
  assert.match(whyOff('kill', actorAt('/a', 'failed'))!, /does not run/);
  assert.equal(whyOff('restart', actorAt('/a', 'failed')), null);
  assert.match(whyOff('restart', actorAt('/'))!, /stops only with the node/);
});
