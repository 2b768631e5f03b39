// What the clients of Node.js and of browsers do alike when a login changes, hangs or allows less.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import * as node from 'posthorn';
import * as browser from 'posthorn/browser';
import WebSocket from 'ws';
import { Pending } from '#internal/pending.js';
import type { TokenSource } from '#internal/wire/token-source.js';
import { all, answer, chat, said } from './chat.js';
import { RealNode, until } from './real-node.js';
import { type Plain, plain } from './scripted-node.js';
import { listen, push } from './scripted-server.js';

type Connect = (url: string, token: TokenSource) => Promise<browser.Client>;

const clients: Record<string, Connect> = {
  'Node.js': (url, token) => node.connect({ url, token, log() {} }) as never,
  browser: (url, token) => browser.connect({ url, token, WebSocket }),
};

/** The token is the name of the account. */
async function scripted(t: TestContext, connect: Connect, token: TokenSource) {
  const items: Plain[] = [];
  const server = await listen(
    t,
    0,
    item => items.push(plain(item)),
    hello => ({ account: hello.token }),
  );
  const client = await connect(server.url, token);
  t.after(() => client.close());
  const take = async () => {
    await until(() => items.length > 0);
    return items.shift()!;
  };
  const reply = ({ id }: Plain, fields: Plain) => push(server.sockets.at(-1)!, { t: 'reply', id, ...fields });
  return { client, take, reply, cut: () => server.sockets.at(-1)!.terminate() };
}

for (const [name, connect] of Object.entries(clients)) {
  test(`${name}: open calls fail when the user changes, and watches go on`, async t => {
    const tokens = ['anna', 'anna', 'anna'];
    const [asked, bob] = [new Pending(), new Pending<string>()];
    const { client, take, reply, cut } = await scripted(t, connect, () => {
      if (tokens.length === 0) asked.resolve();
      return tokens.shift() ?? bob.promise;
    });
    const room = client.call(chat, 'a');
    const sent = assert.rejects(room.say('1'), { code: 'closed', message: /user has changed.*may still be handled/ });
    const watched = client.watch(chat, 'a').lines().next();
    for (let logins = 0; logins < 3; logins++) {
      assert.deepEqual([(await take()).do, (await take()).do], ['request', 'watch']);
      cut();
    }
    await asked.promise;
    const unsent = client.send(chat, 'a').say('2');
    bob.resolve('bob');
    await Promise.all([sent, assert.rejects(unsent, { code: 'closed', message: /user has changed.*not sent$/ })]);
    reply(await take(), { cursor: 'c', body: ['x'] });
    assert.deepEqual((await watched).value, ['x']);
    const later = room.say('3');
    const request = await take();
    reply(request, { body: 3 });
    assert.deepEqual([request.body, await later], ['3', 3]);
  });

  test(`${name}: a real node names another account for another subject`, async t => {
    const real = new RealNode();
    t.after(() => real.remove());
    await real.start();
    const server = await real.serve(t, [chat, answer]);
    const allow = [node.allow(chat, 'a', ['me'])];
    const subjects = ['anna'];
    const token = async () => (await server.tokens.create({ subject: subjects.shift() ?? 'bob', allow })).token;
    const client = await connect(real.url, token);
    t.after(() => client.close());
    await real.kill();
    const failed = assert.rejects(client.call(chat, 'a').me(), { code: 'closed', message: /user has changed/ });
    await real.start();
    await failed;
    assert.equal(await client.call(chat, 'a').me(), 'bob');
  });

  test(`${name}: a repeated change that is not accepted fails with timeout`, async t => {
    const { client, take, reply, cut } = await scripted(t, connect, () => 'anna');
    const fails = async (call: Promise<unknown>, error: string, code: string, isRepeated = true) => {
      const failed = assert.rejects(call, { code, message: /the reason$/ });
      if (isRepeated) await take().then(cut);
      reply(await take(), { error, text: 'the reason' });
      await failed;
    };
    for (const error of ['forbidden', 'invalid', 'not_found']) {
      await fails(client.call(chat, 'a').say('1'), error, error, false);
      await fails(client.call(chat, 'a').say('1'), error, 'timeout');
    }
    await fails(client.send(chat, 'a').say('1'), 'forbidden', 'timeout');
    await fails(client.query(chat, 'a').lines(), 'forbidden', 'forbidden');
    await fails(client.run(answer, 'a').result(), 'not_found', 'not_found');
  });

  test(`${name}: a token function that hangs is aborted after 30 s, and called again`, async t => {
    const { setTimeout } = globalThis;
    t.mock.method(globalThis, 'setTimeout', (run: () => void, time: number) =>
      setTimeout(run, time === 30_000 && signals.length === 1 && isCut ? 10 : time),
    );
    const signals: AbortSignal[] = [];
    let isCut = false;
    const { client, take, reply, cut } = await scripted(t, connect, ({ signal }) =>
      signals.push(signal) % 2 === 0 ? new Promise(() => {}) : 'anna',
    );
    isCut = true;
    cut();
    await until(() => signals.length === 3);
    assert.match(signals[1]!.reason.message, /'token' has not returned within 30000 ms/);
    const call = client.call(chat, 'a').say('1');
    reply(await take(), { body: 1 });
    assert.equal(await call, 1);
    cut();
    await until(() => signals.length === 4);
    await client.close();
    assert.deepEqual(
      signals.map(signal => signal.aborted),
      [false, true, false, true],
    );
  });

  test(`${name}: a loop throws if an earlier one was left or has failed`, async t => {
    const { client, take, reply } = await scripted(t, connect, () => 'anna');
    const watch = client.watch(chat, 'a').lines();
    void take().then(poll => reply(poll, { cursor: 'c', body: [] }));
    for await (const _ of watch) break;
    await assert.rejects(all(watch), /an earlier loop has closed/);
    const reader = client.read(chat, 'a', said);
    void take().then(poll => reply(poll, { error: 'forbidden' }));
    await assert.rejects(all(reader), { code: 'forbidden' });
    await assert.rejects(all(reader), /an earlier loop has closed/);
  });
}
