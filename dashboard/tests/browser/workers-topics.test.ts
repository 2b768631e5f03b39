// Workers and Kafka topics in the supervision tree and the flow map. The browser is on mq1, and the workers are on mq2.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { promisify } from 'node:util';
import type { Page } from 'playwright-core';
import { checkFitness, markup } from './fitness';
import { boxOf, entryOf, untilRate } from './flow-map';
import { longTest } from './form';
import { closeBrowser, closePages, freePort, look, startDemoWorker, TestNode, until, visit } from './node';
import { panel, see } from './picture';

let nodes: TestNode[] = [];
let node: TestNode;
let folder: string;
let killWorker = () => {};
const ports: number[] = [];

const processes = `
[[workers.process]]
name = "billing"
command = ${JSON.stringify([process.execPath, 'tests/browser/subscriptions.mjs'])}

[[workers.process]]
name = "broken"
command = ["false"]
max_restarts = 4
`;

function kcat(client: string, options: string[], input?: string) {
  const all = ['-b', `127.0.0.1:${ports[0]}`, '-X', `client.id=${client}`, ...options];
  const running = promisify(execFile)('kcat', all, { timeout: 30_000 });
  running.child.stdin!.end(input);
  return running;
}

const produce = () => kcat('shop', ['-P', '-t', 'reviews', '-K', '='], 'aida={"stars": 4}\n');
const consume = () => kcat('reader', ['-X', 'auto.offset.reset=earliest', '-e', '-G', markup, 'reviews']);
const workers = () => node.ask<{ id: string; name: string }[]>('GET', 'workers');

async function openInTree(name: RegExp, at: string): Promise<Page> {
  const page = await see(node, `/supervision?at=${at}`, { provokes: /status of 404/ });
  await page.getByRole('button', { name: 'List' }).click();
  await page.getByRole('treeitem', { name }).first().click();
  return page;
}

before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'posthorn-dashboard.'));
  const config = join(folder, 'node.toml');
  await writeFile(config, processes);
  while (ports.length < 3) ports.push(await freePort());
  nodes = await TestNode.startCluster(3, index => [
    '--kafka',
    `127.0.0.1:${ports[index]}`,
    ...(index === 1 ? ['--config', config] : []),
  ]);
  node = nodes[0]!;
  await node.ask('PUT', 'topics/%2F/reviews', { partition_count: 3 });
  await node.declare('archive');
  await node.ask('POST', 'bindings/%2F/e/reviews/q/archive', {});
  killWorker = startDemoWorker(nodes[1]!);
  await until(async () => (await workers()).length === 2);
});
afterEach(closePages);
after(async () => {
  killWorker();
  await Promise.all([closeBrowser(), ...nodes.map(one => one.end())]);
  await rm(folder, { recursive: true });
});

test('the map leads from a producer through a topic and its feeds to a worker, and has supervised processes', async () => {
  const { page } = await look(node, '/flow?view=list');
  await untilRate(page, 'reviews', 'from shop', produce);
  await untilRate(page, 'reviews', 'to archive', produce);
  await untilRate(page, 'reviews', 'to rating', produce);
  await untilRate(page, 'rater', 'from rating', produce);
  await page.getByRole('button', { name: 'Map' }).click();
  await boxOf(page, 'billing.1').getByText('1 worker of').waitFor();
  await boxOf(page, 'broken.1').getByText('1 process down').waitFor();
  assert.equal(await boxOf(page, 'reviews-0').count(), 0);
  assert.equal(await boxOf(page, 'reviews').getAttribute('href'), '/topics/%2F/reviews');
  assert.equal(await boxOf(page, 'rater').getAttribute('href'), '/services/ratings');
  await checkFitness(page);
});

test('without roles=all, the API has a topic as an exchange with queues, and no worker', async () => {
  for (const query of ['', 'role=exchange&name=reviews', 'role=queue&name=reviews-0']) {
    const { boxes } = await node.ask<{ boxes: { role: string; name: string }[] }>('GET', `flow?${query}`);
    const roleOf = (name: string) => boxes.find(box => box.name === name)?.role;
    assert.deepEqual(['reviews', 'reviews-0', 'rater'].map(roleOf), ['exchange', 'queue', undefined]);
  }
});

longTest('the tree has workers and processes, and killing a worker there makes it connect again', async () => {
  const idOfRater = async () => (await workers()).find(one => one.name === 'rater')!.id;
  const first = await idOfRater();
  const page = await openInTree(/ratings@rater/, '/workers');
  await page.getByRole('treeitem', { name: /@billing\.1/ }).waitFor();
  await panel(page).getByText('on mq2').waitFor();
  await panel(page).getByRole('link', { name: 'ratings' }).waitFor();
  await page.getByRole('button', { name: 'Kill…' }).click();
  await page.getByRole('button', { name: 'Kill ratings@rater' }).click();
  await page.getByText('The connection of ratings@rater was closed').waitFor();
  await until(async () => (await idOfRater()) !== first);
  await panel(await openInTree(/billing\.1/, '/processes'))
    .getByText('process', { exact: true })
    .waitFor();
});

longTest('a topic has its consumer groups in the map, and all its neighbours and partitions in the tree', async () => {
  await until(() => produce().then(consume));
  const { page: map } = await look(node, '/flow', { width: 390 });
  await entryOf(map, markup).getByText('0 behind').waitFor();
  await produce();
  await entryOf(map, markup).getByText('1 behind').waitFor();

  const page = await openInTree(/reviews/, '/topics');
  const part = (name: string) => panel(page).getByRole('region', { name, exact: true });
  await part('Consumer groups').getByText('1 behind').waitFor();
  await part('Feeds').getByText('archive').waitFor();
  await until(() => produce().then(() => part('Producers').getByText('shop').isVisible()));
  await consume();
  await part('Consumers').getByText('reader').waitFor();
  await untilRate(map, markup, 'from reviews', () => produce().then(consume));
  await checkFitness(page);
  await panel(page)
    .getByRole('button', { name: /reviews-\d/ })
    .first()
    .click();
  await panel(page).getByText('partition', { exact: true }).waitFor();
});

longTest('a killed worker leaves the tree, and its kind waits in the map until another connects', async () => {
  const page = await openInTree(/ratings@rater/, '/workers');
  killWorker();
  await panel(page).getByText('It no longer exists').waitFor();
  await until(async () => JSON.stringify(await nodes[1]!.ask('GET', 'actors/events')).includes('the worker was lost'));
  await produce();
  await visit(page, '/flow');
  await boxOf(page, 'rating').getByText('no worker').waitFor();
  await boxOf(page, 'rating')
    .getByText(/[1-9]\d* waiting/)
    .waitFor();
  killWorker = startDemoWorker(node);
  await boxOf(page, 'rating')
    .getByText(/^\s*0 waiting/)
    .waitFor();
  await boxOf(page, 'rater').getByText('1 worker of ratings').waitFor();
});
