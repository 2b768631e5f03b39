// Policies, access, events, problems and the palette, in a real browser against a real node.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { after, afterEach, before, test } from 'node:test';
import { longTest } from './form';
import { closeBrowser, closePages, look, TestNode, until, visit } from './node';

let node: TestNode;

before(async () => {
  node = await TestNode.start();
  for (const name of ['orders.eu', 'orders.us', 'orders.vip', 'mail']) await node.declare(name);
  await node.publish('mail', ['hello']);
});
afterEach(closePages);
after(async () => {
  await closeBrowser();
  await node.end();
});

test('[13] the preview of a policy names exactly the queues that change when it is saved', async () => {
  await node.declare('orders.log', { 'x-queue-type': 'stream' });
  await node.declare('orders.short', { 'x-max-length': 5 });
  await node.ask('PUT', 'policies/%2F/vip', { pattern: 'vip', priority: 9, definition: { 'max-length': 9 } });
  await node.ask('PUT', 'policies/%2F/us', { pattern: 'us$', priority: -1, definition: { 'max-length': 7 } });
  const rules = () => node.ask<{ name: string }[]>('GET', 'queues?columns=name,policy,effective_policy_definition');
  const { page } = await look(node, '/policies?do=new');
  const preview = page.locator('.preview[aria-busy="false"]');
  async function check(verb: string, expected: string[]) {
    await preview.getByText(`${expected.length} queues would change`).waitFor();
    assert.deepEqual(await preview.locator('td:first-child').allInnerTexts(), expected);
    const before = (await rules()).map(one => JSON.stringify(one));
    await page.getByRole('button', { name: verb }).click();
    await page.getByRole('dialog').waitFor({ state: 'hidden' });
    assert.deepEqual(
      (await rules()).filter(one => !before.includes(JSON.stringify(one))).map(one => one.name),
      expected,
    );
  }
  await page.getByLabel('Name', { exact: true }).fill('few');
  await page.getByLabel('For names that match').fill('^orders');
  await preview.getByRole('row', { name: /orders.us max-length: 7 ?us max-length: 1000 ?few/ }).waitFor();
  await preview.getByText('It keeps its own max-length: 5').waitFor();
  await check('Save', ['orders.eu', 'orders.short', 'orders.us']);
  await page.getByRole('row', { name: /^few .* 3$/ }).click();
  await page.getByLabel('For names that match').fill('eu|mail');
  await check('Save', ['mail', 'orders.short', 'orders.us']);
  await page.getByRole('row', { name: /^few .* 2$/ }).click();
  await page.getByRole('button', { name: 'Delete this policy…' }).click();
  await check('Delete it', ['mail', 'orders.eu']);
});

longTest('a policy that would erase messages states their count, and needs its name typed', async () => {
  await node.declare('backlog');
  const message = { routing_key: 'backlog', properties: {}, payload: 'x', payload_encoding: 'string' };
  for (let sent = 0; sent < 3; sent++) await node.ask('POST', 'exchanges/%2F/amq.default/publish', message);
  const { page } = await look(node, '/policies?do=new');
  await page.getByLabel('Name', { exact: true }).fill('short');
  await page.getByLabel('For names that match').fill('^backlog$');
  await page.getByLabel('Definition').fill('{"max-length": 1}');
  await page.getByText('This erases up to 2 messages of 1 queue.').waitFor();
  const save = page.getByRole('button', { name: 'Save' });
  assert.ok(await save.isDisabled());
  await page.getByLabel('To confirm, type').fill('short');
  await save.click();
  await until(async () => (await node.ask<{ messages: number }>('GET', 'queues/%2F/backlog')).messages === 1);
});

longTest('Access says whether a user may write to a name, by which pattern, and sets its limits', async () => {
  await node.ask('PUT', 'users/anna', { password: 'anna', tags: [] });
  await node.ask('PUT', 'permissions/%2F/anna', { configure: '', write: '^orders', read: '.*' });
  const { page } = await look(node, '/access?user=anna');
  await page.getByLabel('Queue or exchange').fill('orders.eu');
  await page.getByText("Yes: the pattern for write, '^orders', matches 'orders.eu'").waitFor();
  await page.getByLabel('Queue or exchange').fill('mail');
  await page.getByText("No: the pattern for write, '^orders', does not match 'mail'").waitFor();
  await page.getByRole('button', { name: 'Limits…' }).click();
  await page.getByLabel('connections').fill('3');
  await page.keyboard.press('Enter');
  await page.getByRole('row', { name: /anna.*3 connections/ }).waitFor();
});

longTest('a drill is a problem with its remedy, and its events are shown and saved', async () => {
  const { page } = await look(node, '/events');
  await page.getByRole('button', { name: 'Drill…' }).click();
  await page.getByRole('button', { name: 'Start the drill' }).click();
  await page
    .getByRole('row', { name: /action POST \/api\/alarms\/memory\/raise user 'guest' from 127.0.0.1/ })
    .waitFor();
  await visit(page, '/');
  await page.getByRole('link', { name: 'mail: 5 B' }).waitFor();
  await page.getByRole('button', { name: 'End the drill' }).click();
  await page.getByText('The drill is over').waitFor();
  await visit(page, '/events?name=alarm%20');
  await page.getByRole('row', { name: /alarm cleared/ }).waitFor();
  const saving = page.waitForEvent('download');
  await page.getByRole('button', { name: 'Save as JSON lines' }).click();
  const lines = (await readFile(await (await saving).path(), 'utf8')).trim().split('\n');
  assert.deepEqual(
    lines.map(line => JSON.parse(line).kind),
    ['alarm_cleared', 'alarm_raised'],
  );
  await visit(page, '/events');
  await page.getByLabel('to', { exact: true }).fill('2020-01-01T03:07');
  await page.getByText('No events in this period').waitFor();
});

longTest('an order in the palette asks as its button does', async () => {
  const { page } = await look(node, '/');
  for (const [order, question] of [
    ['empty mail', /Empty mail/],
    ['kill /journal', /Kill journal/],
  ] as const) {
    await page.keyboard.press('Control+k');
    await page.getByRole('dialog').getByRole('combobox').fill(order);
    await page.getByRole('option', { name: order }).waitFor();
    await page.keyboard.press('Enter');
    await page.getByRole('dialog', { name: question }).waitFor();
    await page.keyboard.press('Enter');
    await page.getByRole('dialog').waitFor({ state: 'hidden' });
  }
  assert.equal((await node.ask<{ messages: number }>('GET', 'queues/%2F/mail')).messages, 1);
  assert.equal((await node.ask<{ restarts: number }>('GET', 'actors/show?path=/journal')).restarts, 0);
});

longTest('an import says before what the file holds', async () => {
  const { page } = await look(node, '/policies?do=import');
  const buffer = Buffer.from(JSON.stringify({ queues: [{ name: 'imported', vhost: '/', durable: true }] }));
  await page.getByLabel('File').setInputFiles({ name: 'some.json', mimeType: 'application/json', buffer });
  await page.getByRole('button', { name: 'Import 1 definition' }).click();
  await until(() => node.ask('GET', 'queues/%2F/imported'));
});
