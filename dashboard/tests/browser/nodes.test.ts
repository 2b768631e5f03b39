// The overview, the tables, events and traces show all three nodes of a cluster, or the chosen one.

import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import type { Page } from 'playwright-core';
import { checkFitness, markup } from './fitness';
import { longTest } from './form';
import { type Holder, hold } from './holder';
import { closeBrowser, closePages, look, TestNode, until, visit } from './node';

let mq1: TestNode;
let mq2: TestNode;
let mq3: TestNode;
let client: Holder;

before(async () => {
  [mq1, mq2, mq3] = (await TestNode.startCluster(3)) as [TestNode, TestNode, TestNode];
  await mq1.keepOnOneNode();
  await mq1.declare('idle');
  await mq2.declare('audit', { 'x-queue-type': 'stream' });
  await mq3.declare(markup);
  await mq3.publish(markup, ['one', 'two', 'three']);
  await mq2.publish('audit', ['a', 'b', 'c', 'd', 'e']);
  client = await hold(mq2.amqpPort, markup, markup, 1);
});
afterEach(closePages);
after(async () => {
  client?.end();
  await closeBrowser();
  await Promise.all([mq1, mq2, mq3].map(one => one?.end()));
});

const choose = (page: Page, label: string) => page.getByLabel('Show nodes').selectOption({ label });
const figuresOf = (page: Page, title: string) => page.locator('.timeline', { hasText: title }).locator('.figures b');

async function shows(texts: () => Promise<string[]>, ...expected: string[]): Promise<void> {
  await until(async () => {
    assert.deepEqual(await texts(), expected);
    return true;
  });
}
const showsRows = (page: Page, ...names: string[]) =>
  shows(() => page.locator('[data-at] a').allInnerTexts(), ...names);
const showsWaiting = (page: Page, count: string) =>
  shows(() => figuresOf(page, 'Queued messages').allInnerTexts(), count);

/** Publishes unroutable messages until `isSeen` returns true. */
const publishUntil = (node: TestNode, isSeen: () => Promise<boolean>) =>
  until(async () => {
    await node.publish('nowhere', ['lost']);
    return isSeen();
  });

test('the overview adds up all nodes without the messages of streams, and a chosen node stays chosen', async () => {
  const { page } = await look(mq1, '/');
  await page.getByText('3 nodes, with 3 queues, 1 connection and 1 consumer.').waitFor();
  await showsWaiting(page, '2');
  const incoming = figuresOf(page, 'Messages per second').first();
  await publishUntil(mq3, async () => Number.parseFloat(await incoming.innerText()) > 0);
  await checkFitness(page);

  await choose(page, 'mq2');
  await showsWaiting(page, '0');
  await page.getByRole('heading', { name: 'Memory on mq2' }).waitFor();
  await page.reload();
  await page.getByText(/^Up for .*, with \d queues?, 1 connection and 0 consumers/).waitFor();
  await page.getByRole('navigation').getByRole('link', { name: 'Queues' }).click();
  assert.equal(await page.getByLabel('Show nodes').inputValue(), 'mq2');
});

longTest('the tables are live without HTTP, cover all nodes or one, and show zeros and names', async () => {
  const { page } = await look(mq1, '/nowhere', { width: 1440 });
  const polled: string[] = [];
  page.on(
    'request',
    one => /api\/(queues|streams|exchanges|connections)($|\?)/.test(one.url()) && polled.push(one.url()),
  );
  await visit(page, '/queues');
  await showsRows(page, markup, 'audit', 'idle');
  await page.getByRole('row', { name: /^idle mq1 classic 0 0 0 0 / }).waitFor();
  await page.getByRole('row', { name: /^audit mq. stream – .*retains 5/ }).waitFor();
  await page.locator('[data-at="2"] .sparkline').waitFor();
  await checkFitness(page);
  await choose(page, 'mq3');
  await page.getByText(/^\d queues? on mq3$/).waitFor();
  assert.ok(!(await page.locator('[data-at] a').allInnerTexts()).includes('idle'));

  await visit(page, '/connections');
  await page.getByText('No connections on mq3').waitFor();
  await choose(page, 'All nodes');
  await page.getByLabel('Filter by name').fill('onerror');
  await page.getByRole('row', { name: `${markup} mq2 AMQP 0-9-1 guest` }).waitFor();
  await checkFitness(page);

  await visit(page, '/streams');
  await page.getByRole('row', { name: /^audit mq. 0 5 / }).waitFor();

  await mq3.ask('PUT', 'exchanges/%2F/void', { type: 'direct', durable: true });
  await visit(page, '/exchanges?name=void');
  const rate = page.locator('[data-at="0"] [role="gridcell"]').last();
  const message = { properties: {}, routing_key: '', payload: '', payload_encoding: 'string' };
  const isDropping = async () => {
    await mq3.ask('POST', 'exchanges/%2F/void/publish', message);
    return Number.parseFloat(await rate.innerText()) > 0;
  };
  await until(isDropping);
  await choose(page, 'mq2');
  await until(async () => !(await isDropping()));
  assert.deepEqual(polled, []);

  await visit(page, '/streams/%2F/audit');
  await page.getByRole('heading', { name: 'Retained messages' }).waitFor();
});

longTest('a trace starts on all nodes, and goes on at the node that owns the queue', async t => {
  await mq3.declare('traced');
  await mq3.ask('POST', 'trace', { queue: 'other' });
  await assert.rejects(mq1.ask('POST', 'trace?node=*', {}), /409.*still running on 'mq3'/);
  assert.equal((await mq2.ask<{ state: string }>('GET', 'trace')).state, 'none');
  await mq3.ask('DELETE', 'trace');

  const { page } = await look(mq1, '/trace');
  await page.getByLabel('Queue or actor').fill('traced');
  await page.getByRole('button', { name: 'Start' }).click();
  await page.getByText('No matching message yet').waitFor();
  await until(async () => (await mq2.ask<{ state: string }>('GET', 'trace')).state === 'watching');
  await until(() => mq2.ask('GET', 'queues/%2F/traced'));
  t.after((await hold(mq3.amqpPort, markup, 'traced', 1)).end);
  await mq2.publish('traced', ['one']);
  await page.getByRole('row', { name: /^mq2 1 .*routed traced/ }).waitFor();
  await page.getByRole('row', { name: /^mq3 1 .*(synced|delivered) traced/ }).click();
  await page.getByRole('heading', { name: 'Message 1 on mq3' }).waitFor();
  await page.getByRole('list', { name: 'Stages' }).getByText('by node mq2').waitFor();
  await page.getByText(`to ${markup} (127.0.0.1:`).waitFor();
  await checkFitness(page);
  await page.getByRole('button', { name: 'Stop' }).click();
  await until(async () => (await mq3.ask<{ state: string }>('GET', 'trace')).state === 'ended');
  await mq3.ask('DELETE', 'queues/%2F/traced');
});

test('the API merges events and health only when a request names nodes', async () => {
  const nodesIn = async (path: string) =>
    [...new Set((await mq1.ask<{ node?: string }[]>('GET', path)).map(one => one.node))].sort();
  await until(async () => isDeepStrictEqual(await nodesIn('events?count=1000&node=*'), ['mq1', 'mq2', 'mq3']));
  assert.deepEqual(await nodesIn('events?node=mq2'), ['mq2']);
  assert.deepEqual(await nodesIn('events'), [undefined]);
  assert.deepEqual(await nodesIn('health/now?node=*'), ['mq1', 'mq2', 'mq3']);
  assert.equal((await mq1.ask<unknown[]>('GET', 'events?count=2&node=*')).length, 2);
  await assert.rejects(mq1.ask('GET', 'events?node=mq9'), /404.*mq9/);
  await assert.rejects(mq1.ask('GET', 'events?node=mq2&count=0'), /400.*count/);
  const waiting = async (node: string) =>
    (await mq1.ask<{ waiting: number[] }>('GET', `health/history?node=${node}`)).waiting.at(-1);
  await until(async () => (await waiting('*')) === 2 && (await waiting('mq3')) === 2);
  assert.equal(await waiting('mq2'), 0);
});

longTest('a node is killed while the pages are open: its events and its queued messages stay', async () => {
  const overview = (await look(mq1, '/')).page;
  const { page } = await look(mq1, '/events?name=node+started');
  const starts = (node: string) => page.getByRole('row', { name: `${node} node started` });
  for (const node of ['mq1', 'mq2', 'mq3']) await starts(node).waitFor();
  await showsWaiting(overview, '2');

  await mq3.stop('SIGKILL');
  await overview.getByText(/^2 of 3 nodes, .* Queued messages include 2 last seen on mq3/).waitFor();
  await showsWaiting(overview, '2');
  await page.getByText(/Incomplete: .*mq3/).waitFor();
  assert.equal(await starts('mq3').count(), 1);
  await checkFitness(page);
  await choose(overview, 'mq3 (down)');
  await overview.getByText('mq3 does not report its metrics.').waitFor();

  await mq3.run();
  await starts('mq3').nth(1).waitFor();
  await overview.getByText(/^Up for /).waitFor();
  await choose(page, 'mq2');
  await starts('mq2').waitFor();
  await starts('mq1').waitFor({ state: 'detached' });
});
