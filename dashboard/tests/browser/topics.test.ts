// The pages of Kafka's topics, consumer groups and transactions.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { after, afterEach, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import { checkFitness, markup } from './fitness';
import { closeBrowser, closePages, freePort, installed, look, TestNode, until, visit } from './node';

let node: TestNode;
let port: number;
const group = `${markup}/1`;
const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click();
const lags = async () => (await node.ask<{ lag: number }[]>('GET', 'consumer-groups')).map(one => one.lag);

const int = (size: number, value: number) =>
  Buffer.from(new BigInt64Array([BigInt(value)]).buffer)
    .swap64()
    .subarray(8 - size);
const text = (value: string) => Buffer.concat([int(2, value.length), Buffer.from(value)]);

async function kafka(key: number, version: number, ...fields: Buffer[]): Promise<Buffer> {
  const request = Buffer.concat([int(2, key), int(2, version), int(4, 1), text('test'), ...fields]);
  const socket = connect(port, '127.0.0.1');
  socket.write(Buffer.concat([int(4, request.length), request]));
  await once(socket, 'readable');
  const response: Buffer = socket.read();
  socket.destroy();
  return response;
}

/** Sends FindCoordinator 0, and OffsetCommit 2 for partition 0 from outside of the group. */
async function commit(offset: number): Promise<void> {
  await kafka(10, 0, text(group));
  const topics = [int(4, 1), text('orders'), int(4, 1), int(4, 0), int(8, offset), text('')];
  await kafka(8, 2, text(group), int(4, -1), text(''), int(8, -1), ...topics);
}

before(async () => {
  port = await freePort();
  node = await TestNode.start(installed('posthornd'), ['--kafka', `127.0.0.1:${port}`]);
  await node.ask('PUT', 'topics/%2F/orders', { partition_count: 2 });
  await node.publish('orders-0', ['one', 'two', 'three', 'four', 'five']);
  await until(async () => {
    await commit(2);
    return (await lags())[0] === 3;
  });
});
afterEach(closePages);
after(async () => {
  await closeBrowser();
  await node.end();
});

test('a topic leads to its group, whose offsets are reset after a preview; deleting the topic needs its name', async () => {
  const { page } = await look(node, '/topics', { provokes: /status of 404/ });
  await page.getByRole('link', { name: 'orders', exact: true }).click();
  await page.getByRole('row', { name: `${group} consumer group 3` }).waitFor();
  await checkFitness(page);
  await page.getByRole('link', { name: group }).click();
  await page.getByRole('row', { name: 'orders-0 – 2 5 3' }).waitFor();
  await press(page, 'Reset offsets…');
  await page.getByText('reads 2 records again, and skips 0 records').waitFor();
  await page.getByLabel('Reset to').selectOption('time');
  await page.locator('[type=datetime-local]').fill('2200-01-01T00:00');
  await page.getByText('skips 3 records').waitFor();
  await page.getByLabel('Reset to').selectOption('offset');
  await page.getByLabel('Offset in each partition').fill('4');
  await page.getByText('skips 2 records').waitFor();
  await checkFitness(page);
  assert.deepEqual(await lags(), [3]);
  await press(page, 'Reset');
  await page.getByRole('row', { name: 'orders-0 – 4 5 1' }).getByRole('link').click();
  await page.getByText('five').waitFor();
  assert.equal(await page.getByText('four').count(), 0);
  await page.goBack();
  await press(page, 'Delete…');
  await press(page, 'Delete it');
  await page.getByText('No consumer group yet').waitFor();

  await visit(page, '/exchanges/%2F/orders');
  await press(page, 'Delete…');
  await page.getByLabel('To confirm').fill('orders');
  await press(page, 'Delete the topic');
  await page.getByText('No topic yet').waitFor();
});

test('an open transaction is listed, and aborted from its page', async () => {
  await node.ask('PUT', 'topics/%2F/payments', { partition_count: 1 });
  await until(async () => {
    // These are InitProducerId 0 and AddPartitionsToTxn 0.
    const producer = (await kafka(22, 0, text(group), int(4, 600_000))).subarray(14, 24);
    await kafka(24, 0, text(group), producer, int(4, 1), text('payments'), int(4, 1), int(4, 0));
    return (await node.ask<{ state: string }[]>('GET', 'transactions'))[0]?.state === 'open';
  });
  const { page } = await look(node, '/transactions', { provokes: /status of 404/ });
  await page.getByRole('link', { name: group }).click();
  await page.getByText('Readers of committed records wait').waitFor();
  await page.getByText('payments-0', { exact: true }).waitFor();
  await checkFitness(page);
  await press(page, 'Abort…');
  await press(page, 'Abort it');
  await page.getByText('No unfinished transaction', { exact: true }).waitFor();
  await page.goBack();
  await page.getByText('This transaction has ended').waitFor();
});
