// Workflows with times, random values and data that JSON lacks.

import assert from 'node:assert/strict';
import { createHash, randomBytes, randomUUID } from 'node:crypto';
import { workflow } from 'posthorn';
import { z } from 'zod';
import { effects, finish, request, scenario } from './scenario.js';

const trial = workflow('trial', async w => {
  const began = new Date();
  const ends = new Date(began);
  ends.setUTCDate(ends.getUTCDate() + 14);
  await w.step('announce', [ends], date => request(date.toISOString()));
  await w.sleepUntil(ends);
  return { ends, days: Math.round((Date.now() - began.getTime()) / 86_400_000) };
});

scenario('the code computes with `Date`', [trial], async node => {
  const run = await node.start(trial, '1');
  await node.advance('7d');
  await node.killWorker();
  await node.advance('7d');
  assert.deepEqual(await run.result(), { ends: new Date(effects[0]!), days: 14 });
});

const voucher = workflow('voucher', async w => {
  const began = performance.now();
  const makeCode = () => `${randomUUID()} ${Math.random()} ${Date.now()}`;
  const code = await w.step('code', makeCode);
  const salt = w.run('salt', () => randomBytes(4).toString('hex'));
  const id = w.uuid();
  await w.step('print', () => request(`${code} ${salt} ${id}`));
  await w.sleep('1m');
  if (process.env.VOUCHER_DEBUG) console.debug('voucher', Math.random(), performance.now() - began);
  return `${code} ${salt} ${id}`;
});

scenario('random values come from steps, or only go to a log', [voucher], async node => {
  assert.deepEqual([await finish(await node.start(voucher, '1'))], effects);
});

const archive = workflow('archive', async w => {
  const file = await w.step('download', async () => ({
    id: 2n ** 63n - 1n,
    content: Buffer.from(await request('hello')),
    versions: [{ at: new Date(0), note: undefined }],
  }));
  const hash = createHash('sha256').update(file.content).digest('hex').slice(0, 8);
  await w.step('upload', [file], ({ content }) => request(content.toString('base64')));
  return { next: file.id + 1n, hash, year: file.versions[0]!.at.getUTCFullYear(), head: file.content.subarray(0, 2) };
});

scenario('a result has a big id, bytes and dates', [archive], async node => {
  const expected = { next: 2n ** 63n, hash: '2cf24dba', year: 1970, head: Buffer.from('he') };
  assert.deepEqual(await finish(await node.start(archive, '1')), expected);
  assert.deepEqual(effects, ['hello', 'aGVsbG8=']);
});

const Visit = z.object({
  email: z.string().trim().toLowerCase(),
  at: z.coerce.date(),
  tags: z.array(z.string()).default([]),
  reference: z.string().default(() => randomUUID()),
});

const visit = workflow('visit', { input: Visit }, async (w, m) => {
  const raw = await w.step('lookup', async () => ({ doctor: await request(m.reference), since: '2020-05-01' }));
  const { since } = z.object({ since: z.coerce.date() }).parse(raw);
  await w.sleep('1m');
  const hour = m.at.toLocaleTimeString('en-GB', { timeZone: 'Asia/Tokyo', hour: '2-digit' });
  return { email: m.email, tags: m.tags, since, hour, isSame: raw.doctor === m.reference };
});

scenario('Zod parses the input and a result', [visit], async node => {
  const run = await node.start(visit, '1', { email: ' Ann@X.org ', at: new Date('2031-01-01T03:00Z') });
  const expected = { email: 'ann@x.org', tags: [], since: new Date('2020-05-01'), hour: '12', isSame: true };
  assert.deepEqual(await finish(run), expected);
});
