// Measures what the dashboard costs the browser and the node, in time, memory and bytes.
//
// [18] and [19] watch for a few seconds; with POSTHORN_WATCH_SECONDS=60 they watch for as long as the promise says.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { dirname, join } from 'node:path';
import { after, afterEach, before, describe, test } from 'node:test';
import { setTimeout as watchFor } from 'node:timers/promises';
import { closeBrowser, closePages, freePort, installed, loaded, look, staysBelow, TestNode, until } from './node';
import { card, firstDrawing, markSize, see, withShop } from './picture';
import { Shop, shopProgram } from './shop';

const watchMs = Number(process.env.POSTHORN_WATCH_SECONDS ?? 4) * 1000;
const withoutDashboard = join(dirname(shopProgram ?? ''), 'posthornd_without_dashboard');

afterEach(closePages);
after(closeBrowser);

/** Gives the bytes that a process has to itself. */
async function memoryOf(pid: number): Promise<number> {
  return Number(/RssAnon:\s*(\d+)/.exec(await readFile(`/proc/${pid}/status`, 'utf8'))?.[1]) * 1024;
}

/** Watches a process, and says how much of one core it has used, in percent. */
async function loadOf({ pid }: { pid: number }): Promise<number> {
  const nanoseconds = async () => {
    const all = new Map<string, number>();
    for (const thread of await readdir(`/proc/${pid}/task`)) {
      const text = await readFile(`/proc/${pid}/task/${thread}/schedstat`, 'utf8').catch(() => '');
      if (text) all.set(thread, Number.parseInt(text, 10));
    }
    return all;
  };
  const [before, began] = [await nanoseconds(), performance.now()];
  await watchFor(watchMs);
  const used = [...(await nanoseconds())].reduce((sum, [thread, now]) => sum + now - (before.get(thread) ?? 0), 0);
  assert.ok(used > 0, 'the kernel tells the processor time of threads');
  return used / 1e4 / (performance.now() - began);
}

async function aQuietShop(orders: number): Promise<Shop> {
  const shop = await Shop.open(orders);
  await until(async () => (await shop.ask<{ turns: number }>('GET', `actors/state?name=order/${orders - 1}`)).turns);
  return shop;
}

describe('with 10,000 actors', withShop, () => {
  let shop: Shop;
  before(async () => {
    shop = await aQuietShop(10_000);
  });
  after(() => shop.close());

  test('[4] the picture answers a click within 100 ms', async () => {
    const page = await see(shop, '/supervision?at=/actors/order');
    let x = 0;
    const click = () =>
      page.evaluate(async right => {
        const canvas = document.querySelector('.picture canvas')!;
        const box = canvas.getBoundingClientRect();
        const name = () => document.querySelector('aside.actor h2 .name')?.textContent;
        const [before, began] = [name(), performance.now()];
        canvas.dispatchEvent(
          new MouseEvent('click', { clientX: box.left + right, clientY: box.top + 60, bubbles: true }),
        );
        while (name() === before && performance.now() - began < 5000) await new Promise(requestAnimationFrame);
        return performance.now() - began;
      }, ++x * 20);
    await staysBelow(100, 'ms from a click to the panel', click, 25);
  });

  test('[19] open and idle it costs the node below 1 % of a core, and hidden a tenth of that', async () => {
    const closed = await staysBelow(0.5, '% of a core, closed', () => loadOf(shop));
    const page = await see(shop);
    await staysBelow(1, '% of a core more, open', async () => (await loadOf(shop)) - closed);
    // A browser without a screen hides no tab by itself.
    await page.evaluate(() => {
      Object.defineProperty(document, 'hidden', { value: true });
      document.dispatchEvent(new Event('visibilitychange'));
    });
    await staysBelow(0.1, '% of a core more, hidden', async () => (await loadOf(shop)) - closed);
  });

  test('[18] a browser that reads nothing costs the node less than 2 MiB, and then gets a picture of now', async t => {
    // The browser is behind this relay, which stops reading from the node.
    const ways: [Socket, Socket][] = [];
    const relay = createServer(browser => {
      const node = connect(shop.httpPort, '127.0.0.1');
      browser.once('data', head => head.includes('GET /live') && ways.push([node, browser]));
      browser
        .on('error', () => node.destroy())
        .pipe(node)
        .on('error', () => browser.destroy())
        .pipe(browser);
    });
    const port = await freePort();
    await new Promise<void>(done => relay.listen(port, '127.0.0.1', done));
    t.after(() => relay.close());
    const page = await see({ address: `http://127.0.0.1:${port}` }, '/supervision?figure=rate', {
      provokes: /WebSocket connection/,
    });
    let heard: { at: number; published: number }[] = [];
    page.on('websocket', socket =>
      socket.on('framereceived', ({ payload }) => {
        const { at, all, set } = typeof payload === 'string' ? JSON.parse(payload) : { at: 0, all: null, set: null };
        if ((all ?? set)?.published !== undefined) heard.push({ at, ...all, ...set });
      }),
    );
    await page.reload();
    await firstDrawing(page);
    // A steady load makes every picture another one.
    const uri = `amqp://guest:guest@127.0.0.1:${shop.amqpPort}`;
    const load = spawn(installed('posthorn'), ['bench', '--uri', uri, '--seconds', '900', '--rate', '100'], {
      stdio: 'ignore',
    });
    t.after(() => load.kill('SIGKILL'));
    await until(async () => heard.some(one => one.published > 50));
    await staysBelow(
      2,
      'MiB more in the node',
      async () => {
        const [node, browser] = ways.at(-1)!;
        node.unpipe(browser).pause();
        const before = await memoryOf(shop.pid);
        await watchFor(watchMs);
        const grown = (await memoryOf(shop.pid)) - before;
        const published = (await shop.ask<{ message_stats: { publish: number } }>('GET', 'overview')).message_stats
          .publish;
        const ended = Date.now();
        heard = [];
        node.pipe(browser);
        const fresh = await until(async () => heard.find(one => one.at >= ended));
        assert.ok(fresh.published >= published, `${fresh.published} of ${published} messages`);
        assert.ok(heard.indexOf(fresh) <= 2, 'only the two pictures that were on their way are older');
        return grown / 2 ** 20;
      },
      3,
    );
  });
});

test('[19] closed, it costs what a node without a dashboard costs', withShop, async t => {
  const [full, bare] = [await TestNode.start(), await TestNode.start(withoutDashboard)];
  t.after(() => Promise.all([full.end(), bare.end()]));
  await see(full);
  await closePages();
  await staysBelow(0.02, '% of a core more than without', async () => {
    const [closed, without] = await Promise.all([loadOf(full), loadOf(bare)]);
    return closed - without;
  });
});

test('[4] with 50,000 actors the page loads within 3 s, takes below 200 MB, and a mark has 9 px', withShop, async t => {
  const shop = await aQuietShop(50_000);
  t.after(() => shop.close());
  const page = await see(shop);
  await staysBelow(3000, 'ms to load', async () => {
    await page.reload();
    await firstDrawing(page);
    return page.evaluate(() => performance.now());
  });
  await page.getByRole('img', { name: /^50,0\d\d actors/ }).waitFor();
  await shop.charge(25_250, -1);
  await card(page, 'order/25250 fails').waitFor();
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
  assert.ok(most > 0);
  await staysBelow(200, 'MB in the process of the page', async () => most / 1e6, 1);
});

test('[24] 50,000 queues are sorted by any column within 300 ms, in fewer than 100 rows that stay under the pointer', async t => {
  const node = await TestNode.start();
  t.after(() => node.end());
  const queues = Array.from({ length: 50_000 }, (_, index) => ({ name: `queue-${index}`, vhost: '/', durable: true }));
  await node.ask('POST', 'definitions', { queues });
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

  const heads = page.locator('[role="columnheader"] button');
  const sortBy = (index: number) =>
    heads.nth(index).evaluate(async (head: HTMLElement) => {
      const began = performance.now();
      head.click();
      do await new Promise(requestAnimationFrame);
      while (head.isConnected || !document.querySelector('[data-at="0"]'));
      return performance.now() - began;
    });
  const titles = await heads.allInnerTexts();
  assert.ok(titles.length >= 10);
  for (const [index, title] of titles.entries()) {
    await staysBelow(300, `ms to sort by ${title}`, () => sortBy(index), 20);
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
  await page.locator('.uplot').first().waitFor();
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
  const kibOf = async (paths: Iterable<string>) => [...paths].reduce((sum, path) => sum + sizes.get(path)!, 0) / 1024;
  await staysBelow(90, 'KiB for the first page', () => kibOf(first), 1);
  await staysBelow(150, 'KiB in all', () => kibOf(sizes.keys()), 1);
  await page.goto(bare.address);
  await page.getByText('This node was built without its dashboard').waitFor();
});
