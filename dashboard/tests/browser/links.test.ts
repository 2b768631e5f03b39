// The page Shovels and federation, its forms, and links in the flow map, with two real brokers.

import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import { checkFitness, markup } from './fitness';
import { longTest } from './form';
import { closeBrowser, closePages, look, TestNode, until, visit } from './node';

const password = 'hunter2@/:';
let here: TestNode;
let far: TestNode;
const farUri = (secret: string) => `amqp://anna:${encodeURIComponent(secret)}@127.0.0.1:${far.amqpPort}`;
const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click();
const rowOf = (page: Page, text: string) => page.getByRole('row').filter({ hasText: text });
const fill = (within: Pick<Page, 'getByRole'>, name: string, text: string) =>
  within.getByRole('textbox', { name, exact: true }).fill(text);

before(async () => {
  here = await TestNode.start();
  far = await TestNode.start();
  await far.ask('PUT', 'users/anna', { password, tags: [] });
  await far.ask('PUT', 'permissions/%2F/anna', { configure: '.*', write: '.*', read: '.*' });
  await here.declare('orders');
});
afterEach(closePages);
after(async () => {
  await closeBrowser();
  await Promise.all([here.end(), far.end()]);
});

test('a shovel from the form moves messages, shows in the map, and can be restarted and deleted', async () => {
  await here.publish('orders', ['1', '2', '3']);
  const { page } = await look(here, '/links');
  await press(page, 'New shovel…');
  await fill(page, 'Name', markup);
  await fill(page.getByRole('group', { name: 'Source' }), 'Queue', 'orders');
  const destination = page.getByRole('group', { name: 'Destination' });
  await fill(destination, 'URI', farUri(password));
  await fill(destination, 'Queue', 'arrived');
  assert.equal(await destination.locator('[type=password]').inputValue(), password);
  assert.equal(await destination.getByLabel('URI').inputValue(), `amqp://127.0.0.1:${far.amqpPort}`);
  await checkFitness(page);
  await press(page, 'Create');
  await rowOf(page, markup).getByText('running').waitFor();
  await until(async () => (await far.ask<{ messages: number }>('GET', 'queues/%2F/arrived')).messages === 3);

  await visit(page, '/flow');
  const box = page.locator('.flow-map .flow-box', { hasText: `Shovel ${markup}` });
  await box.getByText(/running, .*\/s, lag 0/).waitFor();
  await box.click();
  await rowOf(page, markup).click();
  await page
    .getByRole('dialog')
    .filter({ hasText: /Exactly once\s*yes.*Forwarded\s*3/ })
    .waitFor();
  await checkFitness(page);
  const connection = async () => (await far.ask<{ name: string }[]>('GET', 'connections'))[0]!.name;
  const first = await connection();
  await press(page, 'Restart');
  await until(async () => (await connection()) !== first);
  await rowOf(page, markup).click();
  await press(page, 'Delete the shovel…');
  await press(page, 'Delete it');
  await until(async () => (await here.ask<unknown[]>('GET', 'shovels')).length === 0);
});

longTest(
  'an upstream with a wrong password shows its error, but not the password; a bad policy leaves nothing',
  async () => {
    const { page } = await look(here, '/links?do=upstream', { theme: 'light', provokes: /status of 400/ });
    await fill(page, 'Name', 'paris');
    await fill(page, 'URI', farUri('hunter3'));
    await fill(page, 'Whose names match', '(');
    await press(page, 'Create');
    await page.locator('.sheet-body > .fault[role=alert]').waitFor();
    assert.deepEqual(await here.ask('GET', 'parameters/federation-upstream'), []);

    await here.ask('PUT', 'exchanges/%2F/events', { type: 'topic' });
    await fill(page, 'Whose names match', '^events$');
    await press(page, 'Create');
    const reason = /ACCESS_REFUSED/;
    await rowOf(page, 'paris').getByText(reason).waitFor();
    assert.doesNotMatch(await page.content(), /hunter/);
    await visit(page, '/flow');
    await page.locator('.flow-map .link-down', { hasText: 'Upstream paris' }).getByText(reason).waitFor();
    await checkFitness(page);
    await visit(page, '/');
    await page
      .getByRole('listitem')
      .filter({ hasText: 'A shovel or upstream is' })
      .getByRole('link', { name: 'Inspect' })
      .click();
    await rowOf(page, 'paris').click();
    await press(page, 'Delete the upstream…');
    await press(page, 'Delete it');
    await page.getByText('No shovel or upstream yet').waitFor();
  },
);
