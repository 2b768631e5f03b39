// The links of a run, and the forms that start a run and call an actor, with the worker trips.mjs.

import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import { checkFitness } from './fitness';
import { longTest } from './form';
import { closeBrowser, closePages, distantMonth, look, TestNode, until } from './node';
import { startWorker } from './worker';

let node: TestNode;
let stopWorker: () => void;

const send = (name: string, type: string, body = {}) => node.ask('POST', 'actors/send', { name, type, body });
const add = (name: string) =>
  node.ask<{ body: unknown }>('POST', 'actors/ask', { name, type: 'add', timeout_ms: 20_000 });
const report = (run: string) => node.ask<{ step_count: number; links: object[] }>('GET', `workflows/${run}`);
const untilStep = (run: string, step: number) => until(async () => (await report(run)).step_count === step);
const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const heading = (page: Page, name: string) => page.getByRole('heading', { name }).first().waitFor();
const related = (page: Page, role: string, name: string) =>
  page
    .getByLabel('Related')
    .locator('dl > div', { has: page.getByText(role, { exact: true }) })
    .getByRole('link', { name, exact: true });

before(async () => {
  node = await TestNode.start();
  await node.declare('postcards');
  stopWorker = startWorker(node, 'trips.mjs');
  await untilStep('flight/sdk', 1);
});
afterEach(closePages);
after(async () => {
  stopWorker();
  await Promise.all([closeBrowser(), node.end()]);
});

test('one click leads from a run to all that it has touched, and one click back', async () => {
  await send('desk/agent', 'book', { id: 'rome' });
  await untilStep('trip/rome', 8);
  await send('desk/friend', 'wave', { to: 'trip/rome' });
  await untilStep('trip/rome', 9);
  await node.ask('POST', 'workflows/trip/rome/signal', { type: 'go' });
  await send('trip/rome', 'start');
  await add('desk/told');
  const { page } = await look(node, '/workflows/trip/rome');
  const links: [role: string, name: string, title?: string][] = [
    ['Started by', 'desk/agent'],
    ['Joined by', 'user guest', 'Connections'],
    ['Signalled by', 'hotel/rome'],
    ['Signalled by', 'desk/friend'],
    ['Signalled by', 'user guest', 'Connections'],
    ['Children', 'hotel/rome'],
    ['Asked', 'desk/asked'],
    ['Told', 'desk/told'],
    ['Told', 'queue postcards', 'postcards'],
    ['Told', 'exchange amq.topic', 'amq.topic'],
    ['Activities', 'mail', 'actors'],
  ];
  for (const [role, name, title = name] of links) {
    await related(page, role, name).click();
    await heading(page, title);
    await page.getByRole('link', { name: 'Back to trip/rome' }).click();
  }
  await page.getByText('8. signal go from desk/friend').waitFor();
  await checkFitness(page);
  await page.getByText('6. child').getByRole('link').click();
  await related(page, 'Parent', 'trip/rome').click();
  await heading(page, 'trip/rome');
});

test('a form from a JSON Schema starts a run with exact numbers, and its page shows the result', async () => {
  const { page } = await look(node, '/workflows/flight');
  await button(page, 'Start a run…').click();
  await page.getByLabel('Run id', { exact: true }).fill('long');
  await button(page, 'Start the run').click();
  await page.getByRole('alert').getByText('ticket is required').waitFor();
  await page.getByLabel('The number on the ticket').fill('18446744073709551615');
  await page.getByLabel('seat').selectOption('window');
  await page.getByRole('group', { name: 'home' }).getByLabel('city').fill('Bonn');
  await page.getByLabel('bags').fill('[-9007199254740993]');
  await checkFitness(page);
  await button(page, 'Start the run').click();
  const input =
    '"ticket": 18446744073709551615, "seat": "window", "home": { "city": "Bonn" }, "bags": [ -9007199254740993 ]';
  await page.getByText(input).waitFor();
  await related(page, 'Started by', 'user guest').waitFor();
  await button(page, 'Signal…').click();
  await button(page, 'Send go').click();
  await page.getByText('"landed"').waitFor();
});

test('a request takes effect once after a lost response or a double click, and an error is shown', async () => {
  const { page } = await look(node, '/actors?name=desk/once', { provokes: /ERR_FAILED/ });
  const reply = page.locator('.reply');
  await page.route('**/api/actors/ask', route => route.fetch().then(() => route.abort()), { times: 1 });
  await button(page, 'New request…').click();
  await button(page, 'Ask add').click();
  await page.getByRole('alert').getByText('takes effect only once').waitFor();
  await button(page, 'Ask add').click();
  await reply.getByText('1', { exact: true }).waitFor();
  await reply.getByText('Both count as one').waitFor();
  await button(page, 'Ask add').hover();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  await page.getByLabel('Message').selectOption('refuse');
  await button(page, 'Ask refuse').click();
  await reply.getByRole('heading', { name: 'Error' }).waitFor();
  await reply.getByText('the desk is closed').waitFor();
  assert.deepEqual((await add('desk/once')).body, { count: 2 });
});

longTest('a request to a run that is still going keeps its key until the reply comes', async () => {
  const { page } = await look(node, '/actors?name=flight/slow');
  const keys = new Set<string | undefined>();
  page.on('request', request => request.url().endsWith('/ask') && keys.add(request.headers()['idempotency-key']));
  await button(page, 'New request…').click();
  await page.getByLabel('Message').selectOption('start');
  await page.getByLabel('ticket').fill('7');
  await button(page, 'Ask start').click();
  await heading(page, 'No reply yet');
  await node.ask('POST', 'workflows/flight/slow/signal', { type: 'go' });
  await button(page, 'Ask start').click();
  await page.locator('.reply').getByText('landed').waitFor();
  assert.equal(keys.size, 1);
  await page.getByRole('link', { name: 'See the run' }).click();
  await heading(page, 'flight/slow');
});

longTest('a run names its schedule or the user of its client, also after a restart', async () => {
  await node.ask('PUT', 'schedules/leap', {
    cron: `0 0 1 ${distantMonth} *`,
    workflow: 'flight',
    input: { ticket: 1 },
  });
  await node.ask('POST', 'schedules/leap/run', {});
  await node.stop();
  await node.run();
  const { links } = await until(() => report('flight/sdk'));
  assert.deepEqual(links, [{ role: 'starter', type: 'client', name: 'guest' }]);
  const { page } = await look(node, '/workflows?view=schedules&item=leap');
  await page.getByLabel('Recent times').getByRole('link').click();
  await related(page, 'Started by', 'schedule leap').click();
  await heading(page, 'Schedules/leap');
});
