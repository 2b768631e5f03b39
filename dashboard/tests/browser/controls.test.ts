// Starts, updates, resets, search, jobs, schedules and call limits, with the worker subscriptions.mjs.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { after, afterEach, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import { checkFitness, markup } from './fitness';
import { longTest } from './form';
import { closeBrowser, closePages, distantMonth, look, TestNode, until, visit } from './node';
import { startWorker } from './worker';

let node: TestNode;
let stopWorker: () => void;

const start = (id: string, customer: string) =>
  node.ask('POST', `workflows/subscription/${id}/start`, { input: { customer } });
const report = (id: string) =>
  node.ask<{ state: string; resets: number; step_count: number }>('GET', `workflows/subscription/${id}`);
const untilWaiting = (id: string) => until(async () => (await report(id)).step_count >= 5);
const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click();
const sees = (page: Page, text: string | RegExp) => page.getByText(text).first().waitFor();
const stateIs = (page: Page, state: string) => page.locator('.title .run-state').getByText(state).waitFor();

async function fill(page: Page, fields: Record<string, string>): Promise<void> {
  for (const [label, text] of Object.entries(fields))
    await page.getByRole('dialog').getByLabel(label).last().fill(text);
}

async function download(page: Page, button: string): Promise<string> {
  const [file] = await Promise.all([page.waitForEvent('download'), press(page, button)]);
  return readFile(await file.path(), 'utf8');
}

before(async () => {
  node = await TestNode.start();
  stopWorker = startWorker(node, 'subscriptions.mjs');
  await until(() => node.ask('POST', 'workflows/upload/1/start', { input: {} }));
});
afterEach(closePages);
after(async () => {
  stopWorker();
  await Promise.all([closeBrowser(), node.end()]);
});

test('a run is started with an update, answers and refuses updates, and cleans up', async () => {
  const { page } = await look(node, '/workflows/subscription', { provokes: /status of 409/ });
  await press(page, 'Start a run…');
  await fill(page, { 'Run id': 'first', body: JSON.stringify({ customer: markup }) });
  await page.getByLabel('Message').selectOption('seats');
  await page.getByLabel('body').nth(1).fill('{"count": 2}');
  await press(page, 'Start the run');
  await page.locator('.reply').getByText('1000').waitFor();
  await page.getByLabel('If the id is in use').selectOption('refuse');
  await page.getByLabel('body').first().fill('{"customer": "other"}');
  await press(page, 'Start the run');
  await sees(page, 'exists with another input');
  await page.keyboard.press('Escape');

  await visit(page, '/workflows/subscription/first');
  await sees(page, /sleep until Jun 1\d, 2090/);
  await sees(page, `Options: attempts 7, timeout 1 min 30 s, limit key ${markup}`);
  await press(page, 'Update…');
  await fill(page, { body: '{"count": 0}' });
  await press(page, 'Send seats');
  await page.getByRole('alert').getByText('needs a seat').waitFor();
  await fill(page, { body: '{"count": 3}' });
  await press(page, 'Send seats');
  await page.locator('.reply').getByText('1500').waitFor();
  await page.keyboard.press('Escape');
  await checkFitness(page);

  await node.ask('POST', 'workflows/subscription/first/cancel', {});
  await stateIs(page, 'cleaning up');
  await press(page, 'Skip…');
  await press(page, 'Skip the clean-up');
  await stateIs(page, 'cancelled');
  await visit(page, '/workflows/upload/1');
  await sees(page, /Heartbeat of attempt 1, .*"rows": 1200/);
});

longTest('a reset shows its plan first, and a stale plan is replaced', async () => {
  await start('wrong', 'c1');
  await untilWaiting('wrong');
  const { page } = await look(node, '/workflows/subscription/wrong', { provokes: /status of 409/ });
  await press(page, 'Reset…');
  await fill(page, { 'First step': '1' });
  await sees(page, /charge.*done, gets a new idempotency key/);
  await node.ask('POST', 'workflows/subscription/wrong/update', { type: 'seats', body: { count: 1 } });
  await press(page, 'Reset to step 1');
  await sees(page, 'the run has changed since the plan was made');
  await sees(page, 'The run receives 1 signal or update again');
  assert.equal((await report('wrong')).resets, 0);
  await press(page, 'Reset to step 1');
  await page.locator('.strip div', { hasText: '1resets' }).waitFor();
});

longTest('an attribute leads to its runs, which are downloaded, and signalled by a job', async () => {
  const customers = { a: 'a+b & c', b: 'a+b & c', ended: 'a+b & c', other: 'c2' };
  await Promise.all(Object.entries(customers).map(([id, name]) => start(id, name).then(() => untilWaiting(id))));
  await node.ask('POST', 'workflows/subscription/ended/terminate', {});
  const { page } = await look(node, '/workflows/subscription/a');
  assert.match(await download(page, 'Download'), /subscription\/a/);
  await page.getByRole('link', { name: 'customer = a+b & c' }).click();
  await sees(page, '3 runs');
  await page.getByLabel('State').selectOption('running');
  await press(page, 'Add times');
  await page.getByLabel('started from').fill('2020-01-01T08:30');
  await press(page, 'Find runs');
  await sees(page, '2 runs');
  await checkFitness(page);
  const names = (await download(page, 'Download histories')).match(/subscription\/\w+/g);
  assert.deepEqual(new Set(names), new Set(['subscription/a', 'subscription/b']));

  await press(page, 'Act on all…');
  await page.getByLabel('Action').selectOption('Signal');
  await sees(page, 'Signal 2 runs');
  await start('late', customers.a);
  await untilWaiting('late');
  await press(page, 'Signal 2 runs');
  await stateIs(page, 'done');
  await page.getByRole('link', { name: 'Jobs' }).click();
  await page.getByRole('row', { name: /signal note to runs of subscription, running.* 2 of 2/ }).waitFor();
  await until(async () => (await report('b')).state === 'completed');
  for (const id of ['other', 'late']) assert.equal((await report(id)).state, 'running');
});

longTest('a schedule is created, run, paused, changed and deleted', async () => {
  const { page } = await look(node, '/workflows?view=schedules', { provokes: /status of 40[04]/ });
  await press(page, 'New schedule…');
  const input = JSON.stringify({ customer: markup });
  await fill(page, { Name: 'leap', Cron: 'daily', 'Time zone': 'Asia/Tokyo', Workflow: 'subscription', Input: input });
  await page.getByLabel('If the last one').selectOption('allow');
  await press(page, 'Save the schedule');
  await page.getByRole('alert').getByText('not 5 (minute').waitFor();
  await fill(page, { Cron: `0 9 1 ${distantMonth} *` });
  await press(page, 'Save the schedule');
  await sees(page, /[A-Z][a-z]{2} 1, \d+, 09:00:00 GMT\+9/);
  await press(page, 'Run now');
  await page.getByLabel('Recent times').getByRole('link', { name: 'subscription/' }).waitFor();
  await checkFitness(page);
  await press(page, 'Pause');
  await stateIs(page, 'paused');
  await press(page, 'Change…');
  await fill(page, { Cron: `0 8 1 ${distantMonth} *` });
  await press(page, 'Save the schedule');
  await sees(page, `0 8 1 ${distantMonth} * in Asia/Tokyo`);
  const stored = await node.ask<Record<string, unknown>>('GET', 'schedules/leap');
  assert.deepEqual([stored.paused, stored.overlap, stored.input], [true, 'allow', { customer: markup }]);
  await press(page, 'Delete…');
  await press(page, 'Delete it');
  await sees(page, 'No schedules');
});

longTest('a paused limit holds calls back by key, and the problem leads to it', async () => {
  const { page } = await look(node, '/workflows?view=limits', { provokes: /status of 404/ });
  await press(page, 'New limit…');
  await fill(page, { Name: 'charge', 'Calls at once': '2' });
  await press(page, 'Save the limit');
  await press(page, 'Pause');
  await stateIs(page, 'paused');
  await start('held', markup);
  await visit(page, '/');
  await page.getByRole('link', { name: 'See the limit' }).click();
  await page.getByRole('row', { name: `${markup} 0 1` }).waitFor();
  await checkFitness(page);
  await press(page, 'Change…');
  await fill(page, { 'Calls per period': '30', 'Period, in seconds': '60' });
  await press(page, 'Save the limit');
  await sees(page, 'per key 2 at once, 30 in 60 s');
  await sees(page, 'It applies to all kinds');
  await press(page, 'Resume');
  await untilWaiting('held');

  await visit(page, '/workflows?view=limits');
  await press(page, 'New limit…');
  await fill(page, { Name: 'charge' });
  await press(page, 'Save the limit');
  await sees(page, 'This name is in use');
});

longTest('a user who may only watch gets no buttons, and no input of a schedule', async () => {
  await node.ask('PUT', 'users/watcher', { password: 'watch', tags: ['monitoring'] });
  await node.ask('PUT', 'permissions/%2F/watcher', { configure: '', write: '', read: '^(upload|posthorn.limit)/' });
  await node.ask('PUT', 'schedules/private', {
    cron: `0 0 1 ${distantMonth} *`,
    workflow: 'subscription',
    input: { customer: 'secret' },
  });
  await node.ask('PUT', 'call-limits/mail', { at_once: 3 });
  const { page } = await look(node, '/workflows', { user: 'watcher', password: 'watch' });
  const texts = {
    runs: 'upload/1',
    search: '1 run',
    schedules: 'private',
    'schedules&item=private': 'Next times',
    limits: '3 at once',
    'limits&item=mail': 'expired leases',
  };
  for (const [view, text] of Object.entries(texts)) {
    await visit(page, `/workflows/upload?view=${view}`);
    await sees(page, text);
    assert.doesNotMatch(await page.innerText('main'), /…|Pause|Run now|secret/);
  }
});
