// The pages Workflows and Durable actors on three nodes, with the booking service of the demo.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { after, afterEach, before, describe, test } from 'node:test';
import { promisify } from 'node:util';
import type { Page } from 'playwright-core';
import type { ActorPage, Count } from '../../live/durable';
import { checkFitness, markup } from './fitness';
import { longTest } from './form';
import { closeBrowser, closePages, demoProgram, installed, look, nodeIsAway, TestNode, until, visit } from './node';

interface Load {
  shards: { id: number; leader: string | null; turns: number; actors: Count }[];
}

const customers = 30;

describe('workflows and durable actors in a cluster', () => {
  let nodes: TestNode[] = [];
  let node: TestNode;

  const send = (name: string, type: string, body: object) =>
    until(() => node.ask('POST', 'actors/send', { name, type, body }).then(() => true));
  const book = (id: string, cents: number) => send(`booking/${id}`, 'Book', { show: 'opera', cents });
  const step = (page: Page, title: string) =>
    page.getByRole('list', { name: 'Steps' }).getByRole('listitem').filter({ hasText: title });
  const stateIs = (page: Page, state: string) => page.locator('.title').getByText(state).waitFor();

  before(async () => {
    nodes = await TestNode.startCluster(3, () => [], demoProgram);
    node = nodes[0]!;
    await until(async () => (await node.ask<Load>('GET', 'actors/load')).shards.filter(one => one.leader).length === 6);
    const prices = { flaky: 1013, waits: 30_000, unwanted: 30_000, declined: 60_000, broken: -1 };
    await Promise.all(Object.entries(prices).map(([id, cents]) => book(id, cents)));
    await Promise.all(
      Array.from({ length: customers }, (_, n) => send(`customer/c${n}`, 'Move', { city: n % 3 ? 'Bonn' : markup })),
    );
    await node.ask('PUT', 'users/watcher', { password: 'watch', tags: ['monitoring'] });
    await node.ask('PUT', 'permissions/%2F/watcher', { configure: '', write: '', read: '^booking/waits$' });
  });
  afterEach(closePages);
  after(async () => {
    await closeBrowser();
    await Promise.all(nodes.map(one => one.end()));
  });

  test('a user sees only the runs that they may read, and no button without the write permission', async () => {
    const { page } = await look(node, '/workflows/booking/waits', { user: 'watcher', password: 'watch' });
    await page.getByText('Waits for step 3: signal Approve').waitFor();
    assert.equal(await page.getByRole('button', { name: /Signal|Cancel|Retry/ }).count(), 0);
    await visit(page, '/workflows/booking?state=failed');
    const row = page.getByRole('row', { name: 'booking/declined' });
    assert.doesNotMatch(await row.innerText(), /card was declined/);
    await row.click();
    await page.getByText('You may not read this run').waitFor();
    const headers = { Authorization: `Basic ${btoa('watcher:watch')}` };
    assert.equal((await fetch(`${node.address}/api/workflows/booking/declined/attempts`, { headers })).status, 401);
  });

  test('the overview has turns and runs, and pages and commands name an activity and its message', async () => {
    type Counters = Record<'turns' | 'runs_started' | 'runs_completed' | 'runs_failed', number>;
    await until(async () => {
      const all = await node.ask<Counters[]>('GET', 'health/now?node=*');
      const sum = (what: keyof Counters) => all.reduce((total, one) => total + one[what], 0);
      return sum('turns') > customers && sum('runs_started') >= 4 && sum('runs_completed') && sum('runs_failed');
    });
    const { page } = await look(node, '/');
    assert.deepEqual(await page.locator('.menu legend').allTextContents(), [
      'Services',
      'Messaging',
      'Cluster',
      'Administration',
    ]);
    await page.getByRole('link', { name: '3 open runs' }).waitFor();
    for (const title of ['Turns per second', 'Runs per second'])
      await page.locator('.timeline', { hasText: title }).locator('b', { hasText: /\d/ }).first().waitFor();
    await visit(page, '/queues/%2F/card.dead');
    await page
      .getByRole('row', { name: /card \(shard \d+\)/ })
      .first()
      .click();
    await page.locator('.facts').getByText('Charge', { exact: true }).waitFor();
    const words = ['--url', node.address, 'messages', 'list', 'card.dead'];
    const { stdout } = await promisify(execFile)(installed('posthorn'), words);
    assert.match(stdout, /type Charge\n {2}died in activity card \(shard \d+\)/);
  });

  test('runs are counted and listed by state, and the problem of a stopped one leads to it', async () => {
    const { page } = await look(node, '/workflows');
    // The stopped run also counts as running.
    for (const name of ['running 3', 'stopped 1', 'failed 1', 'completed 1'])
      await page.getByRole('tab', { name, exact: true }).waitFor();
    await page.getByRole('row', { name: /booking\/declined failed .*the card was declined/ }).waitFor();
    await checkFitness(page);
    await page.getByRole('tab', { name: 'stopped' }).click();
    await page.getByRole('row', { name: /booking\/broken stopped .*the price is negative/ }).waitFor();
    await visit(page, '/');
    await page.getByRole('link', { name: 'See the run' }).click();
    await page.locator('.run .why').getByText('the price is negative').waitFor();
    await page.getByRole('button', { name: 'Retry' }).waitFor();
  });

  test('a timeline has inputs, results and failed attempts, and a run is signalled, cancelled and retried', async () => {
    const { page } = await look(node, '/workflows/booking/flaky');
    await step(page, 'call card')
      .getByText(/2 failed attempts, .*answered 503/)
      .waitFor();
    assert.match(await step(page, 'call card').innerText(), /done.*"cents": 1013.*"receipt": "R/s);

    await visit(page, '/workflows/booking/waits');
    await page.getByText(/Waits for step 3: signal Approve, times out in/).waitFor();
    await page.getByRole('button', { name: 'Signal…' }).click();
    const sheet = page.getByRole('dialog');
    await sheet.getByLabel('by Text').fill(markup);
    assert.deepEqual(await sheet.getByRole('option').allInnerTexts(), ['Approve']);
    await sheet.getByRole('button', { name: 'Send Approve' }).click();
    await stateIs(page, 'completed');
    await step(page, 'signal Approve').getByText(markup).waitFor();
    await step(page, 'signal Approve').getByRole('link', { name: 'user guest' }).waitFor();
    await checkFitness(page);
    await page.getByLabel('Related').getByRole('link', { name: 'show/opera' }).first().click();
    await page.getByRole('region', { name: 'Stored state' }).waitFor();
    await page.getByRole('link', { name: 'Back to booking/waits' }).click();
    await stateIs(page, 'completed');

    await visit(page, '/workflows/booking/unwanted');
    await page.getByRole('button', { name: 'Cancel…' }).click();
    await sheet.getByLabel('Reason').fill(markup);
    await sheet.getByRole('button', { name: 'Cancel the run' }).click();
    await stateIs(page, 'cancelled');
    await page.locator('.why').getByText(markup).waitFor();
    await step(page, 'compensate show/opera').getByText('done').waitFor();

    await visit(page, '/workflows/booking/declined');
    await page.getByRole('button', { name: 'Retry' }).click();
    await page.locator('.strip div', { hasText: 'retries of the run' }).getByText('1', { exact: true }).waitFor();
  });

  longTest(
    'actors of all nodes are listed and found by index, and shards show their leaders, load and size',
    async () => {
      const { page } = await look(node, '/actors?sort=-name');
      await page.getByRole('row', { name: 'show/opera' }).waitFor();
      await page.getByRole('button', { name: /^customer/ }).click();
      await page.getByText(`${customers} actors`, { exact: true }).waitFor();
      await page.getByLabel('Value in the index').fill(markup);
      await page.getByRole('button', { name: 'Find', exact: true }).click();
      await page.getByText(`${customers / 3} actors`, { exact: true }).waitFor();
      assert.equal(await page.getByRole('button', { name: 'Forget these…' }).count(), 0);
      await checkFitness(page);

      await page.getByRole('tab', { name: 'shards' }).click();
      const shards = page.getByRole('table', { name: 'Shards' });
      await until(async () => {
        const all = await node.ask<ActorPage>('GET', 'actors/list');
        await Promise.all([0, 1, 2].map(n => send(`customer/c${n}`, 'Credit', { points: 1 })));
        const sum = async (column: number) =>
          (await shards.locator(`td:nth-child(${column})`).allInnerTexts()).reduce((to, one) => to + Number(one), 0);
        return (await sum(4)) === all.actors.length && (await sum(5)) > 0;
      });
      await checkFitness(page);
      await page.getByRole('tab', { name: 'history' }).click();
      await page.getByRole('heading', { name: 'Messages per second' }).waitFor();

      const words = ['--url', node.address, 'actors', 'shards', 'tickets', '--load'];
      const { stdout } = await promisify(execFile)(installed('posthorn'), words);
      assert.match(stdout, /TURNS\/S +ACTORS\n(.*\n)*tickets +\d+ +mq\d +\d+ +\d+\n/);
    },
  );

  test('a list is paged across nodes, and invalid requests say what is wrong', async () => {
    await until(async () => {
      const names: string[] = [];
      let page: ActorPage | undefined;
      do {
        page = await node.ask<ActorPage>('GET', `actors/list?prefix=cu&count=7&after=${page?.next ?? ''}`);
        names.push(...page.actors.map(one => one.name));
      } while (page.next);
      assert.deepEqual(names, Array.from({ length: customers }, (_, n) => `customer/c${n}`).sort());
      return true;
    });
    const rejects = (path: string, why: RegExp) => assert.rejects(node.ask('GET', path), why);
    await rejects('actors/list?index=city&value=Bonn', /400 .*needs a kind/);
    await rejects('actors/list?prefix=customer/&index=age&value=3', /400 .*has no index 'age'/);
    await rejects('actors/list?node=mq9', /404 .*no node 'mq9'/);
    await rejects('actors/load?name=nothing', /404 .*no kind of actors or service/);
    await rejects('workflows?state=failed', /400 .*not a valid parameter/);
  });

  test('a failing actor of another node shows its reason', async () => {
    const { actors } = await node.ask<ActorPage>('GET', 'actors/list?prefix=customer/');
    const { name } = actors.find(one => one.node !== 'mq1')!;
    await send(name, 'Credit', { points: -5 });
    const { page } = await look(node, `/actors?name=${name}&actor=${name}`);
    await page.locator('.why').getByText('cannot credit -5 points').waitFor();
  });

  longTest('the switch shows one node’s actors, and the list stays whole after that node is killed', async () => {
    const { page } = await look(node, '/actors?name=customer/', { provokes: nodeIsAway });
    await page.getByLabel('Show nodes').selectOption('mq3');
    await until(async () => {
      const { actors } = await node.ask<ActorPage>('GET', 'actors/list?prefix=customer/&node=mq3');
      assert.ok(actors.length < customers && actors.every(one => one.node === 'mq3'));
      const rows = await page.locator('[data-at]').allInnerTexts();
      return rows.length === actors.length && rows.every(one => one.includes('mq3'));
    });
    await nodes[2]!.stop('SIGKILL');
    await page.getByText('This list is incomplete').waitFor();
    await page.getByLabel('Show nodes').selectOption({ index: 0 });
    await page.getByText(`${customers} actors`, { exact: true }).waitFor();
    await visit(page, '/workflows');
    await page.getByRole('tab', { name: 'completed 2', exact: true }).waitFor();
  });
});
