import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { type TestContext, test } from 'node:test';
import { actor, type ClientOptions, signal, workflow } from 'posthorn';
import { z } from 'zod';
import { Client } from '#internal/client/client.js';
import { Deduplication } from '#internal/client/deduplication.js';
import { realEnvironment } from '#internal/environment.js';
import type { Item } from '#internal/wire/items.js';
import { limits, type Plain, ScriptedNode } from './scripted-node.js';

const echo = actor('echo', { on: { say: (_, m: unknown) => m }, queries: { last: () => 0 } });
const flow = workflow('flow', { input: z.object({ n: z.number() }) }, async () => 1);

function scripted(t: TestContext, options?: ClientOptions) {
  t.mock.timers.enable({ apis: ['setInterval', 'Date'] });
  const node = new ScriptedNode();
  const client = new Client(node, options, { ...realEnvironment, now: () => Date.now() });
  const reply = (id: number, fields: Plain = {}) => node.push({ t: 'reply', id, ...fields });
  return { node, client, reply, say: client.call(echo, '1').say };
}

test('a request tells the lowest open number of its session, and a query has no key', t => {
  const { node, client, reply, say } = scripted(t);
  void [say(), say(), reply(2), say(), reply(1), say(), client.query(echo, '1').last(), say(1, { key: 'mine' })];
  const calls = node.take();
  assert.deepEqual(
    calls.slice(0, 4).map(one => [one.number, one.open]),
    [
      [1, 1],
      [2, 1],
      [3, 1],
      [4, 3],
    ],
  );
  assert.deepEqual(
    calls.slice(4).map(one => [one.key, one.generated]),
    [
      [undefined, undefined],
      ['mine', undefined],
    ],
  );
});

test('after a reconnect, open calls are repeated in order, and new ones have a new session', t => {
  const { node, client, say } = scripted(t);
  void [say(1), client.send(echo, '1').say(2)];
  const [request, send] = node.take();
  node.cut();
  void say(3);
  t.mock.timers.tick(1000);
  node.welcome();
  const again = node.take();
  assert.deepEqual(again.slice(0, 2), [{ ...request, within: 59_000 }, send]);
  assert.notEqual(again[2]!.key, request!.key);
});

test('each receiver has numbers without gaps, and a forgotten one never gets a number twice', () => {
  const deduplication = new Deduplication('p', 3);
  const marks = [...'ababcadeafgb'].map(to => {
    const call: Item = { t: 'call', do: 'send', to };
    deduplication.mark(call, true);
    return `${to} ${call.sender} ${call.number}`;
  });
  assert.deepEqual(marks.filter(one => one < 'c').sort(), [
    'a p0 1',
    'a p0 2',
    'a p0 3',
    'a p0 4',
    'b p1 1',
    'b p1 2',
    'b p7 1',
  ]);
});

test('a call that is unavailable is repeated until its timeout, which has the cause', async t => {
  const { node, reply, say } = scripted(t);
  const call = say(1, { timeout: '1s' });
  reply(1, { error: 'unavailable', text: 'the mailbox is full' });
  t.mock.timers.tick(1000 - 1);
  assert.equal(node.take().length, 2);
  t.mock.timers.tick(1);
  await assert.rejects(call, {
    code: 'timeout',
    message: "no reply from 'echo/1' within 1000 ms: the mailbox is full",
  });
});

test('the result of a run is requested again without a limit', async t => {
  const { node, client, reply } = scripted(t);
  const result = client.run(flow, '1').result();
  reply(1, { error: 'timeout' });
  t.mock.timers.tick(100_000);
  reply(1, { body: 7 });
  assert.deepEqual([await result, node.take().map(one => one.type)], [7, ['posthorn.join', 'posthorn.join']]);
});

test('open calls are limited, and one that was aborted counts until its reply', async t => {
  const { client, reply, say } = scripted(t, { openCallsMax: 2, openBytesMax: 100 });
  const stop = new AbortController();
  const aborted = say(1, { signal: stop.signal });
  await assert.rejects(say('x'.repeat(100)), { code: 'overloaded' });
  const open = say(2);
  stop.abort();
  await assert.rejects(aborted, { name: 'AbortError' });
  assert.equal(getEventListeners(stop.signal, 'abort').length, 0);
  await assert.rejects(say(3), { code: 'overloaded' });
  reply(1);
  const admitted = say(4);
  await client.close();
  for (const call of [open, admitted, say(5)]) await assert.rejects(call, { code: 'closed' });
});

test('a message that is too large, or an invalid input or signal, is not sent', async t => {
  const { node, client, say } = scripted(t);
  await assert.rejects(say('x'.repeat(limits.bodyMax)), { code: 'invalid' });
  await assert.rejects(client.start(flow, '1', {} as never), { code: 'invalid' });
  await assert.rejects(client.run(flow, '1').signal(signal('s', z.int()), 0.5), { code: 'invalid' });
  assert.throws(() => client.call(echo, '\ud83d'), /half of a surrogate pair/);
  assert.throws(() => say(1, { idempotencyKey: 'k' } as never), /no option 'idempotencyKey'/);
  assert.deepEqual(node.take(), []);
});

test('a repeated call has the rest of its deadline, and is not reported as unhandled', async t => {
  const { node, client, reply, say } = scripted(t, { deadline: '2s' });
  await client.ready();
  const [once, twice] = [say(1, { deadline: 500 }), say(2)];
  void [say(3, { deadline: Infinity }), client.call(echo, '1').last(), client.send(echo, '1').say(4)];
  const deadlines = () => node.take().map(one => [one.deadline, one.defaultDeadline]);
  const none = [undefined, undefined];
  assert.deepEqual(deadlines(), [[500, undefined], [2000, true], none, none, none]);
  reply(1, { type: 'posthorn.dropped' });
  await assert.rejects(once, { code: 'dropped' });
  node.cut();
  t.mock.timers.tick(800);
  node.welcome();
  assert.deepEqual(deadlines()[0], [1200, true]);
  reply(2, { type: 'posthorn.dropped' });
  await assert.rejects(twice, { code: 'timeout' });
});

test('a deadline is refused if the call cannot have one', t => {
  const { node, client } = scripted(t);
  assert.throws(() => client.send(echo, '1').say(1, { deadline: '1s' } as object), /applies only to `call`/);
  assert.throws(() => client.start(flow, '1', { n: 1 }, { deadline: '1s' } as object), /applies only to `call`/);
  assert.deepEqual(node.take(), []);
});
