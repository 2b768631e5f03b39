// MQTT and STOMP clients on the pages Connections and Flow.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { connect, type Socket } from 'node:net';
import { after, afterEach, before, test } from 'node:test';
import type { MqttClient } from 'mqtt';
import { checkFitness, markup } from './fitness';
import { closeBrowser, closePages, freePort, look, TestNode, until } from './node';

// MQTT.js cannot be bundled as a module.
const mqtt: typeof import('mqtt') = createRequire(import.meta.url)('mqtt');

let node: TestNode;
let port: number;
let device: MqttClient;
let chat: Socket;

before(async () => {
  port = await freePort();
  node = (await TestNode.startCluster(1, () => ['--mqtt', `127.0.0.1:${port}`]))[0]!;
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
