import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { test } from 'node:test';
import { actor, connect, remote } from 'posthorn';
import type { Item } from '#internal/wire/items.js';
import { all, answer, approve, chat, next, said } from './chat.js';
import { until } from './real-node.js';
import { listen, push } from './scripted-server.js';
import { virtualNode } from './virtual-node.js';

test('a watch gets each new result, and a slow one only the newest', async t => {
  const node = await virtualNode(t, [chat]);
  const watch = node.watch(chat, 'a').lines();
  assert.deepEqual(await next(watch), []);
  const waiting = next(watch);
  await node.call(chat, 'a').touch();
  await assert.rejects(node.call(chat, 'a').say('spam'));
  await node.call(chat, 'a').say('1');
  assert.deepEqual(await waiting, ['1']);
  for (const line of ['2', '3']) await node.call(chat, 'a').say(line);
  await node.advance('1s');
  assert.deepEqual(await next(watch), ['1', '2', '3']);
  await assert.rejects(watch.next(), /has waited for 600000 ms of virtual time/);
});

test('watches of a query that reads its user do not share a result', async t => {
  const node = await virtualNode(t, [chat]);
  const subjects = ['anna', 'ben'];
  const results = subjects.map(subject => next(node.as({ subject }).watch(chat, 'a').me()));
  assert.deepEqual(await Promise.all(results), subjects);
});

test('a watch goes on after the crash of each node', async t => {
  const node = await virtualNode(t, [chat], { nodes: 3 });
  const watch = node.watch(chat, 'a').lines();
  let lines = await next(watch);
  for (const lost of [1, 2, 3]) {
    const caughtUp = (async () => {
      while (lines.length < lost) {
        const newer = await next(watch);
        assert.ok(newer.length >= lines.length);
        lines = newer;
      }
    })();
    await node.crash({ node: lost, downFor: '10s' });
    await node.call(chat, 'a').say(String(lost));
    await caughtUp;
    await node.advance('20s');
  }
  assert.deepEqual(lines, ['1', '2', '3']);
});

test('a watch is stale while its kind has no worker', async t => {
  const node = await virtualNode(t, [chat]);
  const changes: boolean[] = [];
  await node.stopWorker();
  const watch = node.watch(chat, 'a').lines(undefined, { onStale: isStale => changes.push(isStale) });
  const first = next(watch);
  await node.advance('5s');
  assert.equal(watch.isStale, true);
  await node.startWorker();
  assert.deepEqual([await first, watch.isStale, changes], [[], false, [true, false]]);
});

test('a watch ends with the error of its query, or of its name', async t => {
  const node = await virtualNode(t, [chat]);
  const failed = assert.rejects(all(node.watch(chat, 'a').few()), { code: 'rejected', message: 'too many' });
  for (const line of ['1', '2']) await node.call(chat, 'a').say(line);
  await failed;
  await assert.rejects(node.watch(remote<typeof chat>('other'), 'a').lines().next(), { code: 'not_found' });
  assert.throws(() => (node.watch(chat, 'a') as unknown as { say(): void }).say(), /has no query 'say'/);
});

test('a turn cannot watch or read', async t => {
  const spy = actor('spy', {
    attempts: 1,
    on: { watch: () => void node.watch(chat, 'a').lines(), read: () => void node.read(chat, 'a', said) },
  });
  const node: Awaited<ReturnType<typeof virtualNode>> = await virtualNode(t, [spy]);
  await assert.rejects(node.call(spy, 'a').watch(), /inside a turn, a client can only query/);
  await assert.rejects(node.call(spy, 'a').read(), /inside a turn, a client can only query/);
});

test('a watch of the progress ends with its run', async t => {
  const node = await virtualNode(t, [answer]);
  const run = await node.start(answer, '1', []);
  const watch = run.watchProgress();
  assert.equal(await next(watch), 'waiting');
  await run.signal(approve, { ok: true });
  assert.equal((await all(watch)).at(-1), 'approved');
  assert.deepEqual(await all(run.watchProgress()), ['approved']);
  await assert.rejects(node.run(answer, 'none').watchProgress().next(), { code: 'not_found' });
});

test('a poll is repeated with its cursor, and is cancelled when its consumer stops', async t => {
  const items: Item[] = [];
  const server = await listen(t, 0, item => items.push(item));
  const client = await connect({ url: server.url, log() {} });
  t.after(() => client.close());
  const take = async () => {
    await until(() => items.length > 0);
    return items.splice(0)[0]!;
  };
  const reply = (id: unknown, fields: object) => push(server.sockets.at(-1)!, { t: 'reply', id, ...fields });
  const stop = new AbortController();
  const changes: boolean[] = [];
  const watch = client.watch(chat, 'a').lines(undefined, { signal: stop.signal, onStale: is => changes.push(is) });
  const first = next(watch);
  reply((await take()).id, { cursor: 'c1', body: ['1'] });
  assert.deepEqual(await first, ['1']);

  const aborted = assert.rejects(watch.next(), /enough/);
  for (const error of ['overloaded', 'unavailable', 'timeout']) reply((await take()).id, { error });
  assert.equal((await take()).after, 'c1');
  server.sockets[0]!.terminate();
  const repeated = await take();
  assert.deepEqual([repeated.after, changes], ['c1', [true, false]]);
  stop.abort(new Error('enough'));
  await aborted;
  assert.deepEqual(await take(), { t: 'cancel', id: repeated.id });
  assert.deepEqual(getEventListeners(stop.signal, 'abort'), []);

  const reader = client.read(chat, 'a', said, { after: 'c7' });
  const events = all(reader);
  const read = await take();
  assert.equal(read.after, 'c7');
  reader.close();
  assert.deepEqual([await events, await take()], [[], { t: 'cancel', id: read.id }]);

  const closed = assert.rejects(client.read(chat, 'a', said).next(), { code: 'closed' });
  await take();
  await client.close();
  await closed;
});
