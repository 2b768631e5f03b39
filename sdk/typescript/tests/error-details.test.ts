import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { type Answer, activity, actor, type Deferred, PosthornError, reject, retry, update, workflow } from 'posthorn';
import { decodeReason, encodeReason } from '#internal/error-details.js';
import { ScriptedWorker } from './scripted-node.js';
import { virtualNode } from './virtual-node.js';

type Vector = { reason: string; code?: string; data?: unknown; text: string; encoded?: boolean };
const file = new URL('../../../tests/scenarios/error-details.json', import.meta.url);
const detail = { code: 'no_stock', data: { left: 0 } };
const soldOut = { code: 'rejected', message: 'sold out', detail };

test('reasons are read and written as the shared vectors say', () => {
  const vectors: Vector[] = JSON.parse(readFileSync(file, 'utf8'));
  assert.ok(vectors.some(vector => vector.encoded));
  for (const { reason, text, encoded, ...fields } of vectors) {
    assert.deepEqual(decodeReason(reason), fields.code ? { text, detail: fields } : { text });
    if (encoded) assert.equal(encodeReason(text, fields), reason);
  }
});

test('data may have 2,048 bytes', () => {
  const data = 'x'.repeat(2046);
  assert.deepEqual(reject('no', { code: 'a', data }).detail, { code: 'a', data });
  assert.equal(reject('no', { code: 'a', data: `${data}x` }).detail, undefined);
  assert.equal(decodeReason(`error-code=a data="${data}x" | no`).detail, undefined);
});

test('invalid details leave a rejection that says what was wrong', async t => {
  const cycle: unknown[] = [];
  cycle.push(cycle);
  const cases: [object, RegExp][] = [
    [{ code: 'a b' }, /'code' must have/],
    [{ code: 404 }, /'code' must have/],
    [{ data: 1 }, /needs a 'code'/],
    [{ code: 'a', data: new Map() }, /not plain data/],
    [{ code: 'a', data: cycle }, /circular/],
    [{ code: 'a', data: '\ud83d' }, /surrogate/],
    [{ code: 'a', data: 'é'.repeat(400) }, /2402 bytes/],
    [{ code: 'a', after: 5 }, /no option 'after'/],
  ];
  let attempts = 0;
  const flow = workflow('flow', (w, index: number) =>
    w.step('pay', () => {
      attempts++;
      throw reject('declined', cases[index]![0]);
    }),
  );
  const node = await virtualNode(t, [flow], { checkReplay: false });
  for (const [index, [, pattern]] of cases.entries()) {
    const error = await node
      .call(flow, String(index))
      .start(index)
      .catch(caught => caught);
    assert.match(error.message, /declined \(the details of this error were dropped/);
    assert.match(error.message, pattern);
    assert.equal(error.detail, undefined);
  }
  assert.equal(attempts, cases.length);
});

test('queries, deferred replies and the answers of asks have details', async t => {
  const stock = actor('stock', {
    state: { caller: '' },
    on: {
      take: turn => (turn.state.caller = turn.defer()),
      refuse: turn => turn.replyError(turn.state.caller as Deferred, 'sold out', detail),
    },
    queries: { left: () => Promise.reject(reject('sold out', detail)) },
  });
  const answers: Answer[] = [];
  const buyer = actor('buyer', {
    replies: { got: (_, answer) => void answers.push(answer) },
    on: { buy: turn => turn.ask(stock, 'a', { within: '1m', onReply: 'got' }).left() },
  });
  const node = await virtualNode(t, [stock, buyer]);
  await assert.rejects(node.query(stock, 'a').left(), soldOut);
  const taking = node.call(stock, 'a').take();
  await node.call(stock, 'a').refuse();
  await assert.rejects(taking, soldOut);
  const id = await node.call(buyer, 'b').buy();
  await node.advance('1s');
  assert.deepEqual(answers, [{ id, ok: false, reason: 'sold out', timedOut: false, detail }]);
});

test('details pass from an activity to the caller of an update, and from `refuse`', async t => {
  const [add, remove] = [update('add'), update('remove')];
  const take = activity('take', () => Promise.reject(reject('sold out', detail)));
  const flow = workflow('flow', async w => {
    w.onUpdate(add, () => w.activity(take));
    (await w.update(remove)).refuse('sold out', detail);
    await w.activity(take);
  });
  const node = await virtualNode(t, [flow, take]);
  const run = await node.start(flow, '1');
  await assert.rejects(run.update(add), soldOut);
  await assert.rejects(run.update(remove), soldOut);
  await assert.rejects(run.result(), { code: 'rejected', message: /sold out$/, detail });
  assert.match((await run.describe()).failure!, /^error-code=no_stock data={"left":0} \| /);
});

test("a failure keeps a client error's details, and names its delay", async () => {
  const errors = [
    new PosthornError('rejected', 'sold out', detail),
    retry('busy', { after: '2s' }),
    retry('late', { after: -1 }),
  ];
  const worker = new ScriptedWorker(activity('call', (_, index: number) => Promise.reject(errors[index])));
  const attempt = async (body: number) => (await worker.task({ do: 'call', type: 'call', body }))[0]!;
  const passed = await attempt(0);
  assert.equal(passed.verdict, 'failed');
  assert.match(passed.reason, /^error-code=no_stock data={"left":0} \| PosthornError: sold out\n {4}at /);
  assert.deepEqual([(await attempt(1)).retryAfter, (await attempt(2)).retryAfter], [2000, 1]);
});
