// The pages of services, and stack traces. The node runs the demo's service, and faulty-shop.mjs is a worker.

import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { after, afterEach, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import { checkFitness, markup } from './fitness';
import { longTest } from './form';
import { closeBrowser, closePages, demoProgram, look, TestNode, until, visit } from './node';

let node: TestNode;
const workers: ChildProcess[] = [];

async function startWorker(release: string): Promise<void> {
  const env = { ...process.env, POSTHORN_URL: `ws://127.0.0.1:${node.amqpPort}` };
  workers.push(spawn(process.execPath, ['tests/browser/faulty-shop.mjs', release], { env, stdio: 'ignore' }));
  await until(async () => (await node.ask<unknown[]>('GET', 'workers')).length === workers.length);
}

const start = (id: string, input = {}) => node.ask('POST', `workflows/order/${id}/start`, { input });
const rowOf = (page: Page, table: string, hasText: string) =>
  page.getByRole('table', { name: table }).getByRole('row').filter({ hasText });
const frames = (page: Page) => page.locator('.stack pre').getByText(/^at findPrice .*faulty-shop.mjs:6:\d+\)\s+at /);

before(async () => {
  node = await TestNode.start(demoProgram);
  await startWorker('v1');
});
afterEach(closePages);
after(async () => {
  for (const one of workers) one.kill('SIGKILL');
  await Promise.all([closeBrowser(), node.end()]);
});

longTest('an old release can be stopped after its last run, and can become current again', async () => {
  await start('1');
  await until(async () => (await node.ask<{ step_count: number }>('GET', 'workflows/order/1')).step_count === 2);
  await startWorker('v2');
  const { page } = await look(node, '/services/shop', { provokes: /status of 503/ });
  const old = rowOf(page, 'Releases', 'v1');
  await old.getByText('No: 1 open run uses it').waitFor();
  await rowOf(page, 'Workers', 'worker-v2').getByText('serving').waitFor();
  await checkFitness(page);
  await node.ask('POST', 'workflows/order/1/signal', { type: 'approve' });
  await until(() => old.getByText('Yes: no run or task needs it').isVisible());

  await page.route('**/api/services/shop', route => route.fulfill({ status: 503, json: { reason: 'busy' } }));
  await old.getByText('Unknown').waitFor();
  await page.unroute('**/api/services/shop');
  await old.getByRole('button', { name: 'Make current…' }).click();
  await page.getByRole('button', { name: 'Make it current' }).click();
  await old.getByText('No: it is the current release').waitFor();
});

test('a service in the node and one in workers have a page, with the stack traces of their failures', async () => {
  for (const name of ['cart/1', 'coupon/1'])
    await node.ask('POST', 'actors/send', { name, type: 'add', body: { item: markup } });
  await start('step', { fails: 'step' });
  await start('run', { fails: 'run' });
  const { page } = await look(node, '/services');
  await rowOf(page, 'Services', '1 node').getByRole('link', { name: 'tickets' }).click();
  await rowOf(page, 'Kinds', 'booking').waitFor();
  await page.getByRole('table', { name: 'Nodes' }).waitFor();

  await visit(page, '/services/shop');
  await frames(page).nth(2).waitFor();
  await rowOf(page, 'Kinds', 'cart').locator('[data-title="Errors/s"]').getByText(/[1-9]/).waitFor();
  await checkFitness(page);
  await rowOf(page, 'Kinds', 'coupon').getByRole('link', { name: '1' }).click();
  await page.getByRole('row').filter({ hasText: 'no price for' }).click();
  await frames(page).waitFor();

  for (const path of [
    '/workflows/order/step',
    '/actors?actor=cart/1',
    '/workflows/order/run',
    '/supervision?actor=/actors/cart/1',
  ]) {
    await visit(page, '/services');
    await rowOf(page, 'Services', 'shop').waitFor();
    await visit(page, path);
    await frames(page).first().waitFor();
    assert.doesNotMatch(await page.locator('main').innerText(), / \| at /, path);
  }
});
