// Workflows that handle failures.

import assert from 'node:assert/strict';
import { activity, reject, StepError, workflow } from 'posthorn';
import { effects, finish, outage, request, scenario } from './scenario.js';

const trip = workflow('trip', async (w, { parts }: { parts: string[] }) => {
  const compensations: (() => Promise<unknown>)[] = [];
  try {
    for (const part of parts) {
      const booking = await w.step('book', async () => {
        if (part === 'boat') throw reject('no boats');
        return request(part);
      });
      compensations.unshift(() => w.step('cancel', () => request(`cancel ${booking}`)));
    }
    return 'booked';
  } catch (error) {
    for (const compensate of compensations) await compensate();
    throw error;
  }
});

scenario('a saga runs its own list of compensations', [trip], async node => {
  await assert.rejects(finish(await node.start(trip, '1', { parts: ['train', 'hotel', 'boat'] })), /no boats/);
  assert.deepEqual(effects, ['train', 'hotel', 'cancel hotel', 'cancel train']);
});

const seating = workflow('seating', async (w, m: { seats: number }) => {
  let deposit: string | undefined;
  deposit = await w.step('deposit', () => request('deposit'), { undo: ({ result }) => request(`return ${result}`) });
  for (let seat = 1; seat <= m.seats; seat++) {
    w.onFailure('free', () => request(`free ${seat} of ${deposit}`));
    await w.step('hold', [seat], number => request(`hold ${number}`));
  }
  throw reject('the show is off');
});

scenario('a loop registers a compensation in each round', [seating], async node => {
  await assert.rejects(finish(await node.start(seating, '1', { seats: 9 })), /the show is off/);
  const freed = [9, 8, 7, 6, 5, 4, 3, 2, 1].map(seat => `free ${seat} of deposit`);
  assert.deepEqual(effects.slice(10), [...freed, 'return deposit']);
});

const build = workflow('build', async w => {
  let machine: string | undefined;
  const release = () => machine && w.step('release', () => request(`release ${machine}`));
  w.onCancel(release);
  try {
    machine = await w.step('rent', () => request('vm7'));
    return await w.step('compile', () => request(`compile on ${machine}`));
  } finally {
    await release();
  }
});

scenario('`finally` releases a resource', [build], async node => {
  assert.equal(await finish(await node.start(build, '1')), 'compile on vm7');
  assert.deepEqual(effects, ['vm7', 'compile on vm7', 'release vm7']);
});

const text = activity('text', async (_, m: { carrier: string }) => {
  if (m.carrier !== 'third') throw outage();
  return request(`sent by ${m.carrier}`);
});

const fallback = workflow('fallback', async w => {
  const failed: string[] = [];
  let delay = 1000;
  for (const carrier of ['first', 'second', 'third']) {
    try {
      return { receipt: await w.activity(text, { carrier }, { attempts: 2 }), failed };
    } catch (error) {
      if (!(error instanceof StepError)) throw error;
      failed.push(`${carrier} ${error.code}`);
      await w.sleep(delay + Math.floor(w.random() * 100));
      delay *= 2;
    }
  }
  throw reject('no carrier is left');
});

scenario('a retry loop backs off and tries the next provider', [fallback, text], async node => {
  const expected = { receipt: 'sent by third', failed: ['first failed', 'second failed'] };
  assert.deepEqual(await finish(await node.start(fallback, '1')), expected);
});

const signUp = workflow('signUp', async (w, user: { name: string }) => {
  void w.step('track', () => request('track', 30));
  w.step('crm', () => Promise.reject(outage()), { attempts: 1 }).catch(() => w.log(`${outage().message} of the CRM`));
  await w.step('create', () => request(`create ${user.name}`));
  w.step('welcome', () => request('welcome', 5));
  return 'created';
});

scenario('steps that no code awaits still run', [signUp], async node => {
  assert.equal(await finish(await node.start(signUp, '1', { name: 'ann' })), 'created');
  assert.deepEqual(effects.toSorted(), ['create ann', 'track', 'welcome']);
});

const rental = workflow('rental', async w => {
  const rented: string[] = [];
  w.onCancel(async () => {
    await Promise.all(rented.map(item => w.step('collect', () => request(`collect ${item}`))));
  });
  for (const item of ['skis', 'boots']) rented.push(await w.step('rent', () => request(item)));
  await w.sleep('7d');
});

scenario('clean-up code sees what the run has done', [rental], async node => {
  const run = await node.start(rental, '1');
  await node.advance('1h');
  await node.killWorker();
  await run.cancel('no snow');
  await assert.rejects(run.result(), /no snow/);
  assert.deepEqual(effects.toSorted(), ['boots', 'collect boots', 'collect skis', 'skis']);
});
