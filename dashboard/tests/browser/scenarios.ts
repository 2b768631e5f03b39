// Steps that the tests check and dashboard/bench/costs.ts times. Times are in milliseconds.

import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { dirname, join } from 'node:path';
import { setTimeout as watchFor } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Page } from 'playwright-core';
import { freePort, installed, lookFromOutside, type TestNode, until } from './node';
import { firstDrawing, see } from './picture';
import { Shop, shopProgram } from './shop';

export const withoutDashboard = join(dirname(shopProgram ?? ''), 'posthornd_without_dashboard');

/** Gives the bytes that a process has to itself. */
export async function memoryOf(pid: number): Promise<number> {
  return Number(/RssAnon:\s*(\d+)/.exec(await readFile(`/proc/${pid}/status`, 'utf8'))?.[1]) * 1024;
}

export async function aQuietShop(orders: number): Promise<Shop> {
  const shop = await Shop.open(orders);
  await until(async () => (await shop.ask<{ turns: number }>('GET', `actors/state?name=order/${orders - 1}`)).turns);
  return shop;
}

/** Gives the time from Enter in the form to the overview's headline. */
export async function signInToOverview(node: TestNode): Promise<number> {
  const { page } = await lookFromOutside(node, '/');
  await page.getByLabel('Name').fill('guest');
  await page.getByLabel('Password').fill('guest');
  const began = Date.now();
  await page.keyboard.press('Enter');
  await page.waitForFunction(() => document.querySelector('.headline'));
  return Date.now() - began;
}

/** Makes order/73 fail, and waits for its label and its card. */
export async function failOrder(shop: Shop, page: Page): Promise<{ sentAt: number; seenAt: number }> {
  const seen = page.waitForFunction(
    () =>
      ['.tip', '.reasons button'].every(one =>
        /order\/73.*amount is negative: -1250/.test(document.querySelector(one)?.textContent ?? ''),
      ) && Date.now(),
  );
  const sentAt = Date.now();
  await shop.charge(73, -1250);
  return { sentAt, seenAt: Number(await (await seen).jsonValue()) };
}

/** Clicks the nth of some places in a field of actors, and waits until the panel shows another name. */
export const clickInPicture = (page: Page, nth: number): Promise<{ took: number; name: string | undefined }> =>
  page.evaluate(
    async right => {
      const canvas = document.querySelector('.picture canvas')!;
      const box = canvas.getBoundingClientRect();
      const name = () => document.querySelector('aside.actor h2 .name')?.textContent ?? undefined;
      const [before, began] = [name(), performance.now()];
      canvas.dispatchEvent(
        new MouseEvent('click', { clientX: box.left + right, clientY: box.top + 60, bubbles: true }),
      );
      while ([before, undefined].includes(name()) && performance.now() - began < 30_000) {
        await new Promise(requestAnimationFrame);
      }
      return { took: performance.now() - began, name: name() };
    },
    300 + nth * 20,
  );

export function declareManyQueues(node: TestNode): Promise<void> {
  const queues = Array.from({ length: 50_000 }, (_, index) => ({ name: `queue-${index}`, vhost: '/', durable: true }));
  return node.ask('POST', 'definitions', { queues });
}

/** Gives the time from a click on a column's head until the table is drawn again. */
export const sortBy = (page: Page, column: number): Promise<number> =>
  page
    .locator('[role="columnheader"] button')
    .nth(column)
    .evaluate(async (head: HTMLElement) => {
      const began = performance.now();
      head.click();
      do await new Promise(requestAnimationFrame);
      while (head.isConnected || !document.querySelector('[data-at="0"]'));
      return performance.now() - began;
    });

/** Fills the queue `million`, or drains it. Draining fails unless each message comes once and in order. */
export async function loadMillion(node: TestNode, what: 'fill' | 'drain'): Promise<void> {
  const words = [what, `${node.amqpPort}`, 'million', '1000000', '16', ...(what === 'fill' ? ['10000'] : [])];
  await promisify(execFile)(process.env.POSTHORN_LOADER ?? 'loader', words);
}

/** On the page of the queue `million`. Gives the time that emptying took. */
export async function emptyAndUndo(node: TestNode, page: Page): Promise<number> {
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const count = async () => (await node.ask<{ messages: number }>('GET', 'queues/%2F/million')).messages;
  await button('Empty…').click();
  await button('Empty 1,000,000 messages').hover();
  const began = performance.now();
  await button('Empty 1,000,000 messages').click();
  await button('Undo').waitFor();
  const took = performance.now() - began;
  assert.equal(await count(), 0);
  await button('Undo').click();
  await until(async () => (await count()) === 1_000_000);
  return took;
}

export interface Stall {
  /** Bytes by which the node grew meanwhile. */
  grown: number;
  /** Messages that were published by its end, and those in the first picture made after it. */
  published: number;
  shown: number;
  /** Pictures that came before that one. */
  older: number;
}

/** Opens the picture of a busy node through a relay that can stop reading from the node. */
export async function stallingBrowser(shop: Shop): Promise<{ stall(ms: number): Promise<Stall>; close(): void }> {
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
  await new Promise<void>(done => relay.listen(port, '127.0.0.1', done).unref());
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
  const close = () => {
    load.kill('SIGKILL');
    relay.close();
  };
  await until(async () => heard.some(one => one.published > 50)).catch(error => {
    close();
    throw error;
  });
  async function stall(ms: number): Promise<Stall> {
    const [node, browser] = ways.at(-1)!;
    node.unpipe(browser).pause();
    const before = await memoryOf(shop.pid);
    await watchFor(ms);
    const grown = (await memoryOf(shop.pid)) - before;
    const published = (await shop.ask<{ message_stats: { publish: number } }>('GET', 'overview')).message_stats.publish;
    const ended = Date.now();
    heard = [];
    node.pipe(browser);
    const fresh = await until(async () => heard.find(one => one.at >= ended));
    return { grown, published, shown: fresh.published, older: heard.indexOf(fresh) };
  }
  return { stall, close };
}
