import assert from 'node:assert/strict';
import { generateKeyPairSync, sign } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { connect, workflow } from 'posthorn';
import type { Item } from '#internal/wire/items.js';
import { readSecretFile } from '#internal/wire/secret-file.js';
import { TokenRenewal } from '#internal/wire/token-renewal.js';
import { RealNode, until } from './real-node.js';
import { listen, push } from './scripted-server.js';

/** Renews the token 'old', which lasts for `lifetime`, in mocked time. */
function renewing(t: TestContext, lifetime: number | undefined, source: (now: number) => unknown) {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  let now = 0;
  t.mock.method(performance, 'now', () => now);
  const [asked, sent, log] = [[] as number[], [] as Item[], [] as string[]];
  const renewal = new TokenRenewal(
    'old',
    async () => source(asked[asked.push(now) - 1]!) as string,
    item => sent.push(item),
    text => log.push(text),
  );
  renewal.receive({ t: 'welcome', tokenExpiresIn: lifetime });
  const advanceTo = async (end: number) => {
    while (now < end) {
      now += 100;
      t.mock.timers.tick(100);
      await new Promise(setImmediate);
    }
  };
  return { renewal, asked, sent, log, advanceTo };
}

test('a token is renewed at half of its time, and only one renewal is open', async t => {
  const { renewal, asked, sent, advanceTo } = renewing(t, 60_000, now => `token ${now}`);
  await advanceTo(50_000);
  renewal.receive({ t: 'token', expiresIn: 20_000 });
  await advanceTo(60_000);
  renewal.receive({ t: 'token' });
  await advanceTo(200_000);
  assert.deepEqual(asked, [30_000, 60_000]);
  assert.deepEqual(
    sent.map(item => item.token),
    ['token 30000', 'token 60000'],
  );
});

test('a source that repeats its token, fails or hangs is asked again until the expiry', async t => {
  const answers = [
    () => 'old',
    () => assert.fail('down'),
    () => assert.fail('down'),
    () => '',
    () => new Promise(() => {}),
  ];
  const { renewal, asked, sent, log, advanceTo } = renewing(t, 122_000, () => answers.shift()?.() ?? 'secret');
  await advanceTo(100_000);
  renewal.receive({ t: 'token', error: 'it has expired' });
  await advanceTo(111_000);
  renewal.receive({ t: 'token', expiresIn: 100_000 });
  renewal.close();
  await advanceTo(200_000);
  assert.deepEqual(asked, [61_000, 62_000, 64_000, 68_000, 76_000, 99_000, 111_000]);
  assert.equal(sent.length, 2);
  assert.match(log.join('\n'), /^.*down.*\n.*empty.*\n.*refused it: it has expired.*\nthe token was renewed$/);
  assert.doesNotMatch(log.join('\n'), /secret/);
});

test('a node that names no expiry gets no token', async t => {
  const { asked, advanceTo } = renewing(t, undefined, () => 'new');
  await advanceTo(100_000);
  assert.deepEqual(asked, []);
});

test('a password file has one line of UTF-8, with or without a byte order mark', t => {
  const folder = mkdtempSync(join(tmpdir(), 'posthorn-password-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const read = (content: string | Buffer) => {
    writeFileSync(join(folder, 'password'), content);
    return readSecretFile(join(folder, 'password'));
  };
  assert.equal(read('\ufeff größe \r\n \n'), ' größe ');
  const encoded = [Buffer.from('München', 'latin1'), Buffer.from('\ufeffone', 'utf16le')];
  for (const wrong of ['\n', '\ufeff', 'one\ntwo\n', ...encoded]) {
    assert.throws(() => read(wrong), /one line of UTF-8/);
  }
});

test('a token file is read again', async t => {
  const folder = mkdtempSync(join(tmpdir(), 'posthorn-token-'));
  process.env.POSTHORN_TOKEN_FILE = join(folder, 'token');
  t.after(() => delete process.env.POSTHORN_TOKEN_FILE && rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, 'token'), 'first\n');
  const node = await listen(
    t,
    0,
    (_, socket) => push(socket, { t: 'token' }),
    () => ({ tokenExpiresIn: 200 }),
  );
  await using _ = await connect({ url: `127.0.0.1:${node.port}` });
  writeFileSync(join(folder, 'token'), 'second\n');
  await until(() => node.frames.length === 2);
  assert.deepEqual(
    node.frames.flat().map(item => `${item.t} ${item.token}`),
    ['hello first', 'token second'],
  );
});

test('a reconnect gives up at a fixed token that is refused, or at a refusal of anything but the login', async t => {
  for (const [token, text] of [
    ['fixed', 'the login was refused: wrong'],
    [() => 'fresh', 'access refused'],
  ] as const) {
    const node = await listen(
      t,
      0,
      (_, socket) => socket.close(),
      () => (node.sockets.length > 1 ? { t: 'error', text, retry: false } : {}),
    );
    await using client = await connect({ url: node.url, token, log() {} });
    await assert.rejects(client.send('queue', 'a'), { code: 'refused', message: text });
  }
});

test('a worker outlasts its first token on one connection, and survives stale ones at a reconnect', async t => {
  const node = new RealNode();
  t.after(() => node.remove());
  const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const key = join(node.folder, 'key.pem');
  writeFileSync(key, publicKey.export({ type: 'spki', format: 'pem' }));
  const tokenUntil = (exp: number) => {
    const scope = 'posthorn.read:*/* posthorn.write:*/* posthorn.configure:*/*';
    const parts = [
      { alg: 'RS256', kid: 'k' },
      { iss: 'tests', sub: 'worker', aud: 'posthorn', exp, scope },
    ];
    const text = parts.map(part => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
    return `${text}.${sign('sha256', Buffer.from(text), privateKey).toString('base64url')}`;
  };
  const settings = ['--auth-backends=internal,oauth2', '--oauth2-resource-server-id=posthorn'];
  const start = () => node.start(...settings, '--oauth2-issuer=tests', `--oauth2-signing-keys=k=${key}`);
  await start();
  await assert.rejects(connect({ url: node.url, token: () => tokenUntil(1) }), { code: 'refused' });

  const firstExpiry = Math.ceil(Date.now() / 1000) + 4;
  const expiries = [firstExpiry];
  let isStale = false;
  const log: string[] = [];
  const flow = workflow('outlasting', async w => w.id);
  const token = () => tokenUntil(isStale ? 1 : (expiries.shift() ?? firstExpiry + 600));
  const app = await node.serve(t, [flow], { token, log: text => log.push(text) });
  await until(() => Date.now() > (firstExpiry + 1.5) * 1000);
  assert.equal(log.join('\n'), '');

  // The first call opens a second connection, which begins with two stale tokens.
  expiries.push(1, 2);
  assert.equal(await app.call(flow, 'a').start(), 'a');
  await node.kill();
  isStale = true;
  log.length = 0;
  await start();
  await until(() => log.filter(text => text.includes('the login was refused')).length === 2);
  isStale = false;
  assert.equal(await app.call(flow, 'b').start(), 'b');
});
