// The page Flow, with three real nodes.

import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { checkFitness, markup } from './fitness';
import { boxOf, entryOf, untilRate } from './flow-map';
import { longTest } from './form';
import { hold } from './holder';
import { closeBrowser, closePages, demoProgram, look, startDemoTraffic, TestNode, until } from './node';

let nodes: TestNode[] = [];
const on = (index: number) => nodes[index % 3]!;
const publish = (node: TestNode, key: string) =>
  node.ask('POST', 'exchanges/%2F/events/publish', {
    properties: {},
    routing_key: key,
    payload: 'x',
    payload_encoding: 'string',
  });

before(async () => {
  nodes = await TestNode.startCluster(3, () => [], demoProgram);
  await on(0).ask('PUT', 'exchanges/%2F/events', { type: 'direct' });
  await on(1).keepOnOneNode();
  await Promise.all(Array.from({ length: 30 }, (_, n) => on(n).declare(`tenant.${n}.jobs`)));
  await on(1).declare(markup);
  for (const queue of ['tenant.2.jobs', 'tenant.3.jobs', markup])
    await until(() =>
      on(1)
        .ask('POST', `bindings/%2F/e/events/q/${encodeURIComponent(queue)}`, { routing_key: queue })
        .then(() => true),
    );
  await Promise.all(Array.from({ length: 120 }, () => publish(on(1), 'tenant.2.jobs')));
});
afterEach(closePages);
after(async () => {
  await closeBrowser();
  await Promise.all(nodes.map(one => one.end()));
});

test('the map shows a backlog on another node beside its group, and a click opens the group or the queue', async () => {
  const { page } = await look(on(0), '/flow');
  await page.getByRole('heading', { name: 'Messages pile up in' }).waitFor();
  await boxOf(page, 'tenant.2.jobs').getByText('120 waiting').waitFor();
  assert.match(await boxOf(page, 'tenant.2.jobs').innerText(), /no consumer/);
  assert.equal(await page.locator('.flow-map .flow-box.piles').count(), 1);
  await boxOf(page, 'tenant.*.jobs').getByText('29 queues').waitFor();
  await boxOf(page, markup).waitFor();
  await checkFitness(page);

  await boxOf(page, 'tenant.*.jobs').click();
  await boxOf(page, 'tenant.*.jobs').getByText('18 queues').waitFor();
  assert.equal(await boxOf(page, markup).count(), 0);
  await boxOf(page, 'tenant.2.jobs').click();
  await page.waitForURL(/\/queues\/%2F\/tenant\.2\.jobs/);
});

longTest('the list has the measured rates of clients, exchanges, actors and activities', async t => {
  const holder = await hold(on(2).amqpPort, `${markup} reader`, markup, 60_000);
  t.after(() => holder.end());
  const { page } = await look(on(0), '/flow');
  await page.getByRole('button', { name: 'List' }).click();
  await untilRate(page, `${markup} reader`, `from ${markup}`, () => publish(on(1), markup));
  await untilRate(page, 'events', 'from guest over HTTP', () => publish(on(1), markup));
  await untilRate(page, 'events', `to ${markup}`, () => publish(on(1), markup));

  t.after(await startDemoTraffic(nodes));
  await untilRate(page, 'web shop', 'to clicks');
  await untilRate(page, 'web shop', 'to booking');
  await untilRate(page, 'booking', 'to card');
  await untilRate(page, 'booking', 'from show');
  await untilRate(page, 'tickets', 'from booking');
  await entryOf(page, 'card')
    .getByText(/calls? open/)
    .waitFor();
  await checkFitness(page);
});

test('the route is for one node on request, and rejects what it does not know', async () => {
  const { boxes } = await on(0).ask<{ boxes: { role: string; count: number }[] }>(
    'GET',
    'flow?node=mq3&role=queue&name=tenant',
  );
  assert.equal(
    boxes.filter(box => box.role === 'queue').reduce((sum, box) => sum + box.count, 0),
    10,
  );
  await assert.rejects(on(0).ask('GET', 'flow?node=mq9'), /404.*mq9/);
  await assert.rejects(on(0).ask('GET', 'flow?role=table'), /400.*role must be/);
  await assert.rejects(on(0).ask('GET', 'flow?step=group'), /400/);
});

longTest('a node that is killed is named, and the map goes on without it', async () => {
  const { page } = await look(on(0), '/flow', { width: 390 });
  await entryOf(page, 'tenant.2.jobs').waitFor();
  await on(2).stop('SIGKILL');
  await page.getByText(/The node .mq3. .*its queues, actors and clients are missing/).waitFor();
  await entryOf(page, 'tenant.*.jobs').getByText('20 queues').waitFor();
});
