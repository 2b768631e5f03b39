// A run whose compensation has failed, with the workflow `sale` of tests/theatre_node.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { checkFitness } from './fitness';
import { closeBrowser, demoProgram, look, TestNode, until, visit } from './node';

describe('failed compensations', () => {
  let node: TestNode;

  before(async () => {
    process.env.THEATRE_SALES = '1';
    node = await TestNode.start(join(demoProgram, '../../../tests/theatre_node/theatre_node'));
    const rules = { 'x-queue-type': 'quorum', 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 'till/0' };
    await node.ask('PUT', 'queues/%2F/till', { durable: true, arguments: rules });
    await node.ask('POST', 'actors/send', { name: 'counter/opera', type: 'Close', body: { closed: true } });
    for (const name of ['sale/1', 'sale/2']) {
      await node.ask('POST', 'actors/send', { name, type: 'Book', body: { show: 'opera' } });
      await node.ask('POST', `workflows/${name}/signal`, { type: 'Confirm', body: { by: 'the box office' } });
      await node.ask('POST', `workflows/${name}/cancel`, {});
      await until(async () => (await node.ask<{ state: string }>('GET', `workflows/${name}`)).state.endsWith('failed'));
    }
  });
  after(async () => {
    await closeBrowser();
    await node.end();
  });

  test('the problem leads to the runs, which are skipped or terminated, and no letter can be sent back', async () => {
    const { page } = await look(node, '/');
    await page.getByRole('link', { name: 'See the runs' }).click();
    await page.getByRole('row', { name: /sale\/1 compensation failed/ }).click();
    await page.locator('.run .why').getByText('has failed: the counter is closed').waitFor();
    await page.getByText('the box office').waitFor();
    await checkFitness(page);
    await page.getByRole('button', { name: 'Skip…' }).click();
    await page.getByRole('button', { name: 'Skip the step' }).click();
    await page.getByText('An operator has skipped it.').waitFor();

    await visit(page, '/workflows/sale/2');
    await page.getByRole('button', { name: 'Terminate…' }).click();
    await page.getByRole('button', { name: 'Terminate the run' }).click();
    await page.locator('.title').getByText('terminated').waitFor();

    await visit(page, '/queues/%2F/counter.dead');
    await page.getByText('2 already handled').waitFor();
    assert.equal(await page.getByRole('button', { name: 'Send back…' }).count(), 0);
  });
});
