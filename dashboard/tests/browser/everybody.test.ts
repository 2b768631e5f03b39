// The pages are for everybody: without a mouse, without sight, and on a phone.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { after, afterEach, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import { longTest } from './form';
import { closeBrowser, closePages, loaded, look, pagesInMenu, TestNode, visit } from './node';

const queue = 'a-queue-with-a-name-that-is-much-longer-than-the-screen-of-a-phone-is-wide';
const actor = `/supervision?actor=/vhosts/%252F/queues/${queue}`;
const inner = [`/queues/%2F/${queue}`, '/exchanges/%2F/amq.topic', '/access?see=vhosts', '/access?user=guest', actor];

let node: TestNode;

before(async () => {
  node = await TestNode.start();
  await node.declare(queue);
  await node.declare('log', { 'x-queue-type': 'stream' });
  await node.declare('mortal', { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': queue });
  await node.ask('PUT', 'policies/%2F/few', { pattern: 'mortal', definition: { 'max-length': 1 } });
  await node.publish('mortal', ['one', 'two']);
});
afterEach(closePages);
after(async () => {
  await closeBrowser();
  await node.end();
});

async function onEveryPage(page: Page, check: (path: string) => Promise<void>): Promise<void> {
  for (const path of [...(await pagesInMenu(page)), ...inner]) {
    await visit(page, path);
    await loaded(page);
    await check(path);
  }
}

/** Presses Tab until the focus is on what the selector names. Each stop on the way has to be seen. */
async function tabTo(page: Page, selector: string, key = 'Tab'): Promise<void> {
  for (let stops = 0; stops < 150; stops++) {
    await page.keyboard.press(key);
    const stop = await page.evaluate(wanted => {
      const it = document.activeElement!;
      const box = it.getBoundingClientRect();
      const isSeen =
        getComputedStyle(it).outlineStyle !== 'none' && box.width > 4 && box.bottom > 0 && box.top < innerHeight;
      return { isThere: it.matches(wanted), unseen: isSeen || it === document.body ? '' : it.outerHTML };
    }, selector);
    assert.equal(stop.unseen, '', page.url());
    if (stop.isThere) return;
  }
  assert.fail(`Tab does not reach ${selector} on ${page.url()}`);
}

for (const theme of ['dark', 'light'] as const) {
  (theme === 'dark' ? test : longTest)(`[20] axe finds nothing, ${theme}`, async () => {
    const { page } = await look(node, '/', { theme });
    await page.evaluate(`${await readFile(process.env.AXE ?? 'node_modules/axe-core/axe.min.js', 'utf8')}; undefined`);
    const found: string[] = [];
    const check = async (where: string) => {
      const violations = await page.evaluate<{ id: string; nodes: { html: string }[] }[]>(
        `axe.run(document, { resultTypes: ['violations'], preload: false }).then(all => all.violations)`,
      );
      found.push(...violations.map(one => `${where}: ${one.id}: ${one.nodes[0]?.html}`));
    };
    await onEveryPage(page, check);
    await page.keyboard.press('?');
    await page.getByRole('dialog').waitFor();
    await check('the keys');
    assert.deepEqual(found, []);
  });
}

longTest('[20] every page is reached and gone through by keys alone, and the focus is always seen', async () => {
  const { page } = await look(node, '/');
  for (const path of await pagesInMenu(page)) {
    await tabTo(page, `.menu a[href="${path}"]`);
    await page.keyboard.press('Enter');
    await loaded(page);
    assert.equal(new URL(page.url()).pathname, path);
    await tabTo(page, '.skip');
  }
});

test('[20] a queue is found, opened and left by keys, and the focus comes back when a sheet closes', async () => {
  const { page } = await look(node, '/');
  await page.keyboard.type('gq');
  await page.getByRole('heading', { name: 'Queues' }).waitFor();
  await page.keyboard.type('/mortal');
  await page.getByText('1 of 3').waitFor();
  await tabTo(page, '.bar .end button');
  const opener = await page.locator(':focus').innerText();
  await page.keyboard.press('Enter');
  await page.locator('dialog :focus').waitFor();
  await page.keyboard.press('Escape');
  await page.locator('main :focus', { hasText: opener }).waitFor();
  await page.keyboard.press('j');
  await page.keyboard.press('Enter');
  await page.getByRole('heading', { name: 'mortal' }).waitFor();
  await loaded(page);
  await tabTo(page, '.skip');
  await page.keyboard.press('Escape');
  await page.getByRole('heading', { name: 'Queues' }).waitFor();
  await visit(page, actor);
  await page.getByRole('button', { name: 'Restart', exact: true }).waitFor();
  await page.keyboard.press('r');
  await page.getByText('was restarted and is running').waitFor();
});

longTest('[21] at 390 px no page scrolls sideways, and an actor is restarted by touch', async () => {
  const { page } = await look(node, '/', { width: 390 });
  await onEveryPage(page, async path => {
    const width = await page.evaluate(() =>
      Math.max(document.documentElement.scrollWidth, document.querySelector('main')!.scrollWidth),
    );
    assert.ok(width <= 390, `${path} is ${width} px wide`);
  });
  await page.locator('.tabs').getByRole('link', { name: 'Actors' }).tap();
  await page.getByRole('button', { name: 'List' }).tap();
  await page.getByRole('treeitem', { name: /directory/ }).tap();
  const restart = page.getByRole('button', { name: 'Restart', exact: true });
  assert.ok((await restart.boundingBox())!.height >= 44);
  await restart.tap();
  await page.getByText('directory was restarted and is running').waitFor();
});
