// The page Cluster, and what other pages say in a cluster, with three real nodes.

import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import { checkFitness, markup } from './fitness';
import { closeBrowser, closePages, look, TestNode, until, visit } from './node';

afterEach(closePages);
after(closeBrowser);

test('a node of three goes down, is named with its queues, and is forgotten', async t => {
  const nodes = await TestNode.startCluster(3);
  t.after(() => Promise.all(nodes.map(one => one.end())));
  const [mq1, mq2, mq3] = nodes as [TestNode, TestNode, TestNode];
  await mq3.declare(markup);
  await mq2.publish(markup, ['one', 'two']);

  const { page } = await look(mq1, '/cluster');
  const card = page.getByRole('listitem', { name: 'mq3' });
  await page.getByRole('heading', { name: 'All 3 nodes run' }).waitFor();
  await page.getByText('The majority survives the loss of 1 node').waitFor();
  assert.equal(await page.getByText('leader', { exact: true }).count(), 1);
  assert.match(await card.innerText(), /1\s+queue\b[\s\S]*mq[12][\s\S]*mq[12]/);
  assert.equal(await page.getByRole('button', { name: 'Forget…' }).count(), 0);
  await visit(page, '/queues');
  await page.getByRole('row', { name: /mq3 classic 2/ }).waitFor();

  await mq3.stop();
  await page.getByRole('gridcell', { name: 'mq3 is down' }).click();
  await page.getByRole('heading', { name: 'Its node mq3 is down' }).waitFor();
  await visit(page, '/');
  await page.getByRole('link', { name: 'See the cluster' }).click();
  await page.getByText(/1 queue cannot be used. mq. leads/).waitFor();
  await checkFitness(page);

  await card.getByRole('button', { name: 'Forget…' }).click();
  await page.getByRole('dialog').getByText(markup).waitFor();
  const confirm = page.getByRole('button', { name: 'Forget, delete 1 queue' });
  assert.ok(await confirm.isDisabled());
  await page.getByRole('dialog').getByRole('textbox').fill('mq3');
  await confirm.click();
  await page.getByRole('heading', { name: 'Both nodes run' }).waitFor();
  assert.deepEqual(await mq1.ask('GET', 'queues'), []);

  await mq2.stop();
  await page.getByRole('heading', { name: 'No majority: 1 of 2 nodes within reach' }).waitFor();
  assert.equal(await page.getByRole('button', { name: 'Forget…' }).count(), 0);
  await closePages();
});

test('a replicated queue shows its leader and replicas, and the page Cluster its group', async t => {
  const nodes = await TestNode.startCluster(3);
  t.after(() => Promise.all(nodes.map(one => one.end())));
  const [mq1, mq2, mq3] = nodes as [TestNode, TestNode, TestNode];
  await mq3.declare('orders', { 'x-queue-type': 'quorum' });
  await mq3.publish('orders', ['one', 'two']);
  await until(async () => (await mq1.ask<{ online: string[] }>('GET', 'queues/%2F/orders')).online.length === 3);

  const { page } = await look(mq1, '/queues/%2F/orders');
  await page.getByText(/Led by mq., with replicas on mq1, mq2, mq3$/).waitFor();
  await page.getByRole('button', { name: 'Delete…' }).click();
  await page.getByText('the bin does not keep a replicated queue').waitFor();
  assert.ok(await page.getByRole('button', { name: /^Delete it/ }).isDisabled());
  await page.keyboard.press('Escape');

  await visit(page, '/cluster');
  await mq3.stop();
  await page.getByRole('row', { name: /mq[12] 1 \d+ mq1 mq2 mq3 is down/ }).waitFor();
  await checkFitness(page);

  await mq2.stop();
  await page.getByText(/^1 queue cannot be used/).waitFor();
  await visit(page, '/queues');
  await page.getByRole('gridcell', { name: 'no leader' }).click();
  await page.getByText('a majority of its replicas runs: mq1, mq2 (down), mq3 (down)').waitFor();
  await closePages();
});
