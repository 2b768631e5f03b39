import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { reject } from 'posthorn';
import { testNode } from 'posthorn/testing';
import { changePlan, invoice, kinds, recordUsage, setUp, subscription, unpaidInvoices } from './billing.js';
import { cards } from './cards.js';

/** Virtual time begins with the year 2030. Each charge takes ten seconds of it. */
async function billing(t: TestContext, timeZones: Record<string, string>) {
  const node = await testNode(kinds);
  t.after(() => node.close());
  const charges: string[] = [];
  const declined = new Set<string>();
  t.mock.method(cards, 'charge', async (customer: string, cents: number) => {
    if (declined.has(customer)) throw reject('the card was declined');
    charges.push(`${new Date(node.now).toISOString()} ${customer} ${cents}`);
    await node.sleep('10s');
  });
  await setUp(node, timeZones);
  return { node, charges, declined, advanceTo: (date: string) => node.advance(Date.parse(date) - node.now) };
}

test('a year is billed by local time, through both changes of daylight saving', async t => {
  const { node, charges, declined, advanceTo } = await billing(t, {
    acme: 'Europe/Berlin',
    globex: 'America/New_York',
  });
  const anna = await recordUsage('acme', 'anna', 10);
  const ben = await recordUsage('globex', 'ben', 1);
  await recordUsage('acme', 'anna', 20);

  await advanceTo('2030-04-15');
  assert.deepEqual(await anna.update(changePlan, { plan: 'pro' }), { fee: 2900 });
  await assert.rejects(anna.update(changePlan, { plan: 'gold' as never }), /there is no plan 'gold'/);
  await recordUsage('globex', 'ben', 40);
  await ben.cancel('moved away');

  await advanceTo('2030-06-30');
  await recordUsage('acme', 'anna', 100);
  await node.crash({ downFor: '1d' });

  await advanceTo('2030-09-01');
  declined.add('anna');
  await advanceTo('2030-09-10');
  const unpaid = await unpaidInvoices('anna');
  assert.deepEqual(
    unpaid.runs.map(run => [run.state, run.ended_at]),
    [['failed', Date.parse('2030-09-03T07:00Z')]],
  );
  declined.clear();
  await node.jobs.retry(invoice, { attributes: { customer: 'anna' }, state: 'failed' });

  await advanceTo('2031-01-05');
  assert.deepEqual(charges, [
    '2030-02-03T08:00:00.000Z anna 1050',
    '2030-02-03T14:00:00.000Z ben 905',
    '2030-03-03T08:00:00.000Z anna 900',
    '2030-03-03T14:00:00.000Z ben 900',
    '2030-04-03T07:00:00.000Z anna 900', // Summer time began on March 31, the day of this invoice.
    '2030-04-03T13:00:00.000Z ben 900',
    '2030-04-15T00:00:00.000Z ben 1100', // The cancellation bills the open month at once.
    '2030-05-03T07:00:00.000Z anna 2900',
    '2030-06-03T07:00:00.000Z anna 2900',
    '2030-07-03T07:00:00.000Z anna 3400', // The node was down when June ended.
    '2030-08-03T07:00:00.000Z anna 2900',
    '2030-09-10T00:00:00.000Z anna 2900', // The job has retried the declined invoice.
    '2030-10-03T07:00:00.000Z anna 2900',
    '2030-11-03T08:00:00.000Z anna 2900', // Summer time ended on October 27.
    '2030-12-03T08:00:00.000Z anna 2900',
    '2031-01-03T08:00:00.000Z anna 2900',
  ]);
  assert.deepEqual((await unpaidInvoices('anna')).runs, []);
  assert.equal((await node.count(invoice, { attributes: { customer: 'anna' } })).count, 12);
  assert.equal((await node.count(subscription, { state: 'running' })).count, 1);
  assert.deepEqual(await node.problems(), []);
});

test('a tenant has two charges at once, and its backlog does not delay another', async t => {
  const { node, charges, advanceTo } = await billing(t, { large: 'UTC', small: 'UTC' });
  for (const number of [1, 2, 3, 4, 5]) await recordUsage('large', `large-${number}`, 0);
  await recordUsage('small', 'small-1', 0);
  await advanceTo('2030-01-02T09:00Z');
  for (const tenant of ['large', 'small']) await node.schedules.runNow(tenant);
  await node.advance('4d');
  const timesOf = (tenant: string) => charges.filter(line => line.includes(tenant)).map(line => line.slice(11, 19));
  assert.deepEqual(timesOf('large'), ['09:00:00', '09:00:00', '09:00:10', '09:00:10', '09:00:20']);
  assert.deepEqual(timesOf('small'), ['09:00:00']);
});
