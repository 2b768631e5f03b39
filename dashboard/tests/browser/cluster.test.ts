// The page Nodes, and what other pages say in a cluster, with three real nodes.

import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import { checkFitness, markup } from './fitness';
import { longTest } from './form';
import { closeBrowser, closePages, look, TestNode, until, visit } from './node';

afterEach(closePages);
after(closeBrowser);

test('a node of three goes down, is named with its queues, and is forgotten', async t => {
  const nodes = await TestNode.startCluster(3);
  t.after(() => Promise.all(nodes.map(one => one.end())));
  const [mq1, mq2, mq3] = nodes as [TestNode, TestNode, TestNode];
  await mq3.keepOnOneNode();
  await mq3.declare(markup);
  await mq2.publish(markup, ['one', 'two']);

  const { page } = await look(mq1, '/cluster');
  const card = page.getByRole('listitem', { name: 'mq3' });
  await page.getByRole('heading', { name: 'All 3 nodes are running' }).waitFor();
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
  await page.getByRole('heading', { name: 'Both nodes are running' }).waitFor();
  assert.deepEqual(await mq1.ask('GET', 'queues'), []);

  await mq2.stop();
  await page.getByRole('heading', { name: 'No majority: 1 of 2 nodes reachable' }).waitFor();
  assert.equal(await page.getByRole('button', { name: 'Forget…' }).count(), 0);
  await closePages();
});

longTest('a replicated queue shows its leader and replicas, and the page Nodes its group', async t => {
  const nodes = await TestNode.startCluster(3);
  t.after(() => Promise.all(nodes.map(one => one.end())));
  const [mq1, mq2, mq3] = nodes as [TestNode, TestNode, TestNode];
  await mq3.declare('orders', { 'x-queue-type': 'quorum' });
  await mq3.publish('orders', ['one', 'two']);
  await until(async () => (await mq1.ask<{ online: string[] }>('GET', 'queues/%2F/orders')).online.length === 3);

  const { page } = await look(mq1, '/queues/%2F/orders');
  await page.getByText(/Led by mq., with replicas on mq1, mq2, mq3$/).waitFor();
  await page.getByRole('button', { name: 'Delete…' }).click();
  await page.getByText('the trash does not keep a replicated queue').waitFor();
  assert.ok(await page.getByRole('button', { name: /^Delete it/ }).isDisabled());
  await page.keyboard.press('Escape');

  await visit(page, '/cluster');
  await mq3.stop();
  await page.getByRole('row', { name: /mq[12] orders \d+ mq1 mq2 mq3 is down/ }).waitFor();
  await checkFitness(page);

  await mq2.stop();
  await page.getByText(/^1 queue cannot be used/).waitFor();
  await visit(page, '/queues');
  await page.getByRole('gridcell', { name: 'no leader' }).click();
  await page.getByText('a majority of its replicas is up: mq1, mq2 (down), mq3 (down)').waitFor();
  await closePages();
});

longTest('an administrator moves a lead, drains and resumes a node, and rebalances; a monitor only looks', async t => {
  const nodes = await TestNode.startCluster(3, index => ['--cluster-zone', index === 2 ? 'west' : 'east']);
  t.after(() => Promise.all(nodes.map(one => one.end())));
  const [mq1, , mq3] = nodes as [TestNode, TestNode, TestNode];
  const orders = () => mq1.ask<{ online: string[]; leader: string; group: number }>('GET', 'queues/%2F/orders');
  const isInService = async () => (await fetch(`${mq3.address}/api/health/checks/is-in-service`)).ok;
  await mq1.declare('orders', { 'x-queue-type': 'quorum' });
  await mq1.ask('PUT', 'users/watcher', { password: 'word', tags: 'monitoring' });
  await until(async () => (await orders()).online.length === 3);
  const { group } = await orders();
  await until(() => mq1.ask('POST', 'cluster/transfer', { group, to: 'mq1' }).then(() => true));

  const { page } = await look(mq1, '/cluster');
  const card = page.getByRole('listitem', { name: 'mq3' });
  const sheet = page.getByRole('dialog');
  await card.getByText('zone west').waitFor();
  await page
    .getByRole('row', { name: new RegExp(`^${group} mq1 orders `) })
    .getByRole('button', { name: 'Change leader…' })
    .click();
  assert.equal(await sheet.getByRole('radio').count(), 2);
  await sheet.getByRole('radio', { name: /mq3/ }).check();
  await checkFitness(page);
  await sheet.getByRole('button', { name: 'Let mq3 lead' }).click();
  await page.getByText(`mq3 leads Raft group ${group}`).waitFor();
  await until(async () => (await orders()).leader === 'mq3');
  await until(async () => /1\s+Raft group led/.test(await card.innerText()));

  await card.getByRole('button', { name: 'Drain…' }).click();
  await sheet.getByRole('button', { name: 'Drain, hand over 1 Raft group' }).click();
  await page.getByRole('heading', { name: 'mq3 is being drained' }).waitFor();
  await until(async () => /0\s+Raft groups led/.test(await card.innerText()));
  assert.equal(await isInService(), false);
  await page.getByRole('button', { name: 'Change leader…' }).first().click();
  assert.equal(await sheet.getByRole('radio').count(), 1);
  await page.keyboard.press('Escape');
  await checkFitness(page);

  const watcher = (await look(mq1, '/cluster', { user: 'watcher', password: 'word' })).page;
  await watcher.getByRole('heading', { name: 'mq3 is being drained' }).waitFor();
  assert.equal(await watcher.locator('.members, section:has(.groups)').getByRole('button').count(), 0);

  await card.getByRole('button', { name: 'Resume' }).click();
  await page.getByRole('heading', { name: 'All 3 nodes are running' }).waitFor();
  assert.equal(await isInService(), true);

  await mq1.ask('DELETE', 'queues/quorum/%2F/orders/replicas/delete', { node: 'mq2' });
  await page.getByText('placed by hand').waitFor();
  await until(async () => (await orders()).online.length === 2);
  await page.getByRole('button', { name: 'Rebalance…' }).click();
  await sheet.getByRole('checkbox', { name: /placed by hand, in 1 Raft group/ }).check();
  await checkFitness(page);
  await sheet.getByRole('button', { name: /^Rebalance \d+ Raft group/ }).click();
  await page.getByText('The Raft groups are being rebalanced').waitFor();
  await until(async () => (await orders()).online.length === 3);
  await closePages();
});

longTest('a standby shows its lag apart from the members, and counts for no majority', async t => {
  const [mq1] = (await TestNode.startCluster(1)) as [TestNode];
  t.after(() => mq1.end());
  const far = await mq1.startStandby('far1');
  t.after(() => far.end());
  await mq1.declare('orders', { 'x-queue-type': 'quorum' });
  await mq1.keepOnOneNode();
  await mq1.declare('plain');
  await mq1.publish('orders', ['one', 'two']);

  const { page } = await look(mq1, '/cluster');
  const card = page.getByRole('listitem', { name: 'far1' });
  await page.getByRole('heading', { name: 'The only node is running' }).waitFor();
  await page.getByText('It has no messages of 1 queue with one replica').waitFor();
  await until(async () => /complete up to[\s\S]*\d m?s\s+lag\s+0\s+entries behind/.test(await card.innerText()));
  assert.equal(await card.getByRole('button').count(), 0);
  await checkFitness(page);

  await far.stop();
  await page.getByRole('heading', { name: 'The standby far1 is down' }).waitFor();
  await card.getByRole('button', { name: 'Forget…' }).click();
  await page.getByRole('dialog').getByRole('textbox').fill('far1');
  await page.getByRole('button', { name: 'Forget it' }).click();
  await card.waitFor({ state: 'detached' });
  await closePages();
});
