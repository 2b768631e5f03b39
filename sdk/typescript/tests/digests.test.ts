import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { type Actor, remote, update, type Workflow, type WorkflowContext, workflow } from 'posthorn';
import { digestOf } from '#internal/workflows/digest.js';
import { RecordedRun } from './recorded-run.js';
import { lineOf } from './scripted-node.js';

const digest = (value: unknown) => digestOf({ kind: 'send', body: JSON.stringify(value) });
const stock = remote<Actor<{ take(m: unknown): void; add(m: unknown): void }>>('stock');
const ask = update<object, unknown>('ask');

test('digests never change, because histories store them', () => {
  assert.deepEqual(
    [
      digest({ cents: 995, lines: [{ sku: 'lämp "1"' }, null] }),
      digestOf({ kind: 'publish', routingKey: 'paid', body: '{}' }),
      digestOf({ kind: 'answer' }),
      digestOf({ kind: 'answer', reason: 'too low' }),
    ],
    [1008196186, 2198014718, 2872998923, 1700858519],
  );
  assert.equal(digestOf({ kind: 'send', body: '{ }' }), digest({}));
});

test('a digest depends on the data, and not on the order of keys', () => {
  const reordered = (value: unknown, order: (keys: string[]) => string[]): unknown => {
    if (Array.isArray(value)) return value.map(one => reordered(one, order));
    if (typeof value !== 'object' || value === null) return value;
    return Object.fromEntries(order(Object.keys(value)).map(key => [key, reordered(Reflect.get(value, key), order)]));
  };
  const canonical = (value: unknown) => JSON.stringify(reordered(value, keys => keys.sort()));
  const values = fc.jsonValue({ stringUnit: fc.constantFrom(...'ab"\\,{}[]:') });
  const property = fc.property(values, values, (one, other) => {
    assert.equal(digest(reordered(one, keys => keys.reverse())), digest(one));
    assert.equal(digest(one) === digest(other), canonical(one) === canonical(other));
  });
  fc.assert(property, { seed: 1, numRuns: 500 });
  const similar = [
    { a: 1, b: 2 },
    { a: 2, b: 1 },
    [1, 2],
    [2, 1],
    { a: { b: 2 } },
    { b: { a: 2 } },
    [{}, []],
    [[], {}],
  ];
  assert.equal(new Set(similar.map(digest)).size, similar.length);
});

const steps: Record<string, (w: WorkflowContext, data: string) => unknown> = {
  charge: (w, data) => w.activity('charge', 'call', data).then(), // charge
  take: (w, data) => w.call(stock, 'secret').take(data).then(), // take
  add: (w, data) => w.onFailure(stock, 'secret').add(data), // add
  invoice: (w, data) => w.child(remote<Workflow<string>>('invoice'), 'secret', data).then(), // invoice
  mail: (w, data) => w.send('mailer/secret', 'mail', data), // mail
  message: (w, data) => w.publish('amq.topic', data, {}), // message
  pay: (w, data) => w.step('pay', [data], () => {}).then(), // pay
  ask: (w, data) => w.update(ask).then(request => request.reply(data)), // ask
};

for (const [subject, step] of Object.entries(steps)) {
  test(`other data for '${subject}' stops a run of the same release, and passes with another or a revision`, async () => {
    const release = (data: string, revisions = {}) =>
      workflow('flow', { revisions }, w => Promise.all([w.sleep(1), step(w, data)]));
    const run = new RecordedRun();
    await run.deploy(release('a'));
    if (subject === 'ask' || subject === 'pay') await run.end({});
    assert.equal((await run.deploy(release('a'))).verdict, 'waiting');

    const changed = release('secret');
    const { reason } = await run.deploy(changed);
    assert.match(reason, new RegExp(`'${subject}' other data .* \`revisions: { '${subject}': 1 }\``));
    assert.match(reason, lineOf('digests.test.ts', subject));
    assert.doesNotMatch(reason, /secret/);
    assert.deepEqual([(await run.deploy(changed, { release: '2' })).verdict, run.worker.log], ['waiting', []]);
    const { passed, warnings } = await run.check(changed);
    assert.deepEqual([passed, warnings.length], [true, 1]);
    assert.match(warnings[0]!.reason, lineOf('digests.test.ts', subject));

    assert.equal((await run.deploy(release('b', { [subject]: 1 }))).verdict, 'waiting');
    run.makeOld();
    assert.deepEqual([(await run.deploy(changed)).verdict, run.warnings], ['waiting', []]);
  });
}

test('a revision is recorded and checked', async () => {
  const release = (data: number) =>
    workflow('flow', { revisions: { charge: 2 } }, w => w.activity('charge', 'a', data));
  const run = new RecordedRun();
  assert.equal((await run.deploy(release(1))).entries[0].revision, 2);
  assert.match((await run.deploy(release(2))).reason, /'charge': 3/);
  for (const revisions of [{ a: -1 }, { a: 65_536 }, { a: 1.5 }, { a: '1' }, [1], new Map(), null])
    assert.throws(() => workflow('flow', { revisions: revisions as never }, async () => {}), /revision/);
});

test('a message is copied at the call', async () => {
  const { entries } = await new RecordedRun().deploy(
    workflow('flow', w => {
      const letter = { to: '' };
      return Promise.all(['ann', 'bob'].map(to => w.activity('mail', 'call', Object.assign(letter, { to }))));
    }),
  );
  assert.deepEqual([entries[0].body, entries[1].body], [{ to: 'ann' }, { to: 'bob' }]);
});

test('a step that uses `w` stops the run', async () => {
  const run = new RecordedRun();
  await run.deploy(
    workflow('flow', w => Promise.all([w.step('a', () => {}), w.step('b', () => w.send('queue', 'a'))])),
  );
  await run.attempt(1);
  await run.attempt(2);
  assert.match((await run.end()).reason, /uses `w` inside a step/);
});
