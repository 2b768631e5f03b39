import assert from 'node:assert/strict';
import { test } from 'node:test';
import { actorLabel, noteActivities } from '../live/names';
import { tell } from '../parts/problem';
import { ownName } from '../picture/tree';
import { nameOf } from '../picture/troubles';

noteActivities({ card: { 0: 6, 2147483648: 7 }, mail: {} });

test('a queue of an activity is named by its activity and its shard, and other names stay', () => {
  assert.deepEqual(['card/2147483648', '/actors/card/0', 'mail/0', 'mail/2'].map(actorLabel), [
    'card (shard 7)',
    'card (shard 6)',
    'mail',
    'mail (queue 2)',
  ]);
  for (const name of ['order/2147483648', 'card/x', 'card', 'constructor/1', 'outbox-7', '/user/card/0', ''])
    assert.equal(actorLabel(name), name);
  assert.equal(actorLabel('outbox-10914868399671797237'), 'outbox');
  assert.equal(ownName('/actors/clients/7-calls-10914868399671797237'), 'reply mailbox');
  assert.equal(nameOf('mq2:/actors/card/2147483648'), 'card (shard 7)');
  assert.equal(ownName('mq2:/actors/card/2147483648'), 'shard 7');
});

test('a problem names the activity, and links to the path of its queue', () => {
  const told = tell({ code: 'failing', severity: 'trying', path: '/actors/card/2147483648', reason: '503', count: 2 });
  assert.equal(told.title, 'The activity card is failing and retrying');
  assert.match(told.href!, /card%2F2147483648$/);
});
