// Signing in through a real OpenID provider and a real slapd, both from tests/e2e/logins.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { after, afterEach, type TestContext, test } from 'node:test';
import type { Page } from 'playwright-core';
import { checkFitness } from './fitness';
import { longTest } from './form';
import { closeBrowser, closePages, look, lookFromOutside, signIn, TestNode, until, visit } from './node';

const modules = process.env.SUITE_NODE_MODULES;

afterEach(closePages);
after(closeBrowser);

/** Starts a server that ends when its input closes. The result sends it a command, if any, and reads a line. */
function startServer(t: TestContext, program: string, ...words: string[]) {
  const env = { ...process.env, NODE_PATH: modules };
  const server = spawn(program, words, { cwd: '../tests/e2e', env, stdio: ['pipe', 'pipe', 'inherit'] });
  const ended = once(server, 'exit');
  t.after(() => {
    server.stdin.end();
    return ended;
  });
  const lines = createInterface(server.stdout)[Symbol.asyncIterator]();
  return async (command?: object): Promise<string> => {
    if (command) server.stdin.write(`${JSON.stringify(command)}\n`);
    return (await lines.next()).value ?? assert.fail(`${program} has ended`);
  };
}

async function signOnAs(page: Page, user: string): Promise<void> {
  await page.getByRole('button', { name: 'Use single sign-on' }).click();
  await page.locator('[name=login]').fill(user);
  await page.locator('[name=password]').fill('secret');
  await page.getByRole('button').click();
}

async function signOut(page: Page): Promise<void> {
  await page.locator('.user > button').click();
  await page.getByRole('button', { name: 'Sign out' }).click();
}

const failure = (page: Page, text: string) => page.getByRole('alert').filter({ hasText: text });

longTest(
  '1: single sign-on returns to the page, renews an expired token, and says why it fails',
  {
    skip: !modules,
  },
  async t => {
    const provider = startServer(t, process.execPath, 'logins/oidc_provider.cjs');
    const node = await TestNode.start(undefined, [
      ...['--auth-backends', 'internal,oauth2', '--oauth2-resource-server-id', 'posthorn'],
      ...['--oauth2-issuer', await provider(), '--oauth2-timeout', '2 min', '--http-oauth-client-id', 'dashboard'],
    ]);
    t.after(() => node.end());
    await node.declare('orders');
    // The provider is at 127.0.0.1, so the browser treats it as another site.
    const address = `http://localhost:${node.httpPort}`;
    const path = '/queues/%2F/orders';
    const { page } = await lookFromOutside({ address }, path, { provokes: /status of 401|WebSocket connection/ });
    await signOnAs(page, 'nobody');
    await failure(page, 'has no management tag').waitFor();
    await checkFitness(page);
    await signOnAs(page, 'admin');
    await page
      .getByRole('button', { name: /^Publish/ })
      .first()
      .waitFor();
    assert.equal(page.url(), address + path);
    assert.equal(await page.evaluate(() => document.cookie), '');

    // On a slow machine, a token may expire before the page has loaded.
    for (const lifetime of [4, 12, 36]) {
      await provider({ lifetime });
      await page.goto(`${address}/api/oauth/login?return=${encodeURIComponent(path)}`);
      await provider({ lifetime: 3600 });
      const shown = await page.waitForFunction(() => document.querySelector('.shell, .sign-in')?.classList[0]);
      if ((await shown.jsonValue()) === 'shell') break;
    }
    const endOfSession = () => page.evaluate(async () => (await (await fetch('/api/session?optional')).json()).ends_at);
    await until(async () => (await endOfSession()) > Date.now() + 600_000);
    await page.getByRole('heading', { name: 'orders' }).waitFor();

    await signOut(page);
    await provider({ fault: { status: 503, body: '' } });
    await page.getByRole('button', { name: 'Use single sign-on' }).click();
    await failure(page, 'not available').waitFor();
    await signIn(page);
    await page.close();
  },
);

test('1: late responses about a session that has ended do not end the next one', async t => {
  const node = await TestNode.start();
  t.after(() => node.end());
  const { page } = await look(node, '/queues', { provokes: /status of 401|WebSocket connection/ });
  const held: (() => Promise<unknown>)[] = [];
  await page.route(/api\/session/, async route => {
    if (route.request().method() !== 'GET') return route.continue();
    const response = await route.fetch();
    held.push(() => route.fulfill({ response }));
  });
  await signOut(page);
  await until(async () => held.length > 0);
  await signIn(page);
  for (const release of held) await release();
  await visit(page, '/access?see=vhosts');
  await page.getByText('Max queues').waitFor();
  await page.unrouteAll({ behavior: 'ignoreErrors' });
  await page.close();
});

const slapdScript = `
import atexit, json, sys, types, subjects, slapd
directory = slapd.Slapd(types.SimpleNamespace(directory=sys.argv[1], on_exit=atexit.register))
print(json.dumps({"flags": directory.flags(), "password": slapd.PASSWORD}), flush=True)
sys.stdin.read()`;

test('1: an LDAP user signs in by the form, and has the rights of its groups', {
  skip: !existsSync('/usr/sbin/slapd'),
}, async t => {
  const folder = await mkdtemp(join(tmpdir(), 'posthorn-dashboard.'));
  const directory = startServer(t, '/usr/bin/python3', '-B', '-c', slapdScript, folder);
  t.after(() => rm(folder, { recursive: true, force: true }));
  const { flags, password } = JSON.parse(await directory());
  await writeFile(join(folder, 'key'), randomBytes(32).toString('hex'), { mode: 0o600 });
  const node = await TestNode.start(undefined, [...flags, '--store-key-file', join(folder, 'key')]);
  t.after(() => node.end());
  await node.declare('orders');
  const { page } = await look(node, '/queues', {
    user: 'viewer',
    password,
    provokes: /status of 401|WebSocket connection/,
  });
  const declare = page.getByRole('button', { name: /^New queue/ });
  await page.getByText('orders').first().waitFor();
  assert.equal(await declare.count(), 0);
  await signOut(page);
  await signIn(page, 'admin', password);
  await declare.waitFor();
  await visit(page, '/access?see=vhosts');
  await page.getByText('yes', { exact: true }).waitFor();
  await page.close();
});
