// Prints medians of the dashboard's response times and of what it costs the node. See dashboard/README.md.

import { closeBrowser, closePages, look, TestNode } from '../tests/browser/node';
import { firstDrawing, see } from '../tests/browser/picture';
import * as scenarios from '../tests/browser/scenarios';
import { measureCluster } from './cluster';
import { loadOf, report, watchMs } from './measure';

const cleanups: (() => unknown)[] = [];

async function aNode(program?: string): Promise<TestNode> {
  const node = await TestNode.start(program);
  cleanups.push(() => node.end());
  return node;
}

async function aShop(orders: number) {
  const shop = await scenarios.aQuietShop(orders);
  cleanups.push(() => shop.close());
  return shop;
}

async function cleanUp(): Promise<void> {
  try {
    await closePages();
  } finally {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  }
}

const cases: Record<string, () => Promise<unknown>> = {
  async overview() {
    const node = await aNode();
    await report('[1] ms from signing in to the overview', 1000, async () => {
      await closePages();
      return scenarios.signInToOverview(node);
    });
  },

  async failure() {
    await report('[2] ms from a failing message to its label and card', 300, async () => {
      await cleanUp();
      const shop = await aShop(300);
      const { sentAt, seenAt } = await scenarios.failOrder(shop, await see(shop));
      return seenAt - sentAt;
    });
  },

  async click() {
    const page = await see(await aShop(10_000), '/supervision?at=/actors/order');
    await report(
      '[4] ms from a click to the panel',
      100,
      async nth => (await scenarios.clickInPicture(page, nth)).took,
    );
  },

  async load() {
    const page = await see(await aShop(50_000));
    await report('[4] ms to load 50,000 actors', 3000, async () => {
      await page.reload();
      await firstDrawing(page);
      return page.evaluate(() => performance.now());
    });
  },

  async empty() {
    const node = await aNode();
    await scenarios.loadMillion(node, 'fill');
    const { page } = await look(node, '/queues/%2F/million');
    await report('[10] ms to empty a million messages', 1000, () => scenarios.emptyAndUndo(node, page));
  },

  async stall() {
    const browser = await scenarios.stallingBrowser(await aShop(10_000));
    cleanups.push(browser.close);
    await report(
      '[18] MiB for a browser that reads nothing',
      2,
      async () => (await browser.stall(watchMs)).grown / 2 ** 20,
    );
  },

  async idle() {
    const shop = await aShop(10_000);
    const closed = await report('[19] % of a core, closed', 0.5, () => loadOf(shop));
    const page = await see(shop);
    await report('[19] % of a core more, open', 1, async () => (await loadOf(shop)) - closed);
    // A browser without a screen hides no tab by itself.
    await page.evaluate(() => {
      Object.defineProperty(document, 'hidden', { value: true });
      document.dispatchEvent(new Event('visibilitychange'));
    });
    await report('[19] % of a core more, hidden', 0.1, async () => (await loadOf(shop)) - closed);
  },

  async closed() {
    const [full, bare] = [await aNode(), await aNode(scenarios.withoutDashboard)];
    await see(full);
    await closePages();
    await report('[19] % of a core more than a node without a dashboard', 0.02, async () => {
      const [closed, without] = await Promise.all([loadOf(full), loadOf(bare)]);
      return closed - without;
    });
  },

  cluster: measureCluster,

  async sort() {
    const node = await aNode();
    await scenarios.declareManyQueues(node);
    const { page } = await look(node, '/queues', { width: 1440 });
    await page.getByText('50,000 queues').waitFor();
    for (const [column, title] of (await page.locator('[role="columnheader"] button').allInnerTexts()).entries()) {
      await report(`[24] ms to sort 50,000 queues by ${title}`, 300, () => scenarios.sortBy(page, column));
    }
  },
};

try {
  for (const name of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(cases)) {
    const run = cases[name];
    if (!run) throw new Error(`There is no case ${name}. The cases are: ${Object.keys(cases).join(', ')}`);
    await run().finally(cleanUp);
  }
} finally {
  await closeBrowser();
}
