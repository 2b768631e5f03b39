// Measures the dashboard's CPU cost and its delay for a failure, on three nodes with 50,000 actors and 10,000 queues.

import { spawn } from 'node:child_process';
import { setTimeout as pause } from 'node:timers/promises';
import {
  closePages,
  demoProgram,
  installed,
  loaded,
  look,
  startDemoTraffic,
  TestNode,
  until,
} from '../tests/browser/node';
import { see } from '../tests/browser/picture';
import { loadOf, report, summarize } from './measure';

const pages = process.env.POSTHORN_PAGES?.split(',') ?? [
  '',
  'supervision',
  'queues',
  'actors',
  'workflows',
  'cluster',
  'flow',
];
const rounds = Number(process.env.POSTHORN_ROUNDS ?? 5);
/** Replicated messages per second, on top of the demo's traffic. */
const rate = Number(process.env.POSTHORN_RATE ?? 0);
/** Opening a page costs more than keeping it open, and a node goes on counting for a while after one has closed. */
const settleMs = { open: 2000, closed: 6000, afterFlow: 21_000 };

async function timeFailures(nodes: TestNode[]): Promise<void> {
  const [serving] = nodes as [TestNode];
  const { actors } = await serving.ask<{ actors: { name: string }[] }>(
    'GET',
    'actors/list?prefix=customer/2&node=mq3&count=10',
  );
  const page = await see(serving);
  await page.locator('.reasons button').first().waitFor();
  const cardText = () => page.locator('.reasons button').filter({ hasText: 'cannot credit' }).innerText();
  await report('ms from a failing message on another node to its card', 1000, async nth => {
    await pause(700 + 130 * nth);
    const count = Number(/(\d+) customer actors/.exec(await cardText())![1]) + 1;
    const seen = page.waitForFunction(
      text => document.querySelector('.reasons')?.textContent?.includes(text) && Date.now(),
      `${count} customer actors`,
    );
    const sentAt = Date.now();
    await serving.ask('POST', 'actors/send', { name: actors[nth]!.name, type: 'Credit', body: { points: -1 } });
    return Number(await (await seen).jsonValue()) - sentAt;
  });
  await closePages();
}

/** Each round measures the closed dashboard, and then each page. */
async function compareLoads(nodes: TestNode[]): Promise<void> {
  const loadOfAll = async () => (await Promise.all(nodes.map(loadOf))).reduce((sum, one) => sum + one);
  const closed: number[] = [];
  const open = new Map(pages.map(path => [path, [] as number[]]));
  for (let round = 0; round < rounds; round++) {
    await pause(round > 0 && pages.at(-1) === 'flow' ? settleMs.afterFlow : settleMs.closed);
    closed.push(await loadOfAll());
    for (const [path, loads] of open) {
      await loaded((await look(nodes[0]!, `/${path}`)).page);
      await pause(settleMs.open);
      loads.push(await loadOfAll());
      await closePages();
    }
  }
  console.log(`% of a core for the three nodes, closed: ${closed.map(one => one.toFixed(1)).join(', ')}`);
  for (const [path, loads] of open) {
    console.log(`% of a core with /${path} open: ${loads.map(one => one.toFixed(1)).join(', ')}`);
    summarize(
      `% more CPU with /${path} open`,
      5,
      loads.map((load, round) => (load / closed[round]! - 1) * 100),
    );
  }
}

export async function measureCluster(): Promise<void> {
  const nodes = await TestNode.startCluster(3, () => [], demoProgram);
  const ends: (() => unknown)[] = nodes.map(one => () => one.end());
  try {
    for (const [index, node] of nodes.entries()) {
      const names = Array.from({ length: 3334 }, (_, n) => `tenant.${3 * n + index}.jobs`);
      await node.ask('POST', 'definitions', { queues: names.map(name => ({ name, vhost: '/', durable: true })) });
    }
    ends.push(await startDemoTraffic(nodes, 50_000));
    if (rate > 0) {
      const uri = `amqp://guest:guest@127.0.0.1:${nodes[1]!.amqpPort}`;
      const options = `--rate ${rate} --seconds 3600 --queue-type quorum --queues 6 --producers 6 --consumers 6`;
      const load = spawn(installed('posthorn'), ['bench', '--uri', uri, ...options.split(' ')], { stdio: 'ignore' });
      ends.push(() => load.kill('SIGKILL'));
    }
    await until(async () => {
      const kinds = await nodes[0]!.ask<{ name: string; awake: number }[]>('GET', 'actors/kinds');
      return kinds.some(kind => kind.name === 'customer' && kind.awake >= 50_000);
    });
    await timeFailures(nodes);
    await compareLoads(nodes);
  } finally {
    await closePages();
    for (const end of ends.reverse()) await end();
  }
}
