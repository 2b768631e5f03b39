// The pages Exchanges, Streams and Connections, with real messages and real clients.

import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { checkFitness, markup } from './fitness';
import { longTest } from './form';
import { hold } from './holder';
import { closeBrowser, closePages, look, TestNode, until } from './node';

let node: TestNode;

before(async () => {
  node = await TestNode.start();
});
afterEach(closePages);
after(async () => {
  await closeBrowser();
  await node.end();
});

/** Every exchange leads to the queues a and b, by these two keys or arguments. */
const exchanges: [name: string, type: string, a: string | object, b: string | object, args?: object][] = [
  ['direct', 'direct', 'red', 'blue'],
  ['fanout', 'fanout', '', ''],
  ['topic', 'topic', 'order.*', '#.eu'],
  ['headers', 'headers', { 'x-match': 'all', kind: 'invoice', year: 7 }, { 'x-match': 'any', kind: 'invoice' }],
  ['consistent', 'x-consistent-hash', '1', '1'],
  ['modulus', 'x-modulus-hash', '', ''],
  ['random', 'x-random', '', ''],
  ['local', 'x-local-random', '', ''],
  ['history', 'x-recent-history', '', ''],
  ['delayed', 'x-delayed-message', 'red', 'blue', { 'x-delayed-type': 'direct' }],
  ['once', 'x-message-deduplication', '', '', { 'x-cache-size': 10 }],
  ['picky', 'direct', 'red', 'blue', { 'alternate-exchange': 'amq.fanout' }],
];

/** A number says only how many queues get it, because a hash or chance chooses them. */
const tries: [exchange: string, key: string, headers: string, reaches: string[] | 1][] = [
  ['default exchange', 'b', '', ['b']],
  ['direct', 'red', '', ['a']],
  ['direct', 'green', '', []],
  ['direct', 'shop.eu', '', ['b']],
  ['fanout', 'any', '', ['a', 'b']],
  ['topic', 'order.new', '', ['a']],
  ['topic', 'order.eu', '', ['a', 'b']],
  ['headers', 'any', 'kind: invoice', ['b']],
  ['headers', 'any', 'kind: invoice\nyear: 7', ['a', 'b']],
  ['consistent', 'anna', '', 1],
  ['modulus', 'anna', '', 1],
  ['random', 'any', '', 1],
  ['local', 'any', '', 1],
  ['history', 'any', '', ['a', 'b']],
  ['delayed', 'blue', 'x-delay: 5', ['b']],
  ['once', 'any', 'x-deduplication-header: one', ['a', 'b']],
  ['picky', 'red', '', ['a']],
  ['picky', 'green', '', ['rest']],
];

longTest(
  '[12] the routing picture names the queues that a real publish then reaches, for each type of exchange',
  async () => {
    const queues = ['a', 'b', 'rest'];
    for (const name of queues) await node.declare(name);
    for (const [name, type, a, b, args = {}] of exchanges) {
      await node.ask('PUT', `exchanges/%2F/${name}`, { type, durable: true, arguments: args });
      for (const [queue, by] of Object.entries({ a, b }))
        await node.ask(
          'POST',
          `bindings/%2F/e/${name}/q/${queue}`,
          typeof by === 'string' ? { routing_key: by } : { routing_key: '', arguments: by },
        );
    }
    await node.ask('POST', 'bindings/%2F/e/amq.fanout/q/rest', { routing_key: '' });
    await node.ask('POST', 'bindings/%2F/e/direct/e/topic', { routing_key: 'shop.eu' });

    const { page } = await look(node, '/exchanges');
    const picture = page.locator('.route[aria-busy="false"]');
    for (const [exchange, key, headers, reaches] of tries) {
      const what = `${exchange}, ${key}, ${headers}`;
      await page.getByLabel('Where would a message go from').selectOption({ label: exchange });
      await page.getByLabel('With the key').fill(key);
      await page.getByLabel('And the headers').fill(headers);
      const words = await picture.innerText();
      const named = await picture.getByRole('link').allInnerTexts();
      await Promise.all([
        page.waitForResponse(/publish$/),
        page.getByRole('button', { name: 'Publish this one' }).press('Enter'),
      ]);
      const reached: string[] = [];
      await until(async () => {
        for (const queue of queues) {
          const got = await node.ask<unknown[]>('POST', `queues/%2F/${queue}/get`, {
            count: 9,
            ackmode: 'ack_requeue_false',
            encoding: 'auto',
          });
          reached.push(...got.map(() => queue));
        }
        return reached.length >= (reaches === 1 ? 1 : reaches.length);
      });
      assert.deepEqual(reaches === 1 ? reached.length : reached.sort(), reaches, what);
      const isByChance = exchange === 'random' || exchange === 'local';
      assert.deepEqual(named.sort(), isByChance ? ['a', 'b'] : reached, what);
      assert.equal(words.includes('one of them, at random'), isByChance, what);
      assert.equal(words.includes('No queue matches: it is dropped'), reached.length === 0, what);
      assert.equal(words.includes('as the alternate exchange'), reached.includes('rest'), what);
    }
  },
);

longTest(
  'an exchange whose messages nobody wants stands first, and unbinding and deleting say their numbers',
  async () => {
    await node.declare(markup);
    await node.ask('PUT', 'exchanges/%2F/void', { type: 'direct', durable: true });
    for (const routing_key of ['one', 'two'])
      await node.ask('POST', `bindings/%2F/e/void/q/${encodeURIComponent(markup)}`, { routing_key });
    // The page may poll the exchange while it is being deleted.
    const { page } = await look(node, '/exchanges', { provokes: /status of 404.*\/void$/ });
    await page.mouse.move(0, 0);
    await until(async () => {
      await node.ask('POST', 'exchanges/%2F/void/publish', {
        properties: {},
        routing_key: 'three',
        payload: '',
        payload_encoding: 'string',
      });
      const cells = await page.getByRole('row').nth(1).getByRole('gridcell').allInnerTexts();
      return cells[0] === 'void' && cells.at(-2) === '2' && Number(cells.at(-1)) > 0;
    });
    await page.getByRole('link', { name: 'void' }).click();
    await page.getByRole('heading', { name: 'void' }).waitFor();
    await page.getByLabel('With the key').fill('one');
    await page.locator('.route').getByRole('link', { name: markup }).waitFor();
    await checkFitness(page);
    await page.getByRole('button', { name: 'Unbind…' }).first().click();
    await page.getByRole('button', { name: 'Unbind 1 of 2' }).click();
    await page.getByText('No queue matches').waitFor();
    await page.getByRole('button', { name: 'Delete…' }).click();
    await page.getByRole('button', { name: 'Delete it with 1 binding' }).click();
    await page.getByText('void is deleted').waitFor();
    await assert.rejects(node.ask('GET', 'exchanges/%2F/void'), /404/);
  },
);

test('a stream shows the lag of each reader in messages and time, and is read from an offset or a time', async t => {
  await node.declare('audit', { 'x-queue-type': 'stream' });
  await node.publish('audit', ['early 0', 'early 1', 'early 2', 'early 3']);
  for (const [name, prefetch] of [
    [markup, 1],
    ['quick', 100],
  ] as const)
    t.after((await hold(node.amqpPort, name, 'audit', prefetch, { 'x-stream-offset': 'first' })).end);
  const { page } = await look(node, '/streams');
  // The field for the time knows whole seconds, so the later messages come when the early ones are older than that.
  await page.getByText(/audit has 2 readers, the slowest 3 messages and ([2-9]|\d\d) s behind/).waitFor();
  await node.publish('audit', ['late 4', markup]);
  await page.getByRole('link', { name: 'audit' }).click();
  const readers = page.getByRole('table', { name: 'Readers' }).getByRole('cell');
  await until(async () => {
    const cells = (await readers.allInnerTexts()).map(text => text.replace(/^[1-9]\d* s$/, 'seconds'));
    return isDeepStrictEqual(cells, [markup, '1', '5', 'seconds', 'quick', '6', '0', '0']);
  });
  const shows = (...bodies: string[]) =>
    until(async () => isDeepStrictEqual(await page.locator('.table code').allInnerTexts(), bodies));
  await page.getByLabel('From the offset').fill('3');
  await shows('early 3', 'late 4', markup);
  const [late] = await node.ask<{ at: number }[]>('GET', 'streams/%2F/audit/messages?offset=4');
  await page
    .getByLabel('Or from the time')
    .fill(new Date(late!.at).toLocaleString('sv', { timeZone: 'UTC' }).replace(' ', 'T').replace(/:00$/, ''));
  await page.getByRole('button', { name: 'Read from then' }).click();
  await shows('late 4', markup);
  await checkFitness(page);
  await page.getByRole('button', { name: 'Publish…' }).click();
  await page.getByRole('dialog').getByLabel('Body').fill('by hand');
  await page.getByRole('dialog').getByRole('button', { name: 'Publish' }).click();
  await shows('late 4', markup, 'by hand');
});

longTest('a connection says what it waits for, and is closed with a reason that its client reads', async t => {
  await node.declare('work');
  await node.declare('nothing');
  await node.publish('work', ['one', 'two']);
  t.after((await hold(node.amqpPort, 'idle', 'nothing', 1)).end);
  const slow = await hold(node.amqpPort, markup, 'work', 1);
  t.after(slow.end);
  const { page } = await look(node, '/connections');
  await page.getByText(`2 clients; ${markup} waits for prefetch 1`).waitFor();
  const lastCells = async (row: number) =>
    (await page.getByRole('row').nth(row).getByRole('gridcell').allInnerTexts()).slice(-2).map(text => text.trim());
  assert.deepEqual(
    [await lastCells(1), await lastCells(2)],
    [
      ['1', 'prefetch 1'],
      ['0', ''],
    ],
  );
  await page.getByRole('link', { name: markup }).click();
  await page.getByText('It waits for prefetch 1.').waitFor();
  await page
    .getByRole('table', { name: 'Consumers' })
    .getByRole('row', { name: `work ${markup} 1 1 1` })
    .waitFor();
  await checkFitness(page);
  await page.getByRole('button', { name: 'Close…' }).click();
  await page.getByLabel('Reason, sent').fill('too slow');
  const close = page.getByRole('button', { name: 'Close it' });
  assert.ok(await close.isDisabled());
  await page.getByLabel('To confirm, type').fill(await page.locator('dialog b.name').innerText());
  await close.click();
  await until(async () => slow.hasHeard('too slow'));
  await page.getByText('1 client; none is blocked').waitFor();
});
