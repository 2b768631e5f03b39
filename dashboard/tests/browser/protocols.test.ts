// AMQP 1.0, MQTT, STOMP and ZeroMQ clients on the pages Connections and Flow.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { connect, type Socket } from 'node:net';
import { after, afterEach, before, test } from 'node:test';
import type { MqttClient } from 'mqtt';
import { checkFitness, markup } from './fitness';
import { closeBrowser, closePages, freePort, look, TestNode, until, visit } from './node';

// MQTT.js cannot be bundled as a module.
const mqtt: typeof import('mqtt') = createRequire(import.meta.url)('mqtt');

let node: TestNode;
let port: number;
let zmtpPort: number;
let device: MqttClient;
let chat: Socket;

before(async () => {
  port = await freePort();
  zmtpPort = await freePort();
  const options = ['--mqtt', `127.0.0.1:${port}`, '--zmtp', `127.0.0.1:${zmtpPort}?queue=jobs`];
  node = (await TestNode.startCluster(1, () => options))[0]!;
  device = await until(() =>
    mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, { clientId: markup, reconnectPeriod: 0 }, false),
  );
  await device.subscribeAsync('room/+');
  chat = connect(node.amqpPort, '127.0.0.1');
  chat.write('CONNECT\naccept-version:1.2\n\n\0SUBSCRIBE\nid:1\ndestination:/topic/room.*\n\n\0');
  await once(chat, 'data');
});
afterEach(closePages);
after(async () => {
  device?.end(true);
  chat?.destroy();
  await closeBrowser();
  await node.end();
});

test('connections show their protocol, client id and subscriptions', async () => {
  const { page } = await look(node, '/connections');
  await page.getByText('STOMP 1.2').waitFor();
  await page.getByRole('button', { name: 'Listeners…' }).click();
  await page.getByRole('row', { name: `MQTT 127.0.0.1, local only ${port}` }).waitFor();
  await checkFitness(page);
  await page.keyboard.press('Escape');
  await page.getByRole('link', { name: markup, exact: true }).click();
  await page.getByRole('row', { name: 'MQTT subscribers room/+' }).waitFor();
  assert.match(await page.locator('.title').innerText(), /MQTT 3\.1\.1/);
  await checkFitness(page);
});

test('the flow map leads from MQTT subscribers to their connections', async () => {
  const { page } = await look(node, '/flow');
  await page.locator('.flow-map').getByText('MQTT subscribers', { exact: true }).click();
  await page.getByText('MQTT 3.1.1').waitFor();
  assert.equal(await page.getByText('STOMP 1.2').count(), 0);
});

test('a shovel can have an AMQP 1.0 end, whose connection shows its session and link', async () => {
  await node.declare(markup);
  const { page } = await look(node, '/links');
  await page.getByRole('button', { name: 'New shovel…' }).click();
  await page.getByLabel('Name', { exact: true }).fill('import');
  const source = page.getByRole('group', { name: 'Source' });
  await source.getByLabel('URI').fill(`amqp://guest:guest@127.0.0.1:${node.amqpPort}`);
  await source.getByRole('combobox').selectOption('AMQP 1.0');
  await source.getByLabel('Address', { exact: true }).fill(`/queues/${encodeURIComponent(markup)}`);
  await page.getByRole('group', { name: 'Destination' }).getByLabel('Queue', { exact: true }).fill('imported');
  await page.getByRole('button', { name: 'Create' }).click();
  await page.getByRole('row', { name: 'address /queues/' }).getByText('running').waitFor();
  await visit(page, '/connections');
  await page.getByText('AMQP 1-0').click();
  await page.getByRole('table', { name: 'Sessions' }).waitFor();
  await page.getByRole('row', { name: 'receiver /queues/' }).getByRole('link', { name: markup }).waitFor();
  await checkFitness(page);
});

test('a ZeroMQ connection shows its socket type and queue', async context => {
  const peer = connect(zmtpPort, '127.0.0.1');
  context.after(() => peer.destroy());
  const greeting = `\xff${'\0'.repeat(8)}\x7f\x03\x00NULL`.padEnd(64, '\0');
  peer.write(`${greeting}\x04\x1a\x05READY\x0bSocket-Type\0\0\0\x04PULL`, 'latin1');
  const { page } = await look(node, '/connections');
  await page.getByRole('link', { name: 'PULL socket' }).click();
  await page.getByText('PULL socket, queue jobs').waitFor();
  await page.getByRole('table', { name: 'Consumers' }).getByRole('link', { name: 'jobs' }).waitFor();
});
