// Supervision on three nodes. The browser talks only to mq1.

import assert from 'node:assert/strict';
import { after, afterEach, before, describe, test } from 'node:test';
import type { Page } from 'playwright-core';
import { checkFitness, markup } from './fitness';
import { longTest } from './form';
import { hold } from './holder';
import { closeBrowser, closePages, demoProgram, TestNode, until, visit } from './node';
import { card, panel, see } from './picture';

afterEach(closePages);
after(closeBrowser);

let nodes: TestNode[] = [];
const node = (number: number) => nodes[number - 1]!;
const lane = (page: Page, name: string) => page.locator('.lanes li').filter({ hasText: name });
const actorPage = (actor: string) => `/supervision?${new URLSearchParams({ actor })}`;
const show = (on: TestNode, path: string) =>
  on.ask<{ restarts: number; since: number }>('GET', `actors/show?${new URLSearchParams({ path })}`);

/** The handler of a customer throws if the points are negative. */
const credit = (customer: string, points: number) =>
  until(async () => {
    const { routed } = await node(1).ask<{ routed: boolean }>('POST', 'exchanges/%2F/amq.default/publish', {
      properties: { type: 'Credit', content_type: 'application/json', delivery_mode: 2 },
      routing_key: `customer/${customer}`,
      payload: JSON.stringify({ points }),
      payload_encoding: 'string',
    });
    return routed;
  });

/** The names of the customers that run on a node. */
async function customersOn(name: string): Promise<string[]> {
  const all = await node(1).ask<{ path: string }[]>('GET', `actors?path=/actors/customer&node=${name}`);
  return all.slice(1).map(one => one.path.slice('/actors/customer/'.length));
}

/** Returns four customers of each node. */
function someCustomers(): Promise<string[][]> {
  let next = 0;
  return until(async () => {
    await Promise.all(Array.from({ length: 12 }, () => credit(`c${next++}`, 1)));
    const all = await Promise.all(['mq1', 'mq2', 'mq3'].map(customersOn));
    return all.every(own => own.length >= 4) ? all.map(own => own.slice(0, 4)) : null;
  });
}

const withDemo = { skip: demoProgram ? false : 'POSTHORN_DEMO does not say where examples/demo/node.cpp was built' };

describe('supervision of a cluster', withDemo, () => {
  before(async () => {
    nodes = await TestNode.startCluster(3, () => [], demoProgram);
    // Once each node leads two of the six shards, no leader moves during a test.
    await until(async () => {
      const shards = await node(1).ask<{ leader: string | null }[]>('GET', 'actors/shards');
      return ['mq1', 'mq2', 'mq3'].every(name => shards.filter(one => one.leader === name).length === 2);
    });
  });
  after(() => Promise.all(nodes.map(one => one.end())));

  test('failures on all nodes are one card; one request parks them, and the plan names their kind', async () => {
    const page = await see(node(1));
    const customers = await someCustomers();
    await Promise.all(customers.flat().map((name, index) => credit(name, -1 - index)));
    await card(page, /12 customer actors are failing with the same error.*on 3 nodes/).waitFor();
    assert.equal(await card(page, 'cannot credit').count(), 1);

    // A link from another page names no node.
    await visit(page, actorPage(`/actors/customer/${customers[2]![0]}`));
    await panel(page)
      .locator('.path')
      .getByText(/^on mq\d$/)
      .waitFor();
    await panel(page).locator('.why').getByText('cannot credit -9 points').waitFor();
    await panel(page).locator('pre').getByText('-9').waitFor();
    await panel(page).getByText('Its state').waitFor();
    await checkFitness(page);

    const orders: string[] = [];
    page.on('request', one => {
      const { pathname, searchParams } = new URL(one.url());
      if (one.method() === 'POST' && !searchParams.has('plan')) orders.push(pathname);
    });
    await panel(page).getByRole('button', { name: 'Park for all 12…' }).click();
    await page.getByRole('button', { name: 'Park 12 messages' }).click();
    await page.getByText('12 messages parked').waitFor();
    assert.deepEqual(orders, ['/api/actors/park']);
    await card(page, 'cannot credit').waitFor({ state: 'detached' });

    await until(async () => (await node(1).ask<unknown[]>('GET', 'queues/%2F/parked/messages')).length === 12);
    await page.getByRole('link', { name: 'Open parked' }).click();
    await page.getByRole('button', { name: 'Send back…' }).click();
    await page.getByText('12 customer actors get 12 messages').waitFor();
  });

  test('parking rejects bad input', async () => {
    const park = (body: object) => node(1).ask('POST', 'actors/park', body);
    await assert.rejects(park({ names: [] }), /400.*'names' must be a list/);
    await assert.rejects(park({ names: ['customer/c1'], fliter: 'x' }), /400.*unknown field 'fliter'/);
    await assert.rejects(park({ names: ['nothing/1'] }), /404.*nothing\/1/);
    await assert.rejects(node(1).ask('POST', 'actors/kill?path=/journal&node=mq9'), /404.*there is no node 'mq9'/);
  });

  longTest('kill and restart reach the node of the actor, and the replay has its failure', async () => {
    const page = await see(node(1), actorPage('mq3:/actors/reminders'));
    await panel(page).getByRole('button', { name: 'Kill' }).click();
    await page.getByText('reminders was killed and has restarted').waitFor();
    const all = await Promise.all(nodes.map(one => show(one, '/actors/reminders')));
    assert.deepEqual(
      all.map(one => one.restarts),
      [0, 0, 1],
    );
    await panel(page).getByRole('button', { name: 'Restart' }).click();
    await page.getByText('reminders was restarted and is running').waitFor();
    assert.ok((await show(node(3), '/actors/reminders')).since > all[2]!.since);

    // A customer fails again and again, so it counts as down at the time of its first failure.
    const [name] = (await customersOn('mq2')).slice(-1);
    await credit(name!, -77);
    const { at, node: where } = await until(async () => {
      const events = await node(1).ask<{ at: number; node: string; kind: string; reason: string }[]>(
        'GET',
        'events?node=*&count=1000',
      );
      const own = events.filter(one => one.kind === 'failed' && one.reason.includes('-77'));
      return own.length > 1 ? own.at(-1) : null;
    });
    await node(1).ask('POST', 'actors/park', { names: [`customer/${name}`] });
    await visit(page, `/supervision?time=${at}`);
    await page.getByText('not live').waitFor();
    await card(page, 'cannot credit -77 points').click();
    await panel(page).locator('.path').getByText(`on ${where}`).waitFor();
  });

  longTest('a consumer on another node is in the tree, with the name of its connection as text', async t => {
    await node(2).declare('mail');
    await node(2).publish('mail', ['a', 'b', 'c']);
    const holder = await hold(node(2).amqpPort, markup, 'mail', 2);
    t.after(holder.end);
    const page = await see(node(1), '/supervision?at=/amqp/connections');
    await page.getByRole('button', { name: 'List' }).click();
    await page.getByRole('treeitem', { name: /mail </ }).click();
    await panel(page).getByText('on mq2').waitFor();
    await panel(page).getByRole('link', { name: markup }).waitFor();
    await panel(page).locator('dl div').filter({ hasText: 'unacknowledged' }).getByText('2').waitFor();
    assert.equal(await page.getByRole('treeitem').filter({ hasText: markup }).count(), 2);
    await checkFitness(page);
    holder.end();
    await panel(page).getByText('It no longer exists').waitFor();
  });

  longTest('a killed node keeps its last picture, greyed, until it is back', async () => {
    await node(3).keepOnOneNode();
    await node(3).declare('last-words', { 'x-queue-type': 'classic' });
    await node(3).publish('last-words', ['a']);
    const page = await see(node(1), '/supervision?at=/vhosts/%252F/queues');
    const queue = page.getByRole('treeitem', { name: /last-words/, includeHidden: true });
    await queue.waitFor({ state: 'attached' });
    assert.equal(await page.locator('.lanes li').count(), 3);

    await node(3).stop('SIGKILL');
    await lane(page, 'mq3').getByText('down, last picture').waitFor();
    await until(async () => (await page.locator('.outage').count()) === 1);
    const [cover, head] = [await page.locator('.outage').boundingBox(), await lane(page, 'mq3').boundingBox()];
    assert.deepEqual([cover!.x, cover!.width], [head!.x, head!.width]);
    assert.equal(await queue.count(), 1);
    await checkFitness(page);

    const scope = page.getByRole('combobox', { name: /node/i });
    await scope.selectOption('mq3');
    await until(async () => (await page.locator('.lanes li').count()) === 1);
    await lane(page, 'mq3').getByText('down, last picture').waitFor();

    await node(3).run();
    await page.locator('.outage').waitFor({ state: 'detached' });
    await node(3).declare('back-again', { 'x-queue-type': 'classic' });
    await node(3).publish('back-again', ['a']);
    await page.getByRole('treeitem', { name: /back-again/ }).waitFor({ state: 'attached' });
    await scope.selectOption({ index: 0 });
    await until(async () => (await page.locator('.lanes li:not(.down)').count()) === 3);
  });
});
