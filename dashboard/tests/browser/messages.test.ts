// An operator looks into queues, repairs their messages, and undoes it.

import assert from 'node:assert/strict';
import { after, afterEach, before, describe, test } from 'node:test';
import type { Page } from 'playwright-core';
import { longTest } from './form';
import { closeBrowser, closePages, look, nodeIsAway, TestNode, until } from './node';
import { card, withShop } from './picture';
import { emptyAndUndo, loadMillion } from './scenarios';
import { Shop } from './shop';

let node: TestNode;

before(async () => {
  node = await TestNode.start();
});
afterEach(closePages);
after(async () => {
  await closeBrowser();
  await node.end();
});

const button = (page: Page, name: string | RegExp) => page.getByRole('button', { name, exact: true });
const countOf = async (queue: string) => (await node.ask<{ messages: number }>('GET', `queues/%2F/${queue}`)).messages;
const take = (queue: string, ackmode = 'ack_requeue_false') =>
  node.ask<{ payload: string; redelivered: boolean }[]>('POST', `queues/%2F/${queue}/get`, {
    count: -1,
    ackmode,
    encoding: 'auto',
  });
const bodiesOf = async (queue: string) => (await take(queue)).map(one => one.payload);

async function letDie(queue: string, into: string, bodies: string[]): Promise<void> {
  await node.declare(queue, { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': into });
  await node.publish(queue, bodies);
  await take(queue, 'reject_requeue_false');
}

longTest('[8] looking at 1,000 messages changes neither their order nor a mark nor a count', async () => {
  await node.declare('looked-at');
  const bodies = Array.from({ length: 1000 }, (_, index) => `{"number": ${index}}`);
  await node.publish('looked-at', bodies);
  const { page } = await look(node, '/queues/%2F/looked-at');
  await page.getByRole('row').filter({ hasText: '{"number": 3}' }).click();
  await page.getByRole('heading', { name: 'Message 4' }).waitFor();
  for (let first = 50; first < 1000; first += 50) {
    await button(page, 'Next 50').click();
    await page
      .getByRole('row')
      .filter({ hasText: `{"number": ${first}}` })
      .waitFor();
  }
  await page.getByLabel(/^Words/).fill('number /number>997');
  await page.getByText('2 matches in 1,000 messages').waitFor();

  const { message_stats: stats } = await node.ask<{ message_stats: Record<string, number> }>(
    'GET',
    'queues/%2F/looked-at',
  );
  assert.deepEqual([stats.deliver_get, stats.redeliver, stats.ack], [0, 0, 0]);
  const taken = (await take('looked-at')).map(one => [one.payload, one.redelivered]);
  assert.deepEqual(
    taken,
    bodies.map(body => [body, false]),
  );
});

test('[9] filtered, changed, tried and sent back, with the node killed in the middle: each arrives once', async () => {
  const some = (rest: string) => Array.from({ length: 100 }, (_, n) => `{"n":${n}${rest}}`);
  await node.declare('dead');
  await letDie('orders', 'dead', [...some(''), ...some(',"currency":"USD"')]);
  await letDie('refunds', 'dead', some(''));
  const { page } = await look(node, '/queues/%2F/dead', { provokes: new RegExp(`${nodeIsAway.source}|status of 404`) });
  await page
    .locator('.deaths button')
    .filter({ hasText: /200\s*from orders/ })
    .waitFor();
  await page.getByLabel(/^Words/).fill('/currency:none');
  await page.getByText(/^\d+ matches/).waitFor();
  const prepare = async () => {
    await button(page, 'Send back…').click();
    await button(page, 'Set a field').click();
    await page.getByLabel('Field', { exact: true }).fill('/currency');
    await page.getByLabel('Value').fill('EUR');
  };
  await prepare();
  await page.getByText('orders gets 100 messages').waitFor();
  await page.getByText('refunds gets 100 messages').waitFor();
  await button(page, 'Try with one').click();
  await page.getByText('It is in orders').waitFor();
  await page.getByLabel('How fast').selectOption('10');
  await button(page, 'Send back 199 messages').click();
  await button(page, 'Pause').click();
  await button(page, 'Resume').waitFor();
  const paused = await countOf('orders');
  await button(page, 'Resume').click();
  await until(async () => (await countOf('orders')) > paused);
  await node.stop('SIGKILL');
  await node.run();
  const left = (await countOf('dead')) - 100;
  assert.ok(left > 1 && left < 199, `${left} are left`);

  await page.getByText('The connection was lost during the move').waitFor();
  await prepare();
  await button(page, `Send back ${left} messages`).click();
  await page.getByText(`${left} messages sent back from dead`, { exact: true }).waitFor();
  assert.deepEqual(await bodiesOf('orders'), some(',"currency":"EUR"'));
  assert.deepEqual(await bodiesOf('refunds'), some(',"currency":"EUR"'));
  assert.deepEqual(await bodiesOf('dead'), some(',"currency":"USD"'));
});

longTest('[10] a million messages are emptied, and come back in order; or are erased at once', async () => {
  await node.ask('DELETE', 'bin');
  await loadMillion(node, 'fill');
  const { page } = await look(node, '/queues/%2F/million');
  await emptyAndUndo(node, page);
  await page.getByText('1,000,000 messages back in million', { exact: true }).last().waitFor();
  await loadMillion(node, 'drain'); // fails unless each comes once, in its order

  await node.publish('million', ['a', 'b']);
  await button(page, 'Empty…').click();
  await page.getByLabel('Erase at once').check();
  await page.getByRole('dialog').getByRole('textbox').fill('million');
  await button(page, 'Erase 2 messages').click();
  await page.getByText('2 messages of million erased').waitFor();
  await page.getByRole('link', { name: 'Trash' }).click();
  await page.getByText('The trash is empty').waitFor();
});

longTest(
  '[11] a move without a target cannot be started, and Enter does nothing until the button has the focus',
  async () => {
    await node.declare('dear');
    await node.publish('dear', ['a', 'b', 'c']);
    const { page } = await look(node, '/queues/%2F/dear');
    const orders: string[] = [];
    page.on('request', request => request.url().includes('wait_ms') && orders.push(request.url()));
    const sheet = page.getByRole('dialog');
    await button(page, 'Move…').click();
    await sheet.getByText('Choose where they go').waitFor();
    assert.equal(await sheet.getByRole('button', { name: /^Move/ }).count(), 0);
    await sheet.locator('input[list]').fill('nowhere');
    await sheet.getByText("nothing has the name 'nowhere'").waitFor();
    assert.ok(await button(page, 'Move 0 messages').isDisabled());
    await page.keyboard.press('Enter');
    await button(page, 'Cancel').click();

    await button(page, 'Empty…').click();
    await button(page, 'Empty 3 messages').waitFor();
    assert.ok(await button(page, 'Cancel').evaluate(it => it === document.activeElement));
    await page.getByLabel('Erase at once').check();
    await sheet.getByRole('textbox').fill('dear');
    for (const key of ['Enter', 'Tab', 'Tab']) await page.keyboard.press(key);
    assert.deepEqual([await countOf('dear'), orders], [3, []]);
    await page.keyboard.press('Enter');
    await page.getByText('3 messages of dear erased').waitFor();
    assert.deepEqual([await countOf('dear'), orders.length], [0, 1]);
  },
);

test('a message is published and taken; the queue is deleted, and comes back from the trash', async () => {
  await node.declare('busy');
  const { page } = await look(node, '/queues/%2F/busy');
  await page.getByText('It is empty').waitFor();
  await button(page, 'Publish…').click();
  await page.getByRole('dialog').getByLabel('Body').fill('{"hello": "world"}');
  await page.getByRole('dialog').getByLabel('Headers, one per line').fill('tries: 3\nfrom: me');
  await button(page, 'Publish').click();
  await page.getByRole('row').filter({ hasText: 'hello' }).waitFor();
  await node.publish('busy', ['second']);
  await button(page, 'Take one…').click();
  await button(page, 'Take one message').click();
  await page.getByRole('dialog').getByText('"tries": 3').waitFor();
  await button(page, 'Close').click();
  await button(page, 'Delete…').click();
  await button(page, /^Delete it/).click();
  await page.getByText('busy is deleted', { exact: true }).waitFor();
  await assert.rejects(countOf('busy'), /404/);
  await page.getByRole('link', { name: 'Trash' }).click();
  await page.getByRole('row').filter({ hasText: 'busy' }).getByRole('button', { name: 'Undo' }).click();
  await page.getByText('1 message back in busy', { exact: true }).waitFor();
  assert.deepEqual(await bodiesOf('busy'), ['second']);
});

longTest('buttons follow permissions as the node reads their patterns', async () => {
  await node.ask('PUT', 'users/anna', { password: 'secret', tags: 'management' });
  await node.ask('PUT', 'permissions/%2F/anna', { configure: '(?i)^HERS', write: '', read: '^[[:alpha:]]+$' });
  for (const queue of ['hers', 'theirs']) {
    await node.declare(queue);
    await node.publish(queue, ['a body']);
    const { page } = await look(node, `/queues/%2F/${queue}`, { user: 'anna', password: 'secret' });
    await page.getByRole('row').filter({ hasText: 'a body' }).waitFor();
    assert.equal(await button(page, 'Empty…').count(), queue === 'hers' ? 1 : 0);
  }
});

describe('messages on which actors fail', withShop, () => {
  let shop: Shop;
  before(async () => {
    shop = await Shop.open(10);
  });
  after(() => shop.close());
  const hasPaid = (order: number, amount: number) =>
    until(
      async () =>
        Number((await shop.ask<{ state: { paid: unknown } }>('GET', `actors/state?name=order/${order}`)).state.paid) ===
        995 + amount,
    );

  longTest('[21] are parked, mended and sent back by touch at 390 px', async () => {
    const { page } = await look(shop, '/supervision', { width: 390 });
    for (const order of [1, 2, 3]) await shop.charge(order, -order);
    await card(page, /3 order actors/).tap();
    await button(page, /^Park/).tap();
    await button(page, 'Park 3 messages').tap();
    await page.getByRole('link', { name: 'Open parked' }).tap();
    await page.locator('.deaths button').filter({ hasText: 'amount is negative' }).tap();
    await button(page, 'Send back…').tap();
    await button(page, 'Set a field').tap();
    await page.getByLabel('Field', { exact: true }).fill('amount');
    await page.getByLabel('Value').fill('5');
    await button(page, 'Try with one').tap();
    await page.getByText('It was consumed from order/').waitFor();
    await button(page, 'Send back 2 messages').tap();
    for (const order of [1, 2, 3]) await hasPaid(order, 5);
  });

  longTest('are edited and sent again from the panel', async () => {
    const { page } = await look(shop, '/supervision?actor=/actors/order/7');
    await shop.charge(7, -70);
    await button(page, 'Edit, send again…').click();
    await page.getByRole('dialog').getByLabel('Body').fill('{"amount":70}');
    assert.equal(await page.locator('.difference del').innerText(), '-');
    await button(page, 'Send again 1 message').click();
    await hasPaid(7, 70);
  });
});
