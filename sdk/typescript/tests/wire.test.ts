import assert from 'node:assert/strict';
import dns from 'node:dns';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { actor, connect, serve } from 'posthorn';
import * as browser from 'posthorn/browser';
import WebSocket, { WebSocketServer } from 'ws';
import { parseFrame } from '#internal/wire/frames.js';
import { firstAttemptOf } from '#internal/wire/settings.js';
import { framesOf, listen } from './scripted-server.js';

test('items are split at both limits of a frame, and keep their order', () => {
  const items = Array.from({ length: 60 }, (_, n) => ({ t: 'é', n, b: [Buffer.alloc(n, n), Buffer.from('😀')] }));
  const frames = framesOf(items, { frameMax: 200, jsonMax: 100 });
  assert.ok(frames.every(frame => frame.length <= 200 && frame.readUInt32BE() <= 100));
  assert.deepEqual(frames.flatMap(parseFrame), items);
});

test('only lone surrogates are replaced', () => {
  const t = '\ud83d \\ud83d \\\udc00 😀';
  assert.deepEqual(parseFrame(framesOf([{ t }])[0]!), [{ t: t.toWellFormed() }]);
});

test('a frame with random damage is parsed whole, or refused as malformed', () => {
  const frame = framesOf([{ t: 'a', b: ['one', 'three'] }, { t: 'b' }])[0]!;
  const alphabet = Buffer.from('\0\x01[]{}",:-.0159ebt ');
  let [seed, refused] = [1, 0];
  const below = (limit: number) => {
    seed = (seed * 48271) % 0x7fffffff;
    return seed % limit;
  };
  for (let round = 0; round < 2000; round++) {
    const damaged = Buffer.from(frame.subarray(0, 1 + below(frame.length * 5)));
    for (let left = below(3); left >= 0; left--) damaged[below(damaged.length)] = alphabet[below(alphabet.length)]!;
    try {
      const bodies = parseFrame(damaged).flatMap(item => item.b ?? []) as Buffer[];
      assert.deepEqual(Buffer.concat(bodies), damaged.subarray(4 + damaged.readUInt32BE()));
    } catch (error) {
      assert.ok(error instanceof SyntaxError, damaged.toString('hex'));
      refused++;
    }
  }
  assert.ok(refused > 0 && refused < 2000);
});

test('a client leaves a silent node and a broken one, and its calls share a frame', async t => {
  const silent = await listen(t, 40, () => {});
  const broken = await listen(t, 0, (_, socket) => socket.send('nonsense'));
  const good = await listen(t, 0, ({ id }, socket) => socket.send(framesOf([{ t: 'reply', id }])[0]!));
  const log: string[] = [];
  await using client = await connect({ url: [silent.url, broken.url, good.url], log: text => log.push(text) });
  await Promise.all([client.send('queue', 'a'), client.send('queue', 'b')]);
  assert.deepEqual(
    good.frames.map(frame => frame.map(item => item.password ?? item.type)),
    [['s@cret'], ['a', 'b']],
  );
  assert.ok(
    silent.frames.some(frame => frame.length === 0),
    'it has sent a heartbeat',
  );
  assert.match(log.join('\n'), /silent for 40 ms.*malformed frame/s);
  assert.doesNotMatch(log.join('\n'), /cret/);
});

test('connect fails after its timeout, and at once for wrong settings', async t => {
  const { server, url } = await listen(t, 0, () => {});
  server.removeAllListeners('connection');
  await assert.rejects(connect({ url, connectTimeout: 20 }), { code: 'unavailable' });
  await assert.rejects(connect({ url: url.replace('ws', 'amqp') }), /invalid URL '…@127/);
  await assert.rejects(connect({ url, tls: {} }), /needs wss/);
  await assert.rejects(connect({ url, username: 'anna' } as never), /no option 'username'/);
});

const logins: Record<string, (url: string) => Promise<unknown>> = {
  client: url => connect({ url }),
  browser: url => browser.connect({ url, token: () => 'any', WebSocket }),
  worker: url => serve('shop', [actor('a', { on: { go() {} } })], { url, release: '1', handleSignals: false }),
};

for (const [name, logIn] of Object.entries(logins)) {
  test(`a ${name} refuses a node that is older than 0.5.0, and does not try again`, async t => {
    const features = ['workflow-controls', 'activities', 'capnp-kinds', 'deadlines'];
    const { url, frames } = await listen(t, 0, assert.ifError, () => ({ features }));
    await assert.rejects(logIn(url), { code: 'refused', message: 'the node is older than 0.5.0: upgrade posthornd' });
    assert.deepEqual(
      frames.flat().map(item => item.t),
      ['hello'],
    );
  });
}

test('a client that is sent away tries the next address of its host', async t => {
  const { server, url } = await listen(t, 0, (_, socket) => socket.close());
  const other = new WebSocketServer({ host: '127.0.0.2', port: (server.address() as AddressInfo).port });
  t.after(() => other.close());
  const found = ['127.0.0.1', '127.0.0.2'].map(address => ({ address, family: 4 }));
  await once(other, 'listening');
  other.on('connection', socket => socket.send(framesOf([{ t: 'error', text: 'the second', retry: false }])[0]!));
  t.mock.method(dns, 'lookup', (_host: string, _options: object, done: () => void) =>
    process.nextTick(done, null, found),
  );
  await using client = await connect({ url: url.replace('127.0.0.1', 'localhost'), log: () => {} });
  await assert.rejects(client.send('queue', 'a'), /the second/);
});

test('spreading is an option', () => {
  assert.equal(firstAttemptOf({}), 0);
  assert.equal(new Set(Array.from({ length: 200 }, () => firstAttemptOf({ spread: true }) % 3)).size, 3);
});
