// Workflows that do several things at once.

import assert from 'node:assert/strict';
import { reject, workflow } from 'posthorn';
import { effects, finish, request, scenario } from './scenario.js';

const measure = async (word: string) => (await request(word, word.length)).length;
const words = { words: ['three', 'a', 'four', 'to'] };

const index = workflow('index', async (w, m: typeof words) => {
  const sizes: Record<string, number> = {};
  await Promise.all(
    m.words.map(async word => {
      sizes[word] = await w.step('measure', () => measure(word));
      await w.step('store', () => request(`${word}=${sizes[word]}`));
    }),
  );
  return sizes;
});

scenario('parallel branches fill one record', [index], async node => {
  assert.deepEqual(await finish(await node.start(index, '1', words)), { three: 5, a: 1, four: 4, to: 2 });
  assert.deepEqual(effects.filter(effect => effect.includes('=')).sort(), ['a=1', 'four=4', 'three=5', 'to=2']);
});

const newsletter = workflow('newsletter', async (w, m: { to: string[] }) => {
  const deliver = (address: string) =>
    address.includes('@') ? request(address, 2) : Promise.reject(reject('bounced'));
  const outcomes = await Promise.allSettled(m.to.map(address => w.step('deliver', [address], deliver)));
  const bounced = m.to.filter((_, i) => outcomes[i]!.status === 'rejected');
  await w.step('unsubscribe', () => Promise.all(bounced.map(address => request(`drop ${address}`))));
  return bounced;
});

scenario('`allSettled` reports partial failures', [newsletter], async node => {
  assert.deepEqual(await finish(await node.start(newsletter, '1', { to: ['a@x', 'b', 'c@x'] })), ['b']);
  assert.deepEqual(effects.toSorted(), ['a@x', 'c@x', 'drop b']);
});

const pool = workflow('pool', async (w, m: typeof words) => {
  const sizes = new Array<number>(m.words.length);
  let next = 0;
  async function work() {
    while (next < m.words.length) {
      const i = next++;
      sizes[i] = await w.step('measure', () => measure(m.words[i]!));
    }
  }
  await Promise.all(Array.from({ length: 2 }, work));
  return sizes;
});

scenario('a pool limits the concurrency', [pool], async node => {
  assert.deepEqual(await finish(await node.start(pool, '1', words)), [5, 1, 4, 2]);
});

const sliding = workflow('sliding', async (w, m: typeof words) => {
  const running = new Set<Promise<unknown>>();
  let total = 0;
  for (const word of m.words) {
    const task: Promise<unknown> = w
      .step('measure', () => measure(word))
      .then(size => (total += size))
      .finally(() => running.delete(task));
    running.add(task);
    if (running.size >= 2) await Promise.race(running);
  }
  await Promise.all(running);
  return total;
});

scenario('a sliding window races its open steps', [sliding], async node => {
  assert.equal(await finish(await node.start(sliding, '1', words)), 12);
});

const quote = workflow('quote', async w => {
  const first = await Promise.any([
    w.step('closed', () => Promise.reject(reject('closed today'))),
    w.step('quick', () => request('quick', 2)),
    w.step('slow', () => request('slow', 60)),
  ]);
  const timeout = w.sleep('5s').then(() => 'unrated');
  const rating = await Promise.race([w.step('rate', () => request('rated', 60)), timeout]);
  return `${first}, ${rating}`;
});

scenario('the losers of races stay behind', [quote], async node => {
  assert.equal(await finish(await node.start(quote, '1')), 'quick, unrated');
});

const chapter = workflow('chapter', (w, m: { word: string }) => w.step('measure', () => measure(m.word)));

const book = workflow('book', async (w, m: typeof words) => {
  const sizes: number[] = [];
  for (let from = 0; from < m.words.length; from += 2) {
    const batch = m.words.slice(from, from + 2);
    sizes.push(...(await Promise.all(batch.map(word => w.child(chapter, `${w.id}-${word}`, { word })))));
  }
  w.child(chapter, 'appendix', { word: 'appendix' }, { detached: true });
  return sizes;
});

scenario('children run in batches, and a detached one outlives its parent', [book, chapter], async node => {
  assert.deepEqual(await finish(await node.start(book, '1', words)), [5, 1, 4, 2]);
  assert.equal(await node.run(chapter, 'appendix').result(), 8);
});

const checkout = workflow('checkout', async w => {
  const stock = w.step('stock', () => request('stock', 3));
  const fraud = w.step('fraud', () => Promise.reject(reject('suspicious')));
  const address = await w.step('address', () => request('address', 2));
  try {
    return [address, await stock, await fraud];
  } catch {
    return [address, await w.step('review', () => request('review'))];
  }
});

scenario('steps start early, and one fails before the code awaits it', [checkout], async node => {
  assert.deepEqual(await finish(await node.start(checkout, '1')), ['address', 'review']);
});
