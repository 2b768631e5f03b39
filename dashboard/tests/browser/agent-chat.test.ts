// Two browsers use examples/agent-chat on three nodes, and end with exactly the stored answer after each kind of fault.

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import type { Browser, Page } from 'playwright-core';
import { copyExample, nginxProgram, paceModel, sdk, startNginx, startProgram, untilServing } from './agent-chat';
import { markup } from './fitness';
import { longTest } from './form';
import { freePort, launchBrowser, TestNode, until } from './node';

const answerLine = 'li:nth-child(2)';
const question = `@agent refund order 42 ${markup}`;

const answerOn = async (page: Page): Promise<string> => (await page.locator(`${answerLine} .text`).textContent()) ?? '';

/** Waits until each reader has one call's first words, and nothing else. Returns them. */
function untilWords(count: number, ...readers: (() => Promise<string>)[]): Promise<string> {
  return until(async () => {
    const texts = await Promise.all(readers.map(read => read()));
    for (const text of texts) assert.equal(text.split(' ').length - 1, count, `not ${count} words: ${texts.join('|')}`);
    assert.equal(new Set(texts).size, 1, texts.join('|'));
    return texts[0];
  });
}

/** The page has built its text from the output: it only marks an answer as complete at the output's end. */
async function checkAnswer(page: Page, stored: string): Promise<void> {
  await page.locator(`${answerLine}[aria-busy=false]`).waitFor();
  assert.equal(await answerOn(page), stored);
}

/** Follows the answer with the browser's own `EventSource`. */
async function followEvents(page: Page, origin: string, run: string) {
  const state = await page.evaluateHandle(async address => {
    const source = new EventSource(`${address}?access_token=${await (await fetch('/token')).text()}`);
    const state = { source, pieces: [] as { attempt: number; value: string }[], end: '' };
    source.onmessage = ({ data }) => {
      const event = JSON.parse(data);
      if (event.type === 'value') state.pieces.push(event);
      else if (event.type === 'end') state.end = event.state;
      else state.pieces = state.pieces.filter(one => event.type === 'retract' && one.attempt !== event.attempt);
    };
    return state;
  }, `${origin}/actors/${run}/outputs/text`);
  return {
    text: () => state.evaluate(({ pieces }) => pieces.map(one => one.value).join('')),
    /** Empty until the browser has stopped reconnecting. */
    end: () => state.evaluate(({ source, end }) => (source.readyState === source.CLOSED ? end || 'none' : '')),
  };
}

async function playFaults(t: TestContext, isBehindNginx: boolean): Promise<void> {
  const folder = await copyExample(t);
  const pace = await paceModel(t, folder);
  const tokenPorts = [await freePort(), await freePort(), await freePort()];
  // Anna's server issues short tokens. Those of Bob's server last, so no new connection hides a read that hangs.
  const siteWith = async (tokenMs: number) => {
    const application = await freePort();
    const port = isBehindNginx ? await freePort() : application;
    return { tokenMs, application, port, origin: `http://127.0.0.1:${port}` };
  };
  const sites = { anna: await siteWith(3000), bob: await siteWith(600_000) };
  const origins = isBehindNginx ? [] : ['--tokens-allow-origins', `${sites.anna.origin},${sites.bob.origin}`];
  const nodes = await TestNode.startCluster(3, n => ['--tokens', `127.0.0.1:${tokenPorts[n]}`, ...origins]);
  t.after(() => Promise.all(nodes.map(async one => one.stop('SIGKILL').then(() => one.end()))));
  // The tokens of guest are not valid through a proxy.
  const login = isBehindNginx ? { POSTHORN_USER: 'chat', POSTHORN_PASSWORD: 'chat' } : {};
  if (isBehindNginx) {
    await nodes[0]!.ask('PUT', 'users/chat', { password: 'chat', tags: '' });
    await nodes[0]!.ask('PUT', 'permissions/%2F/chat', { configure: '.*', write: '.*', read: '.*' });
  }
  const killWorker = startProgram(t, folder, 'worker.ts', nodes, login);
  const urls = tokenPorts.map(port => `ws://127.0.0.1:${port}`);
  for (const { application, tokenMs } of Object.values(sites)) {
    const more = { PORT: application, TOKEN_MS: tokenMs, TOKENS_URL: isBehindNginx ? '/ws' : urls.join() };
    startProgram(t, folder, 'server.ts', nodes, { ...more, ...login });
  }
  const browsers = await Promise.all([launchBrowser(), launchBrowser()]);
  t.after(() => Promise.all(browsers.map(one => one.close())));
  for (const { application } of Object.values(sites)) await untilServing(application);
  if (isBehindNginx) await startNginx(t, folder, tokenPorts, Object.values(sites));
  // Once the leaders are spread evenly, none moves by itself.
  await until(async () => {
    const shards = await nodes[0]!.ask<{ leader: string | null }[]>('GET', 'actors/shards?name=answer');
    const led = ['mq1', 'mq2', 'mq3'].map(name => shards.filter(one => one.leader === name).length);
    return shards.length > 0 && shards.every(one => one.leader) && Math.max(...led) - Math.min(...led) <= 1;
  });

  const errors: string[] = [];
  const pageOf = async (browser: Browser, username: string) => {
    const page = await browser.newPage({ httpCredentials: { username, password: username } });
    page.on('pageerror', error => errors.push(`${username}: ${error.message}`));
    page.setDefaultTimeout(60_000);
    return page;
  };
  const say = async (page: Page, line: string) => {
    await page.getByLabel('Your line').fill(line);
    await page.getByRole('button', { name: 'Send' }).click();
  };
  /** Decides the nodes that a page connects to after its next load. */
  const direct = async (page: Page, url: string[]) => {
    if (isBehindNginx) return;
    await page.route('**/session', async route =>
      route.fulfill({ json: { ...(await (await route.fetch()).json()), url } }),
    );
  };
  const runOf = async (line: string) => `answer/lobby.${await anna.locator(line).getAttribute('id')}`;
  const leaderOfRun = async () => {
    const { actors } = await nodes[0]!.ask<{ actors: { node: string }[] }>('GET', `actors/list?prefix=${run}`);
    return Number(actors[0]!.node.slice(2)) - 1;
  };

  const anna = await pageOf(browsers[0], 'anna');
  await anna.goto(sites.anna.origin);
  await anna.getByText('Connected as anna').waitFor();
  pace.allow(3);
  await say(anna, question);
  const annas = () => answerOn(anna);
  await untilWords(3, annas);
  const run = await runOf(answerLine);

  // Bob stays on a node that survives. A page with a planted defect, which ignores retractions, is beside him.
  const leader = await leaderOfRun();
  const survivor = (leader + 1) % 3;
  const bob = await pageOf(browsers[1], 'bob');
  const defective = await pageOf(browsers[1], 'bob');
  const script = await readFile(join(folder, 'page.js'), 'utf8');
  const body = script.replace('piece.attempt !== event.attempt', 'true');
  await defective.route('**/page.js', route => route.fulfill({ body, contentType: 'text/javascript' }));
  for (const page of [bob, defective]) {
    await direct(page, [urls[survivor]!]);
    await page.goto(sites.bob.origin);
  }
  const bobs = () => answerOn(bob);
  const events = await followEvents(bob, isBehindNginx ? '' : `http://127.0.0.1:${tokenPorts[survivor]}`, run);
  // The model waits, so a proxy that buffers would hold these words back forever.
  await untilWords(3, annas, bobs, events.text, () => answerOn(defective));

  // Anna's token expires, and her server hands out that same token until the node has refused it.
  const expired = await (await anna.waitForResponse('**/token')).text();
  let handedOut = 0;
  await anna.route('**/token', route => {
    handedOut++;
    return route.fulfill({ body: expired });
  });
  await until(async () => handedOut >= 2);
  pace.allow(7);
  await untilWords(7, bobs, events.text);
  await untilWords(3, annas);
  await anna.unroute('**/token');
  await untilWords(7, annas, bobs);

  // She reloads while words arrive. From now on she has a lasting token, and is on the leader's node.
  const lasting = await (await anna.request.get(`${sites.bob.origin}/token`)).text();
  await anna.route('**/token', route => route.fulfill({ body: lasting }));
  await direct(anna, [urls[leader]!, ...urls.filter((_, n) => n !== leader)]);
  pace.allow(11);
  await anna.reload();
  await untilWords(11, annas, bobs, events.text);

  // The worker dies while it writes. The next attempt is held at fewer words, so the first one's must be gone.
  pace.allow(16);
  await until(async () => (await bobs()).split(' ').length > 12);
  await killWorker();
  pace.allow(4);
  startProgram(t, folder, 'worker.ts', nodes);
  await untilWords(4, annas, bobs, events.text);

  // The leader dies while the second attempt writes.
  const killed = await leaderOfRun();
  assert.notEqual(killed, survivor, "the leader has moved to Bob's node");
  const callsBefore = pace.calls;
  pace.allow(16);
  await until(async () => (await bobs()).split(' ').length > 5);
  await nodes[killed]!.stop('SIGKILL');
  pace.allow(Number.POSITIVE_INFINITY);

  for (const page of [anna, bob]) await page.getByText('The agent wants to refund order 42.').waitFor();
  assert.ok(pace.calls > callsBefore, 'the attempt has outlived its leader');
  // Only her token keeps Anna from approving, once she has enabled the button.
  const approve = (page: Page) => page.getByRole('button', { name: 'Approve' });
  await approve(anna).evaluate(button => button.removeAttribute('disabled'));
  const statuses = await anna.getByRole('status').evaluateHandle(status => {
    const seen: string[] = [];
    new MutationObserver(() => seen.push(status.textContent)).observe(status, { childList: true });
    return seen;
  });
  await approve(anna).click();
  await until(async () => assert.match((await statuses.jsonValue()).join(), /token does not allow/) ?? true);
  await approve(bob).click();

  type Line = { by: string; text?: string; approvedBy?: string };
  const stored = await until(async () => {
    const { state } = await nodes[survivor]!.ask<{ state: { lines: Line[] } }>('GET', 'actors/inside?name=chat/lobby');
    return state.lines[1]?.text ? state.lines : null;
  });
  const answer = stored[1]!.text!;
  assert.deepEqual([stored.length, stored[0]!.by, stored[1]!.approvedBy], [2, 'anna', 'bob']);
  assert.match(answer, /^[^[]+ repeated\. \n\[Approved by bob\]\n[^[]+ on its way back\.[^[]+ repeated\. $/);
  await checkAnswer(anna, answer);
  await checkAnswer(bob, answer);
  await assert.rejects(checkAnswer(defective, answer), assert.AssertionError);
  assert.equal(await until(events.end), 'completed');
  assert.equal(await events.text(), answer);

  // The watch of the chat has survived too.
  await say(bob, 'Thank you');
  for (const page of [anna, bob]) {
    await page.getByText('Thank you', { exact: true }).waitFor();
    assert.deepEqual(await page.locator('ol .text').allTextContents(), [question, answer, 'Thank you']);
    assert.deepEqual(await page.locator('ol b').allTextContents(), ['anna', 'agent', 'bob']);
    assert.equal(await approve(page).count(), 0);
  }

  // A chat that was forgotten repeats no id, so open pages show its new lines and a new run answers.
  await nodes[survivor]!.ask('POST', 'actors/forget', { name: 'chat/lobby' });
  await say(bob, '@agent refund order 7');
  for (const page of [anna, bob]) await page.getByText('The agent wants to refund order 7.').waitFor();

  // A run that is cancelled while it awaits approval leaves no busy line and no buttons, also after a reload.
  await nodes[survivor]!.ask('POST', `workflows/${await runOf('li:last-child')}/cancel`, {});
  await anna.reload();
  for (const page of [anna, bob]) {
    await page.locator('li[aria-busy=false]', { hasText: 'was cancelled' }).waitFor();
    await approve(page).waitFor({ state: 'hidden' });
  }
  assert.deepEqual(errors, []);
}

test('two browsers end with the stored answer after a reload, an expired token, and kills of worker and leader', t =>
  playFaults(t, false));

longTest('the same holds behind nginx', { skip: !existsSync(nginxProgram) && 'nginx is not installed' }, t =>
  playFaults(t, true),
);

test('the example and its page have the right types', async t => {
  const options = '--noEmit --strict --skipLibCheck --checkJs --module nodenext --target es2022 --types node';
  const files = ['--typeRoots', join(sdk, 'node_modules/@types'), 'worker.ts', 'server.ts', 'page.js'];
  const { status, stdout } = spawnSync(join(sdk, 'node_modules/.bin/tsc'), [...options.split(' '), ...files], {
    cwd: await copyExample(t),
    encoding: 'utf8',
  });
  assert.deepEqual([status, stdout], [0, '']);
});
