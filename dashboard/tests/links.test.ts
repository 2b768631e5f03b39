import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Link, splitLogin, uriOf } from '../live/links';
import type { Box } from '../pages/flow-layout';
import { linksMax, withLinks } from '../pages/flow-links';

const box = (role: Box['role'], name: string): Box => ({
  role,
  ...(name.includes('*') ? { pattern: name } : { name, vhost: '/' }),
  count: 1,
  waiting: 0,
  growth: 0,
});
const far = { uri: 'amqp://127.0.0.1', vhost: '/', local: false, queue: 'orders' };
const shovel = (name: string, queue: string, state = 'running') =>
  ({
    kind: 'shovel',
    name,
    vhost: '/',
    state,
    rate: 7,
    source: { ...far, local: true, queue },
    destination: far,
  }) as Link;
const lines = ({ boxes, edges }: ReturnType<typeof withLinks>) =>
  edges.map(({ from, to, rate }) => `${boxes[from]!.name ?? boxes[from]!.pattern} ${rate} ${boxes[to]!.name}`);

test('a shovel replaces the box of its connection, and keeps the measured line', () => {
  const map = { boxes: [box('consumer', 'Shovel out'), box('queue', 'orders')], edges: [{ from: 1, to: 0, rate: 5 }] };
  const joined = withLinks(map, [shovel('out', 'orders')], '');
  assert.equal(joined.boxes.length, 2);
  assert.deepEqual(lines(joined), ['orders 5 out']);
});

test('a link without a connection is attached to the most specific group of its queue', () => {
  const boxes = ['*', 'tenant.*.jobs', 'tenant.*.jobs.dead'].map(one => box('queue', one));
  assert.deepEqual(lines(withLinks({ boxes, edges: [] }, [shovel('out', 'tenant.4.jobs')], '')), [
    'tenant.*.jobs 7 out',
  ]);
});

test('a link that is down is shown before others, and a filter drops unrelated links', () => {
  const links = [...Array.from({ length: linksMax }, (_, n) => shovel(`s${n}`, 'q')), shovel('last', 'q', 'down')];
  const { boxes, omitted } = withLinks({ boxes: [], edges: [] }, links, '');
  assert.deepEqual([boxes[0]!.name, omitted], ['last', 1]);
  assert.equal(withLinks({ boxes: [], edges: [] }, links, 's3').boxes.length, 1);
});

test('a login survives the way into a URI and back', () => {
  const login = { address: 'amqps://127.0.0.1/a@b', user: 'a:b', password: 'p@ss/100%' };
  assert.deepEqual(splitLogin(uriOf(login.address, login.user, login.password, '/')), login);
  assert.equal(splitLogin(login.address), null);
  assert.equal(uriOf('', 'a', 'b', '/'), 'amqp:///%2F');
  assert.equal(uriOf('127.0.0.1', '', '', '/'), 'amqp://127.0.0.1');
});
