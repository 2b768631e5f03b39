// STOMP over WebSocket in Chromium: stomp.js, and the page of examples/chat.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import type * as Stomp from '@stomp/stompjs';
import { closeBrowser, closePages, demoProgram, freePort, lookFromOutside, TestNode, until } from './node';

declare const StompJs: typeof Stomp;

const site = { address: '' };
const files = createServer(async (request, response) => {
  const name = ['index.html', 'chat.js'].find(one => request.url?.startsWith(`/${one}`));
  response.setHeader('Content-Type', name === 'chat.js' ? 'text/javascript' : 'text/html');
  response.end(name ? await readFile(join('../examples/chat/web', name)) : '<!doctype html>');
});

before(async () => {
  const port = await freePort();
  await once(files.listen(port, '127.0.0.1'), 'listening');
  site.address = `http://127.0.0.1:${port}`;
});
afterEach(closePages);
after(async () => {
  await closeBrowser();
  files.close();
});

/** Runs in the page. */
async function exchangeMessages(brokerURL: string) {
  const client = new StompJs.Client({ brokerURL, splitLargeFrames: true, maxWebSocketChunkSize: 1000 });
  await new Promise((connected, failed) => {
    client.configure({ onConnect: connected, onStompError: failed, onWebSocketError: failed });
    client.activate();
  });
  const isText: boolean[] = [];
  (client.webSocket as WebSocket).addEventListener('message', ({ data }) => {
    if (data !== '\n' && !String(data).startsWith('CONNECTED')) isText.push(typeof data === 'string');
  });
  const messages: Stomp.IMessage[] = [];
  const destination = '/queue/browser';
  await new Promise(done => {
    client.subscribe(destination, one => messages.push(one) === 2 && setTimeout(done), { ack: 'client' });
    client.publish({ destination, body: 'é'.repeat(50_000), headers: { note: 'a:b\nc' } });
    client.publish({ destination, binaryBody: new Uint8Array([0xff, 0, 1]) });
  });
  const seen = {
    version: client.connectedVersion,
    isText: [...isText],
    isWhole: messages[0]!.body === 'é'.repeat(50_000),
    note: messages[0]!.headers.note,
    binary: [...messages[1]!.binaryBody],
  };
  messages[0]!.ack();
  await client.deactivate();
  return seen;
}

test('stomp.js exchanges split text frames and binary frames [stomp 2] [stomp 13]', async t => {
  const node = await TestNode.start();
  t.after(() => node.end());
  const { page } = await lookFromOutside(site, '/blank');
  await page.addScriptTag({ path: 'node_modules/@stomp/stompjs/bundles/stomp.umd.js' });
  const seen = await page.evaluate(exchangeMessages, `ws://127.0.0.1:${node.amqpPort}/ws`);
  assert.deepEqual(seen, {
    version: '1.2',
    isText: [true, false],
    isWhole: true,
    note: 'a:b\nc',
    binary: [0xff, 0, 1],
  });
  await until(
    async () => (await node.ask<{ messages_ready: number }>('GET', 'queues/%2F/browser')).messages_ready === 1,
  );
});

test('two visitors of the chat example talk through its durable actors', async t => {
  const [folder, port] = [await mkdtemp(join(tmpdir(), 'posthorn-chat.')), await freePort()];
  const chat = spawn(join(dirname(demoProgram), '../chat/chat'), ['--data', folder, '--port', String(port)]);
  const ended = once(chat, 'exit');
  t.after(async () => {
    chat.kill();
    await ended;
    await rm(folder, { recursive: true });
  });
  let output = '';
  chat.stdout.on('data', text => {
    output += text;
  });
  await until(async () => output.includes('amqp://'));
  const { page: anna } = await lookFromOutside(site, `/index.html?port=${port}`);
  const { page: eve } = await lookFromOutside(site, `/index.html?port=${port}`);
  await anna.getByText('With the salt.').waitFor();
  await eve.getByLabel('Name').fill('eve');
  for (const room of ['kitchen', 'garden']) {
    await eve.getByLabel('Room').selectOption(room);
    await eve.getByLabel('Message').fill(`<i>Hello</i>, ${room}`);
    await eve.getByRole('button', { name: 'Send' }).click();
    await eve.getByText(`<i>Hello</i>, ${room}`).waitFor();
  }
  await anna.getByText('<i>Hello</i>, garden').waitFor();
  assert.doesNotMatch(await anna.getByRole('log').innerText(), /kitchen/);
});
