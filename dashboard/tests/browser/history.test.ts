// The history of queues, kinds and nodes, and the contents of groups, on three real nodes.

import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import { checkFitness, markup } from './fitness';
import { longTest } from './form';
import { closeBrowser, closePages, demoProgram, guest, look, TestNode, until, visit } from './node';

type Metric = 'in' | 'out' | 'depth' | 'p99_us' | 'cpu_percent';
interface History {
  step_ms: number;
  series: Record<Metric, (number | null)[]>[];
  warnings: string[];
}

let nodes: TestNode[] = [];
let mq1: TestNode;
let group = 0;
const encoded = encodeURIComponent(markup);
const ofQueue = `of=queue&name=${encoded}`;

const historyOf = (query: string) => mq1.ask<History>('GET', `history?${query}`);
const sum = (points: (number | null)[]) => points.reduce<number>((all, one) => all + (one ?? 0), 0);
const received = async (query: string) => Math.round(sum((await historyOf(query)).series[0]!.in) * 10);
const chart = (page: Page, title: string) => page.locator('.timeline', { hasText: title });
const figures = (page: Page, title: string) => chart(page, title).locator('.figures');

/** Publishes with this leader until it has recorded a message: after an election, it has to lead again first. */
async function recordOn(leader: string): Promise<void> {
  let isPublished = false;
  await until(async () => {
    if ((await mq1.ask<{ leader: string }>('GET', `queues/%2F/${encoded}`)).leader !== leader) {
      isPublished = false;
      await mq1.ask('POST', 'cluster/transfer', { group, to: leader });
      return false;
    }
    if (!isPublished) {
      await mq1.publish(markup, ['one', 'two', 'three']);
      await mq1.ask('POST', `queues/%2F/${encoded}/get`, { count: 1, ackmode: 'ack_requeue_false', encoding: 'auto' });
    }
    isPublished = true;
    return (await received(`${ofQueue}&node=${leader}`)) > 0;
  });
}

before(async () => {
  nodes = await TestNode.startCluster(3, undefined, demoProgram);
  mq1 = nodes[0]!;
  await mq1.declare(markup, { 'x-queue-type': 'quorum' });
  group = (await mq1.ask<{ group: number }>('GET', `queues/%2F/${encoded}`)).group;
  for (let id = 0; id < 12; id++) {
    await until(async () => {
      const options = { method: 'POST', headers: { Authorization: guest }, body: '{"points": 1}' };
      return (await fetch(`${mq1.address}/actors/customer/${id}/Credit`, options)).ok;
    });
  }
  // No page is open while the nodes record this.
  await recordOn('mq2');
  await recordOn('mq3');
});
afterEach(closePages);
after(() => Promise.all([closeBrowser(), ...nodes.map(one => one.end())]));

test('the history of a queue is merged from its leaders, and that of a kind from its shards', async () => {
  for (const query of [ofQueue, 'of=kind&name=customer']) {
    await until(async () => {
      const parts = await Promise.all(['mq1', 'mq2', 'mq3'].map(node => received(`${query}&node=${node}`)));
      return parts.filter(one => one > 0).length > 1 && sum(parts) === (await received(query));
    });
    await until(async () => sum((await historyOf(query)).series[0]!.p99_us) > 0);
  }
  assert.ok((await received('of=kind&name=customer')) >= 12);
  await until(async () => (await historyOf(ofQueue)).series[0]!.depth.at(-1)! >= 4);
  const batch = await historyOf(`${ofQueue}&name=unknown&metric=depth&range=1d`);
  assert.equal(batch.step_ms, 900_000);
  assert.ok(batch.series[0]!.depth.at(-1)! >= 4);
  assert.deepEqual(batch.series[1]!.depth, Array(96).fill(null));
});

test('wrong requests get a reason, and a user sees only the history of its own virtual hosts', async () => {
  await assert.rejects(historyOf('of=exchange&name=a'), /400.*of must be one of queue, kind, node/);
  await assert.rejects(historyOf('of=queue&name=a&range=2h'), /400.*range must be one of/);
  await assert.rejects(historyOf('of=queue'), /400.*'name'/);
  await assert.rejects(historyOf(`of=queue${'&name=a'.repeat(101)}`), /400.*100 times/);
  await assert.rejects(mq1.ask('GET', 'cluster/groups/999999/queues'), /404.*there is no group/);
  await mq1.ask('PUT', 'users/clerk', { password: 'word', tags: 'management' });
  const headers = { Authorization: `Basic ${btoa('clerk:word')}` };
  const status = async (query: string) => (await fetch(`${mq1.address}/api/history?${query}`, { headers })).status;
  assert.equal(await status(ofQueue), 404);
  assert.equal(await status('of=kind&name=customer'), 401);
  assert.equal(await status('of=node&name=mq1'), 401);
});

longTest('the overview shows an hour or a day of all nodes', async () => {
  const { page } = await look(mq1, '/');
  for (const [label, step] of Object.entries({ '1 hour': 60_000, '1 day': 900_000 })) {
    const answered = page.waitForResponse(new RegExp(`health/history.*step=${step}`));
    await page.getByRole('button', { name: label }).click();
    assert.ok((await answered).ok());
    await chart(page, 'Turns per second').locator('path[d^=M]').first().waitFor({ state: 'attached' });
  }
  await checkFitness(page);
});

longTest('the page Nodes shows the load of each node, and what each group contains', async () => {
  const inGroup = () => mq1.ask<{ total: number }>('GET', `cluster/groups/${group}/queues`);
  for (let number = 0; (await inGroup()).total < 4; number++)
    await mq1.declare(`orders.${number}`, { 'x-queue-type': 'quorum' });

  const { page } = await look(mq1, '/cluster');
  const card = page.getByRole('listitem', { name: 'mq3' });
  await card.getByRole('img', { name: /CPU: at most [\d.]+ %/ }).waitFor();
  await card.getByRole('img', { name: /in\/s: at most (?!0$)/ }).waitFor();
  const asked = page.waitForRequest(/history\?of=node&range=15m&name=mq3/);
  await page.getByLabel('Node of the charts').selectOption('mq3');
  await asked;
  await figures(page, 'CPU')
    .getByText(/^[\d.]+ %$/)
    .waitFor();

  const groups = page.getByRole('table', { name: 'Raft groups' });
  assert.equal(await groups.getByRole('link', { name: 'customer' }).count(), 6);
  await groups.getByRole('row', { name: markup }).getByRole('button', { name: 'and 1 more…' }).click();
  const sheet = page.getByRole('dialog');
  await sheet.getByText('4 queues').waitFor();
  await checkFitness(page);
  await sheet.getByLabel('Name contains').fill('<img');
  await sheet.getByText('1 queue', { exact: true }).waitFor();
  await sheet.getByRole('link', { name: markup }).click();
  await page.getByRole('heading', { name: markup }).waitFor();
});

longTest('a queue has a sparkline and charts for three ranges, which say when a node is missing', async () => {
  const { page } = await look(mq1, '/queues');
  await page
    .getByRole('row', { name: markup })
    .getByRole('img', { name: /at most (?!0$)/ })
    .waitFor();
  await visit(page, `/queues/%2F/${encoded}`);
  const { messages } = await mq1.ask<{ messages: number }>('GET', `queues/%2F/${encoded}`);
  await figures(page, 'Queued messages').getByText(String(messages), { exact: true }).waitFor();
  await chart(page, 'Queued messages').locator('.plot').hover();
  await chart(page, 'Time in the queue').locator('header time').waitFor();
  await page.mouse.move(0, 0);
  await chart(page, 'Time in the queue').locator('header time').waitFor({ state: 'detached' });
  for (const [label, range] of Object.entries({ '1 hour': '1h', '1 day': '1d' })) {
    const answered = page.waitForResponse(new RegExp(`history.*range=${range}`));
    await page.getByRole('button', { name: label }).click();
    assert.ok((await answered).ok());
    await chart(page, 'Time in the queue').locator('path[d^=M]').first().waitFor({ state: 'attached' });
  }
  await checkFitness(page);

  await nodes[1]!.stop('SIGKILL');
  await page.getByText("What node 'mq2' has recorded is missing").waitFor();
  assert.ok((await received(ofQueue)) >= 3);
});
