// Stored states: edits, export, import, lists and migrations. accounts.mjs is the worker.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { after, afterEach, before, test } from 'node:test';
import type { Locator, Page } from 'playwright-core';
import { checkFitness, markup } from './fitness';
import { longTest } from './form';
import { closeBrowser, closePages, look, TestNode, until, visit } from './node';
import { startWorker } from './worker';

let node: TestNode;
let stopWorker = () => {};

const workerCount = async () => (await node.ask<unknown[]>('GET', 'workers')).length;
const lineOf = (id: string, owner: string, cents: unknown) =>
  JSON.stringify({ actor: `account/${id}`, state: { owner, cents } });
const stored = async (id: string) =>
  (await node.ask<{ lines: string[] }>('POST', 'states/export', { names: [`account/${id}`] })).lines[0] ?? '';
const button = (within: Page | Locator, name: string) => within.getByRole('button', { name, exact: true });
const statesTab = '/actors?name=account/&see=states';

async function store(...lines: string[]): Promise<void> {
  await until(async () => {
    const { results } = await node.ask<{ results: { outcome: string }[] }>('POST', 'states/import', {
      lines,
      replace: true,
    });
    for (const one of results) assert.match(one.outcome, /created|replaced/, JSON.stringify(one));
    return true;
  });
}

async function download(page: Page, from: Locator): Promise<string> {
  const [file] = await Promise.all([page.waitForEvent('download'), from.click()]);
  return readFile(await file.path(), 'utf8');
}

before(async () => {
  node = await TestNode.start();
  stopWorker = startWorker(node, 'accounts.mjs');
  await until(workerCount);
  await store(...Array.from({ length: 300 }, (_, at) => lineOf(`n${at}`, at === 7 ? markup : 'many', 1000 + at)));
});
afterEach(closePages);
after(async () => {
  stopWorker();
  await Promise.all([closeBrowser(), node.end()]);
});

test('an edit is compared first, needs a reason, and survives a conflict', async () => {
  await store(lineOf('anna', 'Anna', 5));
  const { page } = await look(node, '/actors?actor=account/anna');
  const sheet = page.getByRole('dialog');
  const text = sheet.getByLabel('State in version 0');
  await button(page, 'Edit state…').click();
  assert.equal(await text.inputValue(), '{\n  "owner": "Anna",\n  "cents": 5\n}');
  for (const [bad, why] of [
    ['{}, "maps": {}', /not JSON/],
    ['{"cents": 5, "owner": "Anna"}', /nothing to store/],
    ['{"owner": "Anna", "cents": "7"}', /did not accept.*cents/],
    ['{"owner": "Anna", "cent": 7}', /did not accept.*cent\b/],
  ] as const) {
    await text.fill(bad);
    await button(sheet, 'Compare').click();
    await sheet.getByRole('alert').getByText(why).waitFor();
  }

  const edit = JSON.stringify({ owner: markup, cents: 5 });
  await text.fill(edit);
  await button(sheet, 'Compare').click();
  await sheet.getByLabel('Your changes').getByText(`owner: "Anna" → "${markup}"`).waitFor();
  assert.ok(await button(sheet, 'Store the state').isDisabled());
  assert.match(await stored('anna'), /"Anna"/);
  await sheet.getByLabel('Reason').fill(`ticket ${markup}`);
  await checkFitness(page);

  await node.ask('POST', 'actors/ask', { name: 'account/anna', type: 'add', body: { cents: 2 } });
  await button(sheet, 'Store the state').click();
  await sheet.getByLabel('Changed meanwhile').getByText('cents: 5 → 7').waitFor();
  assert.equal(await text.inputValue(), edit);
  await button(sheet, 'Compare').click();
  await sheet.getByLabel('Your changes').getByText('cents: 7 → 5').waitFor();
  await text.fill(edit.replace('5', '7'));
  await button(sheet, 'Compare').click();
  await button(sheet, 'Store the state').click();
  await page.getByText('Stored the state of account/anna').waitFor();
  const line = await download(page, button(page, 'Export'));
  assert.deepEqual(JSON.parse(line).state, { owner: markup, cents: 7 });

  await visit(page, '/events');
  await page
    .getByRole('row')
    .filter({ hasText: 'state replaced' })
    .filter({ hasText: `ticket ${markup}` })
    .waitFor();
});

longTest('an edit sends each number with its digits', async () => {
  const { page } = await look(node, '/actors?actor=account/n1');
  // A worker in JavaScript cannot store these numbers.
  const state = '{"id":9007199254740993,"price":1.10}';
  const lines = [`{"actor":"account/n1","version":0,"tag":"1","state":${state}}`];
  await page.route('**/api/states/export', route => route.fulfill({ json: { lines, failed: [], next: null } }));
  await button(page, 'Edit state…').click();
  const text = page.getByLabel('State in version 0');
  await text.fill((await text.inputValue()).replace('993', '995'));
  const [request] = await Promise.all([page.waitForRequest('**/api/states/import'), button(page, 'Compare').click()]);
  assert.ok(request.postDataJSON().lines[0].endsWith(`"state":${state.replace('993', '995')}}`));
});

longTest('a list is paged, and is not offered as an index', async () => {
  const { page } = await look(node, '/actors?name=account/', { provokes: /status of 503/ });
  const options = (label: string) => page.getByLabel(label, { exact: true }).locator('option');
  await options('Index').first().waitFor({ state: 'attached' });
  assert.deepEqual(await options('Index').allTextContents(), ['owner']);
  await page.getByRole('tab', { name: 'lists' }).click();
  await page.getByRole('cell', { name: markup }).first().waitFor();
  assert.deepEqual(await options('List').allTextContents(), ['byBalance', 'ofOwner']);
  await checkFitness(page);
  await button(page, 'Next 200').click();
  await button(page, 'n299').waitFor();
  await page.getByLabel('Highest sort key first').check();
  await page.locator('tbody tr').first().getByText('n299').waitFor();
  await page.getByLabel('List', { exact: true }).selectOption('ofOwner');
  await page.getByText('ofOwner has no actor with an empty value').waitFor();
  await page.getByLabel('Value in the list').fill(markup);
  await button(page, 'Find').click();
  await button(page, 'n7').click();
  await page.getByRole('heading', { name: 'account/n7' }).waitFor();
});

longTest('an import names bad lines and shows what it would replace, and an export has all actors', async () => {
  await store(lineOf('bob', 'Bob', 1));
  const { page } = await look(node, statesTab);
  const sheet = page.getByRole('dialog');
  const choose = (text: string) =>
    sheet
      .getByLabel('File, with')
      .setInputFiles({ name: 'a.jsonl', mimeType: 'text/plain', buffer: Buffer.from(text) });
  await button(page, 'Import…').click();
  await choose('[]');
  await button(sheet, 'Check the file').click();
  await sheet.getByText('The file is a JSON array').waitFor();
  const many = Array.from({ length: 510 }, (_, at) => lineOf(`i${at}`, 'new', 1));
  const tooLong = lineOf('eve', 'e'.repeat(3 << 20), 1);
  await choose(['\ufeff', lineOf('bob', 'Bob', 2), markup, lineOf('dan', 'Dan', 'x'), tooLong, ...many].join('\r\n'));
  await button(sheet, 'Check the file').click();
  await sheet.getByText('would create 510, replace 0, and skip 1').waitFor();
  assert.match(
    await sheet.getByLabel('Bad lines').innerText(),
    /Line 3: .*not JSON.*\s+Line 4, account\/dan: .*cents.*\s+Line 5: .*3 MiB/,
  );
  await sheet.getByLabel('Replace actors').check();
  await button(sheet, 'Check the file').click();
  await sheet.getByLabel('Would be replaced').getByText('account/bob').waitFor();
  assert.ok(await button(sheet, 'Import 511 actors').isDisabled());
  assert.equal(await stored('i0'), '');
  await checkFitness(page);
  await sheet.getByLabel('Reason').fill('restore');
  await button(sheet, 'Import 511 actors').click();
  await sheet.getByText('has created 510, replaced 1, and skipped 0').waitFor();
  assert.match(await stored('bob'), /"cents":2/);
  await page.keyboard.press('Escape');

  const { count } = await node.ask<{ count: number }>('GET', 'states/count?kind=account');
  await page.getByText(`${count} actors in all`).waitFor();
  await button(page, 'Export…').click();
  const lines = (await download(page, button(sheet, 'Export'))).trimEnd().split('\n');
  assert.equal(new Set(lines.map(line => JSON.parse(line).actor)).size, count);
});

longTest('a user who may only read can export, and is offered no change', async () => {
  await node.ask('PUT', 'users/reader', { password: 'secret', tags: 'monitoring' });
  await node.ask('PUT', 'permissions/%2F/reader', { configure: '', write: '', read: '.*' });
  const { page } = await look(node, statesTab, { user: 'reader', password: 'secret' });
  await button(page, 'Export…').waitFor();
  assert.equal(await page.getByRole('button', { name: /Import|Migrate|Republish/ }).count(), 0);
  await visit(page, '/actors?actor=account/n2');
  assert.match(await download(page, button(page, 'Export')), /"cents":1002/);
  assert.equal(await button(page, 'Edit state…').count(), 0);
});

longTest('forgetting can erase all traces', async () => {
  const { page } = await look(node, '/actors?actor=account/n3');
  await button(page, 'Forget…').click();
  await page.getByLabel('Also erase waiting messages').check();
  await page.getByLabel('To confirm').fill('account/n3');
  const [request] = await Promise.all([page.waitForRequest('**/api/actors/forget'), button(page, 'Forget it').click()]);
  assert.deepEqual(request.postDataJSON(), { name: 'account/n3', all_traces: true });
  await page.getByText('Forgot account/n3').waitFor();
});

longTest('a migration continues after an error, and names the actors that fail', async () => {
  await store(lineOf('debtor', markup, -1));
  stopWorker();
  await until(async () => (await workerCount()) === 0);
  stopWorker = startWorker(node, 'accounts.mjs', '1');
  await until(workerCount);
  const { page } = await look(node, '/', { provokes: /status of 50[03]/ });
  await page.getByText('Indexes and lists of account omit 1 actor').first().waitFor();
  await page.getByRole('link', { name: 'See the actor' }).click();
  await page.getByRole('heading', { name: 'account/debtor' }).waitFor();

  // A text that takes up a migration must not be migrated again.
  const sheet = page.getByRole('dialog');
  await visit(page, '/actors?name=account/&actor=account/n5');
  await page.getByRole('heading', { name: 'account/n5' }).waitFor();
  await button(page, 'Edit state…').click();
  await sheet.getByLabel('State in version 0').fill('{"owner":"Eve","cents":1,"limit":7}');
  await node.ask('POST', 'actors/ask', { name: 'account/n5', type: 'add', body: { cents: 2 } });
  await sheet.getByLabel('Reason').fill('limit');
  await button(sheet, 'Compare').click();
  await sheet.getByText('must now fit version 1').waitFor();
  await button(sheet, 'Compare').click();
  await button(sheet, 'Store the state').click();
  await until(async () => /"limit":7/.test(await stored('n5')));

  await page.getByRole('tab', { name: 'states' }).click();
  let calls = 0;
  await page.route('**/api/states/migrate', route =>
    ++calls === 2 ? route.fulfill({ status: 500, json: { reason: 'it broke' } }) : route.continue(),
  );
  await button(page, 'Migrate…').click();
  await button(sheet, 'Migrate').click();
  await sheet.getByText('it broke').waitFor();
  await button(sheet, 'Continue').click();
  await sheet.getByText(/^Migrated \d+ actors\.$/).waitFor();
  assert.match(await sheet.getByLabel('Failed').innerText(), /Failed: 1\s+account\/debtor: .*<img.* is in debt/);
  await checkFitness(page);
  await button(sheet, 'Close').click();
  await page.getByRole('row', { name: '0 1', exact: true }).waitFor();

  const { count } = await node.ask<{ count: number }>('GET', 'states/count?kind=account');
  await button(page, 'Republish…').click();
  await button(sheet, 'Republish').click();
  await sheet.getByText(`Republished ${count} actors.`).waitFor();
});
