// Makes the pictures of docs/dashboard.md anew: `npm run screenshots`, with POSTHORN_PREFIX and POSTHORN_SHOP as for the browser tests.

import { spawn } from 'node:child_process';
import { mkdir } from 'node:fs/promises';
import { closeBrowser, installed, look, TestNode, until } from './node';
import { card, panel, see } from './picture';
import { Shop } from './shop';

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

// The charts get a minute of load as their past.
const uri = `amqp://guest:guest@127.0.0.1:${node.amqpPort}`;
const load = spawn(installed('posthorn'), ['bench', '--uri', uri, '--seconds', '300', '--rate', '800'], {
  stdio: 'ignore',
});
await until(async () => (await node.ask<{ at: number[] }>('GET', 'health/history')).at.length > 7, 120_000);

const overview = await look(node, '/');
await overview.page.locator('.uplot').first().waitFor();
await until(async () => (await overview.page.locator('.figures b').first().textContent()) !== '–');
await overview.page.screenshot({ path: `${folder}/overview.png` });
await overview.context.close();
load.kill('SIGINT');

const queue = await look(node, '/queues/%2F/orders.dead', { theme: 'light' });
await queue.page.getByRole('row').nth(3).click();
await queue.page.locator('.panel pre').waitFor();
await queue.page.mouse.move(0, 0);
await queue.page.screenshot({ path: `${folder}/queue.png` });
await queue.context.close();

const shop = await Shop.open(6000);
const queues = Array.from({ length: 2400 }, (_, index) => ({ name: `mail-${index}`, vhost: '/', durable: true }));
await shop.ask('POST', 'definitions', { queues });
const picture = await see(shop, '/supervision', { width: 1440 });
for (let order = 1; order <= 37; order++) await shop.charge((order * order * 173) % 5987, -1250);
for (const left of [4, 3, 2]) {
  await until(() => shop.kill('/user/workers/mailer').then(() => true));
  await until(
    async () =>
      (await shop.ask<{ restarts_left: number }>('GET', 'actors/show?path=/user/workers')).restarts_left <= left,
  );
}
await card(picture, '37 order actors').click();
await panel(picture).locator('pre').waitFor();
await picture.getByText('Nothing failed').waitFor({ state: 'hidden' });
await picture.screenshot({ path: `${folder}/supervision.png` });

await closeBrowser();
await shop.close();
await node.end();
