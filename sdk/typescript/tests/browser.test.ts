// The client of `posthorn/browser`, with the class `WebSocket` of `ws`.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { allow, PosthornError } from 'posthorn';
import { type Actor, type ConnectOptions, connect, remote } from 'posthorn/browser';
import WebSocket from 'ws';
import type { Item } from '#internal/wire/items.js';
import * as app from './chat.js';
import { all, next, shown } from './chat.js';
import { freePort, RealNode, until } from './real-node.js';
import { type Plain, plain } from './scripted-node.js';
import { listen, push } from './scripted-server.js';

const chat = remote<typeof app.chat>('chat');
const answer = remote<typeof app.answer>('answer');
const text = remote<typeof app.text>('text');
const approve = remote<typeof app.approve>('approve');
const rename = remote<typeof app.rename>('rename');

async function connected(t: TestContext, options: ConnectOptions) {
  const client = await connect({ WebSocket, ...options });
  t.after(() => client.close());
  return client;
}

async function scripted(t: TestContext, silenceMax = 0, onHello: (hello: Item) => Plain = () => ({})) {
  const items: Plain[] = [];
  const server = await listen(t, silenceMax, item => items.push(plain(item)), onHello);
  const take = async () => {
    await until(() => items.length > 0);
    return items.shift()!;
  };
  const reply = ({ id }: Plain, fields: Plain) => push(server.sockets.at(-1)!, { t: 'reply', id, ...fields });
  return { ...server, take, reply };
}

test('each connection has a fresh token, and repeats the open calls in order under their keys', async t => {
  const logins: unknown[] = [];
  const server = await scripted(t, 0, ({ token }) => {
    logins.push(token);
    return token === 'stale' ? { t: 'error', text: 'the login was refused: expired', retry: false } : {};
  });
  const tokens = ['one', undefined, '', 'stale', 'two'];
  const states: boolean[] = [];
  const token = async () => tokens.shift()!;
  const client = await connected(t, { url: server.url, token, onConnection: is => states.push(is) });
  const calls = [client.send(chat, 'ä').say('😀'), client.call(chat, 'a').say('2')];
  const [send, request] = [await server.take(), await server.take()];
  assert.deepEqual([send.to, send.body, send.sender, request.generated], ['chat/ä', '😀', undefined, true]);
  assert.ok(send.key.length >= 22 && send.key !== request.key);
  server.sockets[0]!.terminate();
  const repeated = [await server.take(), await server.take()];
  assert.deepEqual([repeated[0]!.key, repeated[1]!.key], [send.key, request.key]);
  server.reply(repeated[0]!, {});
  // The first copy may have been handled, so this must not end the call.
  server.reply(repeated[1]!, { error: 'overloaded' });
  server.reply(await server.take(), { body: 2 });
  assert.deepEqual(await Promise.all(calls), [undefined, 2]);
  assert.deepEqual(logins, ['one', 'stale', 'two']);
  assert.deepEqual(states, [true, false, true]);
});

test('a refused send comes again under its id and session, and before later sends after a reconnect', async t => {
  const server = await scripted(t);
  const client = await connected(t, { url: server.url, token: 'one' });
  const sends = [client.send(chat, 'a').say('1'), client.send(chat, 'a').say('2')];
  const [first, second] = [await server.take(), await server.take()];
  assert.ok(first.session && first.session === second.session && first.id < second.id);
  server.reply(first, { error: 'unavailable' });
  assert.deepEqual(await server.take(), first);
  server.sockets[0]!.terminate();
  assert.deepEqual([await server.take(), await server.take()], [first, second]);
  for (const send of [first, second]) server.reply(send, {});
  await Promise.all(sends);
});

test('it tries each URL, and reports a refused or impossible first login', async t => {
  const refusal = { t: 'error', text: 'the login was refused: altered', retry: false };
  const server = await scripted(t, 0, ({ token }) => (token === 'bad' ? refusal : {}));
  const dead = `http://127.0.0.1:${await freePort()}`;
  await connected(t, { url: [dead, `127.0.0.1:${server.port}`], token: 'good' });
  await assert.rejects(connected(t, { url: server.url, token: () => 'bad' }), { code: 'refused' });
  await assert.rejects(connected(t, { url: dead, token: 'good', connectTimeout: 200 }), { code: 'unavailable' });
  const token = () => Promise.reject(new Error('not signed in'));
  await assert.rejects(connected(t, { url: server.url, token, connectTimeout: 200 }), /not signed in/);
  await assert.rejects(connected(t, { url: server.url, token: undefined as never }), /'token' must be a string/);
});

test('it answers heartbeats without a timer, and leaves a silent node', async t => {
  const clock = { now: 0 };
  t.mock.method(performance, 'now', () => clock.now);
  const server = await scripted(t, 3_600_000);
  await connected(t, { url: server.url, token: 'one' });
  clock.now += 1_200_000;
  push(server.sockets[0]!);
  await until(() => server.frames.length === 2);
  assert.deepEqual(server.frames[1], []);

  const silent = await scripted(t, 100);
  await connected(t, { url: silent.url, token: 'one' });
  clock.now += 101;
  await until(() => silent.sockets.length === 2);
});

test('a call ends with its error, its timeout, its signal or its client', async t => {
  const server = await scripted(t);
  const client = await connected(t, { url: server.url, token: 'one' });
  const room = client.call(chat, 'a');
  const overloaded = assert.rejects(
    room.say('1'),
    error => error instanceof PosthornError && error.code === 'overloaded',
  );
  server.reply(await server.take(), { error: 'overloaded' });
  await overloaded;
  await assert.rejects(room.say('1', { timeout: 10 }), { code: 'timeout' });
  await assert.rejects(room.say('1', { signal: AbortSignal.abort() }), { name: 'AbortError' });
  await assert.rejects(room.say('x'.repeat(400_000)), { code: 'invalid' });
  assert.throws(() => room.say(new Map() as never), /is not JSON/);
  assert.throws(() => room.say('1', { delay: 1 } as never), /has no option 'delay'/);
  const closed = assert.rejects(room.say('1'), { code: 'closed' });
  await client.close();
  await closed;
  await assert.rejects(room.say('1'), { code: 'closed' });
});

test('with a real node, it goes on through the expiry of its token and a kill', async t => {
  const node = new RealNode();
  t.after(() => node.remove());
  await node.start();
  const server = await node.serve(t, [app.chat, app.answer]);
  const rules = [
    allow(chat, 'a', ['say', 'lines', 'me']),
    allow(chat, { list: 'inRoom', value: 'lobby' }),
    allow(answer, { prefix: 'a.' }, ['start', 'progress', app.approve, app.rename, app.text], {
      result: true,
      cancel: true,
    }),
  ];
  let logins = 0;
  const token = async () =>
    (await server.tokens.create({ subject: 'anna', allow: rules, expiresAfter: logins === 0 ? '3s' : '10m' })).token;
  const client = await connected(t, { url: node.url, token, onConnection: is => (logins += Number(is)) });

  const watch = client.watch(chat, 'a').lines();
  assert.deepEqual(await next(watch), []);
  const changed = (async () => {
    for await (const lines of watch) if (lines.length > 0) return lines;
  })();
  const run = await client.start(answer, 'a.1', ['a', 'b']);
  const events = all(client.read(answer, 'a.1', text));
  const progress = all(run.watchProgress());
  const result = run.result();
  await until(async () => logins > 1 && (await run.progress()) === 'waiting');
  await node.kill();
  const sent = client.send(chat, 'a').say('hi');
  await node.start();
  await sent;
  assert.deepEqual(await changed, ['hi']);
  assert.equal(await run.update(rename, 'x'), 'x by anna');
  await run.signal(approve, { ok: true });
  assert.deepEqual([run.started, await result], [true, { starter: 'anna', approver: 'anna' }]);
  assert.deepEqual([shown(await events), (await progress).at(-1)], [['a', 'b', '.'], 'approved']);

  assert.equal(await client.query(chat, 'a').me(), 'anna');
  assert.equal(await client.call(chat, 'a').me(), 'anna');
  await assert.rejects(client.call(chat, 'a').say('spam'), { message: 'no spam', detail: { code: 'spam' } });
  await assert.rejects(client.call(chat, 'a').erase(), { code: 'forbidden' });
  const lobby = { list: 'inRoom', value: 'lobby' } as const;
  assert.deepEqual((await client.list(chat, lobby)).rows, [{ id: 'a', sort: 1, row: null }]);
  assert.equal((await client.count(chat, lobby)).count, 1);
  await (await client.start(answer, 'a.2', [])).cancel();
  await assert.rejects(all(client.read(answer, 'a.2', text)), /the run 'answer\/a.2' was cancelled/);
});

test('a message and its reply keep their dates, bigints and bytes', async t => {
  let body: unknown;
  const server = await listen(t, 0, item => {
    [body] = item.b!;
    push(server.sockets.at(-1)!, { t: 'reply', id: item.id, body: new Uint8Array(body as Uint8Array) });
  });
  const client = await connected(t, { url: server.url, token: async () => 'token' });
  const echo = remote<Actor<{ echo(m: unknown): unknown }>>('echo');
  const value = { at: new Date(0), id: 5n, key: Uint8Array.of(1) };
  assert.deepEqual(await client.call(echo, '1').echo(value), value);
  assert.deepEqual(JSON.parse(String(body)), { at: value.at.toISOString(), id: '5', key: [1] });
  assert.throws(() => client.call(echo, '1').echo(new URL('a:b')), /an instance of URL/);
});
