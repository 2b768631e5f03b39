// Makes the pictures of docs/operating/dashboard.md and the README: `npm run screenshots`, with POSTHORN_PREFIX and POSTHORN_DEMO as for the browser tests.

import { mkdir } from 'node:fs/promises';
import { closeBrowser, demoProgram, look, startDemoTraffic, startDemoWorker, TestNode, until } from './node';
import { card, panel, see } from './picture';

const folder = process.argv[2] ?? '../docs/dashboard';
const node = await TestNode.start();

await node.ask('PUT', 'exchanges/%2F/shop', { type: 'topic', durable: true });
await node.ask('PUT', 'exchanges/%2F/failed', { type: 'fanout', durable: true });
for (const queue of ['invoices', 'mail', 'stock', 'orders.dead']) await node.declare(queue);
await node.declare('audit', { 'x-queue-type': 'stream' });
await node.declare('orders', { 'x-dead-letter-exchange': 'failed', 'x-max-length': 60 });
for (const [exchange, queue, key] of [
  ['shop', 'orders', 'order.*'],
  ['shop', 'audit', '#'],
  ['shop', 'invoices', 'invoice.*'],
  ['failed', 'orders.dead', ''],
]) {
  await node.ask('POST', `bindings/%2F/e/${exchange}/q/${queue}`, { routing_key: key });
}
const cities = ['Berlin', 'Lyon', 'Porto', 'Gdańsk', 'Bergen'];
for (let order = 81_734; order < 81_860; order++) {
  await node.ask('POST', 'exchanges/%2F/shop/publish', {
    properties: { delivery_mode: 2, content_type: 'application/json', message_id: `order-${order}` },
    routing_key: order % 9 === 0 ? 'invoice.new' : 'order.charge',
    payload: JSON.stringify({ order, amount: 12.5 + (order % 40) * 3.25, city: cities[order % cities.length] }),
    payload_encoding: 'string',
  });
}

await mkdir(folder, { recursive: true });

const nodes = await TestNode.startCluster(3, () => [], demoProgram);
const [mq1] = nodes as [TestNode];
process.env.POSTHORN_RELEASE = '1.4.0';
const endWorker = startDemoWorker(mq1);
const endTraffic = await startDemoTraffic(nodes);
// The charts need a past, and the backlog of invoices time to become a problem.
await until(
  async () => (await mq1.ask<{ code: string }[]>('GET', 'problems')).some(one => one.code === 'growing'),
  180_000,
);

const queue = await look(node, '/queues/%2F/orders.dead', { theme: 'light' });
await queue.page.getByRole('row').nth(3).click();
await queue.page.locator('.panel pre').waitFor();
await queue.page.locator('.figures b', { hasText: '52' }).waitFor();
await queue.page.mouse.move(0, 0);
await queue.page.screenshot({ path: `${folder}/queue.png` });
await queue.context.close();

await node.end();

const overview = await look(mq1, '/');
await overview.page.locator('.plot svg').first().waitFor();
await until(async () => (await overview.page.locator('.figures b').first().textContent()) !== '–');
await overview.page.screenshot({ path: `${folder}/overview.png` });
await overview.context.close();

const service = await look(mq1, '/services/ratings');
await service.page.getByRole('table', { name: 'Workers' }).waitFor();
await service.page
  .getByRole('img', { name: /at most/ })
  .first()
  .waitFor();
await until(async () => (await service.page.locator('.strip dd').first().textContent()) !== '–');
await service.page.screenshot({ path: `${folder}/service.png` });
await service.context.close();

const flow = await look(mq1, '/flow', { theme: 'light' });
await flow.page.getByRole('heading', { name: 'Messages pile up in' }).waitFor();
await flow.page.locator('.flow-map').getByText('web shop').waitFor();
await until(
  async () =>
    (await flow.page
      .locator('.flow-map')
      .getByText(/\d\/s$/)
      .count()) > 10,
);
await flow.page.mouse.move(0, 0);
await flow.page.screenshot({ path: `${folder}/flow.png` });
await flow.context.close();

const picture = await see(mq1, '/supervision', { width: 1440 });
await picture.setViewportSize({ width: 1440, height: 960 });
await card(picture, '12 customer actors').click();
await panel(picture).locator('section > pre').first().waitFor();
await picture.screenshot({ path: `${folder}/supervision.png` });

await closeBrowser();
await endTraffic();
endWorker();
await Promise.all(nodes.map(one => one.end()));
