// The pages Durable actors and Trace, and their commands, against the shop with its carts.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, afterEach, before, describe, test } from 'node:test';
import { promisify } from 'node:util';
import type { TraceAnswer } from '../../live/trace';
import { checkFitness, markup } from './fitness';
import { longTest } from './form';
import { closeBrowser, closePages, look, until } from './node';
import { Shop, shopProgram } from './shop';

describe('durable actors', { skip: !shopProgram && 'POSTHORN_SHOP does not say where the shop is' }, () => {
  let shop: Shop;

  before(async () => {
    process.env.SHOP_HAS_CARTS = '1';
    shop = await Shop.open(3);
    await shop.ask('PUT', 'users/watcher', { password: 'watch', tags: ['monitoring'] });
  });
  afterEach(closePages);
  after(async () => {
    await closeBrowser();
    await shop.close();
  });

  async function posthorn(...words: string[]): Promise<string> {
    const program = join(process.env.POSTHORN_PREFIX ?? '/usr', 'bin', 'posthorn');
    return (await promisify(execFile)(program, ['--url', shop.address, ...words])).stdout;
  }

  test('a form made of the schema sends and asks, and the panel shows state, journal, reminders and timers', async () => {
    const { page } = await look(shop, '/actors');
    await page.getByRole('button', { name: 'order 3 awake 3 turns' }).waitFor();
    await page.getByRole('button', { name: 'New message…' }).click();
    const sheet = page.getByRole('dialog');
    await sheet.getByLabel('Actor').fill('cart/anna');
    await sheet.getByLabel('Message').selectOption('Put');
    await sheet.getByLabel('article').fill(markup);
    await sheet.getByLabel('pieces').fill('-2');
    await sheet.getByLabel('gift').selectOption('true');
    await sheet.getByLabel('size').selectOption('large');
    await sheet.getByRole('group', { name: 'price' }).getByLabel('cents').fill('250');
    await sheet.getByLabel('notes').fill('["fragile"]');
    await sheet.getByLabel('One of').selectOption('shipTo');
    await sheet.getByLabel('shipTo Text').fill('Berlin');
    await sheet.getByRole('button', { name: 'Send Put' }).click();
    await sheet.getByText('pieces must be an integer from 0 to 4294967295').waitFor();
    await sheet.getByLabel('pieces').fill('2');
    await sheet.getByRole('button', { name: 'Send Put' }).click();
    await page.getByRole('button', { name: 'cart 1 awake 1 turn' }).click();
    await page.getByText('1 actor', { exact: true }).waitFor();
    await page.getByRole('row', { name: 'cart/anna' }).click();

    const part = (name: string) => page.getByRole('region', { name });
    assert.deepEqual(JSON.parse(await part('Event journal').locator('code').innerText()), {
      article: markup,
      pieces: 2,
      gift: true,
      size: 'large',
      price: { cents: '250' },
      notes: ['fragile'],
      shipTo: 'Berlin',
    });
    await part('Stored state').getByText('500').waitFor();
    await part('Reminders').getByText('abandoned').waitFor();
    await part('Timers').getByText('every 1 h').waitFor();
    await checkFitness(page);

    await page.getByRole('button', { name: 'Ask…' }).click();
    await sheet.getByLabel('Message').selectOption('Put');
    await sheet.getByRole('button', { name: 'Ask Put' }).click();
    assert.match(await sheet.locator('.reply').innerText(), /Reply\s+pieces\s+3\s+cents\s+500/);
    await page.keyboard.press('Escape');

    await page.getByRole('button', { name: 'Kill' }).click();
    await page.getByText('was killed').waitFor();
    await part('Timers').getByText('none').waitFor();
    await part('Reminders').getByText('abandoned').waitFor();
  });

  test('the command line lists, sends, asks and looks inside, and says what is wrong with a message', async () => {
    assert.match(await posthorn('actors', 'kinds'), /order handles\s+Charge \{amount: Int64\}/);
    for (let n = 0; n < 14; n++) await shop.ask('POST', 'actors/send', { name: 'cart/ben', type: 'Put' });
    assert.match(
      await posthorn('actors', 'ask', 'cart/ben', 'Put', '{"price": {"cents": 7}}'),
      /"pieces":15,"cents":"7"/,
    );
    const inside = await posthorn('actors', 'inside', 'cart/ben');
    assert.match(inside, /state: \{"pieces":15,"cents":"7"\}\nevent 15: Put/);
    assert.match(inside, /reminder 'abandoned' .*CheckOut.*\ntimer 'hourly' .* every 1 h/);
    assert.match(await posthorn('actors', 'state', 'cart/ben'), /"pieces":15/);
    assert.match(await posthorn('actors', 'inside', 'cart/ben', '--events-before', '15'), /\}\nevent 14/);
    assert.match(
      await posthorn('actors', 'list', 'order/', '--count', '2'),
      /order\/1 .*\nthere are more: --after order\/1/,
    );
    await posthorn('actors', 'send', 'cart/ben', 'CheckOut', '{"order": "order/ben"}');
    await until(async () => /"paid":"7"/.test(await posthorn('actors', 'inside', 'order/ben')));
    assert.doesNotMatch(await posthorn('actors', 'inside', 'cart/ben'), /reminder|timer/);

    await assert.rejects(posthorn('actors', 'send', 'order/1', 'Pay'), /it handles Charge/);
    await assert.rejects(
      posthorn('actors', 'send', 'order/1', 'Charge', '{"amuont": 1}'),
      /do not match 'Charge': .*amuont/,
    );
    await assert.rejects(posthorn('actors', 'send', 'nothing/1', 'Charge'), /lists the kinds/);
    await assert.rejects(posthorn('actors', 'ask', 'order/1', 'Charge', '--within', '20ms'), /did not reply/);
    for (const words of ['inside order/1', 'send order/1 Charge', 'ask order/1 Charge'])
      await assert.rejects(
        posthorn('--user', 'watcher', '--password', 'watch', 'actors', ...words.split(' ')),
        /refused/,
      );
    await until(async () => !(await posthorn('actors', 'tree', '/actors/clients')).includes('http-'));
  });

  test('a trace follows a message through a turn to the next actor, links to a tracer, and is saved', async () => {
    const { page } = await look(shop, '/trace');
    await page.getByText('No trace yet').waitFor();
    await page.getByLabel('Header').fill(`tenant=${markup}`);
    await page.getByRole('button', { name: 'Start' }).click();
    await page.getByText('No matching message yet').waitFor();
    const id = '0123456789abcdef'.repeat(2);
    for (const tenant of ['another', markup]) {
      await shop.ask('POST', 'exchanges/%2F/amq.default/publish', {
        properties: {
          type: 'CheckOut',
          content_type: 'application/json',
          delivery_mode: 2,
          message_id: markup,
          headers: { tenant, traceparent: `00-${id}-0123456789abcdef-01` },
        },
        routing_key: 'cart/cleo',
        payload: '{"order": "order/cleo"}',
        payload_encoding: 'string',
      });
    }
    await page.getByRole('row', { name: 'acknowledged order/cleo' }).waitFor();
    await page.getByText(`1 message with the header tenant=<img`).waitFor();
    await page.getByRole('row', { name: 'cart/cleo' }).click();
    const stations = page.getByRole('list', { name: 'Stages' });
    await stations
      .getByText(/^\+[\d,]+ µs$/)
      .first()
      .waitFor();
    // A message that has its turn before the next commit is never written.
    assert.deepEqual(
      (await stations.locator('b').allInnerTexts()).filter(one => one !== 'synced'),
      ['published', 'routed', 'delivered', 'turn', 'sent on', 'acknowledged'],
    );
    await page.getByLabel('Your tracer’s address').fill(`${shop.address}/tracer/{id}`);
    assert.equal(
      await page.getByRole('link', { name: 'Open in your tracer' }).getAttribute('href'),
      `${shop.address}/tracer/${id}`,
    );
    await checkFitness(page);
    await stations.getByRole('button', { name: 'message 2' }).click();
    await stations.getByText('Charge').waitFor();

    await page.getByRole('button', { name: 'Stop' }).click();
    await page.getByText('It has ended').waitFor();
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      page.getByRole('button', { name: 'Save' }).click(),
    ]);
    const saved: TraceAnswer = JSON.parse(await readFile(await download.path(), 'utf8'));
    assert.deepEqual(
      saved.messages[1]?.stations?.map(one => one.station),
      ['published', 'routed', 'synced', 'delivered', 'turn', 'acknowledged'],
    );
  });

  longTest('the panel of Supervision starts a trace, and an actor that fails shows why on both pages', async () => {
    const { page } = await look(shop, '/supervision?actor=/actors/order/2');
    await page.getByRole('button', { name: 'Trace' }).click();
    await page.getByText('0 messages to order/2').waitFor();
    await shop.charge(1, 5);
    await shop.charge(2, -5);
    await page.getByText('1 message to order/2').waitFor();
    await page.getByRole('row', { name: 'order/2' }).click();
    await page.getByRole('list', { name: 'Stages' }).getByText('amount is negative: -5').first().waitFor();

    await page.getByRole('link', { name: 'Durable actors' }).click();
    await page.locator('[data-at="0"]', { hasText: /order\/2\s*retrying/ }).click();
    await page.locator('.why').getByText('amount is negative: -5').waitFor();
    await page.getByRole('region', { name: 'Mailbox' }).getByText('{"amount":-5}').waitFor();
  });

  longTest(
    'who only watches sees the figures of actors, but neither their insides nor an order nor the trace',
    async () => {
      const { page } = await look(shop, '/actors?actor=order/1', { user: 'watcher', password: 'watch' });
      await page.getByRole('row', { name: 'order/1' }).waitFor();
      await page.getByText('you need the permission to read').waitFor();
      assert.equal(
        await page.getByRole('button', { name: /Send|Ask|New message|New request|Trace|Restart|Kill/ }).count(),
        0,
      );
      assert.equal(await page.getByRole('link', { name: 'Trace' }).count(), 0);
      await page.goto(`${shop.address}/trace`);
      await page.getByText('Trace needs the tag administrator').waitFor();
    },
  );

  longTest('after a restart of the node, looking at an actor shows its state and does not wake it', async () => {
    await shop.ask('POST', 'actors/ask', { name: 'cart/dora', type: 'Put', body: { pieces: 42 } });
    await shop.stop();
    await shop.run();
    const { page } = await look(shop, '/actors?actor=cart/dora');
    await page.getByRole('region', { name: 'Stored state' }).getByText('42').waitFor();
    await page.getByRole('row', { name: 'cart/dora asleep' }).waitFor();
    assert.ok(await page.getByRole('button', { name: 'Kill' }).isDisabled());
    assert.equal((await shop.ask<{ awake: boolean }>('GET', 'actors/inside?name=cart/dora')).awake, false);
  });

  longTest('one actor, or all with a prefix, are forgotten after their name is typed', async () => {
    for (const id of ['old1', 'old2', 'old3']) await posthorn('actors', 'send', `order/${id}`, 'Charge');
    const { page } = await look(shop, '/actors?name=order%2Fold&actor=order%2Fold1');
    const sheet = page.getByRole('dialog');
    await page.getByRole('button', { name: 'Forget…' }).click();
    assert.ok(await sheet.getByRole('button', { name: 'Forget it' }).isDisabled());
    await sheet.getByRole('textbox').fill('order/old1');
    await sheet.getByRole('button', { name: 'Forget it' }).click();
    await page.getByText('2 actors', { exact: true }).waitFor();
    await page.getByRole('button', { name: 'Forget these…' }).click();
    await sheet.getByRole('textbox').fill('order/old');
    await sheet.getByRole('button', { name: 'Forget them all' }).click();
    await page.getByText('Forgot 2 actors').waitFor();
    assert.equal(await posthorn('actors', 'find', 'order/old'), '');
  });
});
