// The dashboard with very many actors and queues, and what it takes in memory and bytes. dashboard/bench/costs.ts has the times.

import assert from 'node:assert/strict';
import { after, afterEach, before, describe, test } from 'node:test';
import { closeBrowser, closePages, loaded, look, TestNode, until } from './node';
import { card, markSize, see, withShop } from './picture';
import {
  aQuietShop,
  clickInPicture,
  declareManyQueues,
  memoryOf,
  sortBy,
  stallingBrowser,
  withoutDashboard,
} from './scenarios';
import type { Shop } from './shop';

afterEach(closePages);
after(closeBrowser);

describe('with 10,000 actors', withShop, () => {
  let shop: Shop;
  before(async () => {
    shop = await aQuietShop(10_000);
  });
  after(() => shop.close());

  test('[4] a click in the picture opens the panel of an actor', async () => {
    const page = await see(shop, '/supervision?at=/actors/order');
    const [first, second] = [await clickInPicture(page, 0), await clickInPicture(page, 1)];
    assert.ok(first.name && second.name && first.name !== second.name, `${first.name}, then ${second.name}`);
  });

  test('[18] a browser that reads nothing for a while then gets a picture of now', async t => {
    const browser = await stallingBrowser(shop);
    t.after(browser.close);
    const { older, published, shown } = await browser.stall(4000);
    assert.ok(shown >= published, `${shown} of ${published} messages`);
    assert.ok(older <= 2, 'only the two pictures that were on their way are older');
  });
});

test('[4] with 50,000 actors the page takes below 200 MB, and a mark has 9 px', withShop, async t => {
  const shop = await aQuietShop(50_000);
  t.after(() => shop.close());
  const page = await see(shop);
  await page.getByRole('img', { name: /^50,0\d\d actors/ }).waitFor();
  await shop.charge(25_250, -1);
  await card(page, 'order/25250 is failing').waitFor();
  const size = await markSize(page);
  assert.ok(
    size.every(px => px >= 9 && px < 30),
    `${size} px`,
  );
  const browser = await page.context().browser()!.newBrowserCDPSession();
  const renderers = (await browser.send('SystemInfo.getProcessInfo')).processInfo.filter(
    one => one.type === 'renderer',
  );
  const most = Math.max(
    ...(await Promise.all(
      renderers.map(one =>
        memoryOf(one.id).then(
          used => used || 0,
          () => 0,
        ),
      ),
    )),
  );
  assert.ok(most > 0 && most < 200e6, `${most / 1e6} MB in the process of the page`);
});

test('[24] 50,000 queues are sorted by any column, in fewer than 100 rows that stay under the pointer', async t => {
  const node = await TestNode.start();
  t.after(() => node.end());
  await declareManyQueues(node);
  await node.ask('PUT', 'policies/%2F/few', { pattern: '^queue-777$', definition: { 'max-length': 9 } });
  await node.publish('queue-1', ['one']);
  const { page } = await look(node, '/queues', { width: 1440 });
  await page.getByText('50,000 queues').waitFor();
  const first = page.locator('[data-at="0"] a');
  await page.locator('[data-at="3"]').hover();
  const names = await page.locator('[data-at] a').allInnerTexts();
  await node.publish('queue-100', ['one', 'two']);
  await page.getByRole('row', { name: /^queue-100 classic 2 / }).waitFor();
  assert.deepEqual(await page.locator('[data-at] a').allInnerTexts(), names);
  await page.mouse.move(0, 0);
  await until(async () => (await first.innerText()) === 'queue-100');

  const titles = await page.locator('[role="columnheader"] button').allInnerTexts();
  assert.ok(titles.length >= 10);
  for (const index of titles.keys()) {
    await sortBy(page, index);
    assert.ok((await page.getByRole('row').count()) < 100);
  }
  await page.goto(`${node.address}/queues?sort=-policy`);
  assert.equal(await first.innerText(), 'queue-777');
  await page.locator('[data-at="0"]').press('End');
  await page.locator('[data-at="49999"]').waitFor();
  assert.ok((await page.getByRole('row').count()) < 100);
});

test('[25] the bundle is within its budget, and a node that was built without it says so', withShop, async t => {
  const [full, bare] = [await TestNode.start(), await TestNode.start(withoutDashboard)];
  t.after(() => Promise.all([full.end(), bare.end()]));
  const { page } = await look(full, '/', { provokes: new RegExp(`:${bare.httpPort}/`) });
  await loaded(page);
  await page.locator('.plot svg').first().waitFor();
  const fetched = await page.evaluate(() =>
    performance.getEntriesByType('resource').map(one => new URL(one.name).pathname),
  );
  const first = new Set(['/', ...fetched.filter(path => path.startsWith('/assets/'))]);
  const sizes = new Map([...first].map(path => [path, 0]));
  for (const path of sizes.keys()) {
    const answer = await fetch(full.address + path);
    assert.equal(answer.headers.get('content-encoding'), 'gzip', path);
    sizes.set(path, Number(answer.headers.get('content-length')));
    for (const [, name] of (await answer.text()).matchAll(/"(?:\.|\/assets)\/([\w-]+\.\w+)"/g)) {
      if (!sizes.has(`/assets/${name}`)) sizes.set(`/assets/${name}`, 0);
    }
  }
  assert.ok(sizes.size > first.size + 1);
  const kibOf = (paths: Iterable<string>) => [...paths].reduce((sum, path) => sum + sizes.get(path)!, 0) / 1024;
  assert.ok(kibOf(first) < 90, `${kibOf(first)} KiB for the first page`);
  assert.ok(kibOf(sizes.keys()) < 150, `${kibOf(sizes.keys())} KiB in all`);
  await page.goto(bare.address);
  await page.getByText('This node was built without its dashboard').waitFor();
});
