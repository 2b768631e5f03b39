import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { type TestContext, test } from 'node:test';
import { type ActorLine, actor, connect, map } from 'posthorn';
import type { Item } from '#internal/wire/items.js';
import { RealNode, until } from './real-node.js';
import { type Plain, plain } from './scripted-node.js';
import { listen, push } from './scripted-server.js';
import { virtualNode } from './virtual-node.js';

const account = actor('account', {
  state: { cents: 0 },
  maps: { notes: map<string>() },
  on: {
    add: (turn, m: { cents: number }) => (turn.state.cents += m.cents),
    note(turn, text: string): void {
      turn.maps.notes.set('last', text);
      turn.remind(account, 'fee', { after: '1m' }).add({ cents: -1 });
    },
  },
  queries: { cents: s => s.cents, lastNote: (_s, _m, view) => view.maps.notes.get('last') },
  lists: { richest: s => ({ sort: s.cents }) },
});

/** Its migration throws for a negative balance. */
const inEuros = actor('account', {
  state: { euros: 0 },
  version: 1,
  migrations: { 1: (old: { cents: number }) => (old.cents < 0 ? assert.fail('in debt') : { euros: old.cents / 100 }) },
  on: { add: (turn, m: { euros: number }) => (turn.state.euros += m.euros) },
});

const lineOf = (id: string | number, cents: unknown): ActorLine => ({ actor: `account/${id}`, state: { cents } });

async function all(lines: AsyncIterable<string>): Promise<string[]> {
  const found = [];
  for await (const line of lines) found.push(line);
  return found;
}

test('an export moves states, maps and reminders to another cluster, and its import can be repeated', async t => {
  const [from, to] = [await virtualNode(t, [account]), await virtualNode(t, [account], { nodes: 3 })];
  for (const id of ['anna', 'anton', 'ben']) await from.call(account, id).add({ cents: 5 });
  await from.call(account, 'anna').note('hello');
  const lines = await all(from.actors.export(account));
  assert.equal((await all(from.actors.export(account, { prefix: 'an' }))).length, 2);
  assert.deepEqual(await to.actors.import(lines, { dryRun: true }), {
    created: 3,
    replaced: 0,
    skipped: 0,
    failed: [],
  });
  assert.equal((await to.actors.import(from.actors.export(account))).created, 3);
  assert.equal((await to.actors.import(lines)).skipped, 3);
  assert.equal((await to.actors.import(lines, { replace: true })).replaced, 3);
  assert.deepEqual(await all(to.actors.export(account)), lines);
  await to.advance('61s');
  assert.equal(await to.query(account, 'anna').lastNote(), 'hello');
  assert.deepEqual((await to.list(account, { list: 'richest', count: 1 })).rows, [{ id: 'anna', sort: 4, row: null }]);
});

test('an export yields the other actors before it names the missing ones', async t => {
  const node = await virtualNode(t, [account]);
  await node.call(account, 'anna').add({ cents: 5 });
  const lines = node.actors.export(account, { ids: ['nobody', 'anna'] });
  assert.match((await lines.next()).value!, /account\/anna/);
  await assert.rejects(lines.next(), { code: 'not_found', message: /1 actor was not exported:\naccount\/nobody: / });
  await assert.rejects(node.actors.get(account, 'nobody'), { code: 'not_found' });
});

test('an import names each bad line by its number, and stores the others', async t => {
  const node = await virtualNode(t, [account]);
  const report = await node.actors.import([
    lineOf('good', 1),
    '',
    '{"actor":"account/cut","sta',
    lineOf('text', '12'),
    lineOf('nan', Number.NaN),
    { actor: 'account/renamed', state: { balance: 5 } },
    '{"actor":"account/long","state":{"cents":9007199254740993}}',
    { ...lineOf('newer', 1), version: 7 },
    lineOf('huge', 'x'.repeat(3 << 20)),
    lineOf('quotes', '"'.repeat(1_500_000)),
    { actor: 'account/empty', state: {} },
  ]);
  assert.equal(report.created, 2);
  assert.deepEqual(
    report.failed.map(({ line, outcome }) => `${line} ${outcome}`),
    [3, 4, 5, 6, 7, 8, 9, 10].map(line => `${line} invalid`),
  );
  const reasons = [/JSON/, /'cents' is a string/, /NaN/, /balance/, /'cents' is a bigint/, /version/, /3 MiB/];
  for (const [at, reason] of reasons.entries()) assert.match(report.failed[at]!.reason, reason);
  assert.deepEqual(
    [await node.state(account, 'empty'), (await node.count(account)).count, node.lines],
    [{ cents: 0 }, 2, []],
  );
  await node.actors.import([{ actor: 'account/renamed', state: { balance: 5 } }], { allowUnknownFields: true });
  assert.deepEqual(await node.state(account, 'renamed'), { balance: 5, cents: 0 });
});

test('an edit holds only if the state has not changed since it was read', async t => {
  const node = await virtualNode(t, [account]);
  await node.call(account, 'anna').add({ cents: 5 });
  await node.call(account, 'anna').note('kept');
  const { state, version, tag } = await node.actors.get(account, 'anna');
  assert.deepEqual([state, version], [{ cents: 5 }, 0]);
  const put = (cents: unknown, ifTag?: string) =>
    node.actors.put(account, 'anna', { state: { cents }, version }, { ifTag, reason: 'ticket 81' });
  await assert.rejects(put('7', tag), { code: 'invalid', message: /'account\/anna' was not changed: .*'cents'/ });
  await assert.rejects(put(7, undefined), /'ifTag' must be a string/);
  assert.equal((await put(7, tag)).tag, (await node.actors.get(account, 'anna')).tag);
  await assert.rejects(put(9, tag), { code: 'conflict' });
  assert.equal(await node.call(account, 'anna').add({ cents: 1 }), 8);
  assert.equal(await node.query(account, 'anna').lastNote(), 'kept');
  await node.actors.put(account, 'new', await node.actors.get(account, 'anna'));
  assert.equal(await node.query(account, 'new').cents(), 8);
});

test('`migrate` stores the new version, and passes an actor whose migration throws', async t => {
  const node = await virtualNode(t, [account]);
  await node.import(Array.from({ length: 300 }, (_, n) => lineOf(n, n === 7 ? -1 : 200)));
  await node.deploy([inEuros]);
  assert.deepEqual(await node.actors.versions(inEuros), { 0: 300 });
  const progress: number[] = [];
  const { done, failed } = await node.actors.migrate(inEuros, { onProgress: ({ done }) => progress.push(done) });
  assert.deepEqual([done, progress.at(-1), failed.length, failed[0]?.actor], [299, 299, 1, 'account/7']);
  assert.ok(progress.length > 1);
  assert.match(failed[0]!.reason, /in debt/);
  assert.deepEqual(await node.actors.versions(inEuros), { 0: 1, 1: 299 });
  assert.deepEqual(await node.state(inEuros, '8'), { euros: 2 });
  assert.match((await node.actors.import([{ ...lineOf('old', -1), version: 0 }])).failed[0]!.reason, /in debt/);
});

test('an actor is forgotten with its recorded replies, and a send learns of a conflict', async t => {
  const node = await virtualNode(t, [account]);
  await node.call(account, 'anna').add({ cents: 5 }, { key: 'k' });
  await assert.rejects(node.send(account, 'anna').add({ cents: 6 }, { key: 'k' }), { code: 'conflict' });
  assert.equal(await node.actors.forget(account, 'anna'), 1);
  await assert.rejects(node.call(account, 'anna').add({ cents: 5 }, { key: 'k' }), /the actor was forgotten, so/);
  assert.equal(await node.call(account, 'anna').add({ cents: 5 }, { key: 'l' }), 5);
  assert.equal(await node.actors.forget(account, 'anna', { allTraces: true }), 1);
  await assert.rejects(node.call(account, 'anna').add({ cents: 5 }, { key: 'l' }), /forgotten with all traces/);
});

test('the feed has revisions, republished states and tombstones', async t => {
  const fed = actor('fed', {
    state: { n: 0 },
    changes: 'feed',
    changesTombstones: true,
    on: { set: (turn, n: number) => (turn.state.n = n), erase: turn => turn.forget() },
  });
  const node = await virtualNode(t, [fed], { queues: ['feed'] });
  await node.call(fed, 'a').set(1);
  assert.deepEqual(await node.actors.republish(fed), { done: 1, failed: [] });
  await node.call(fed, 'a').erase();
  await node.advance('1s');
  const messages = await node.take('feed');
  assert.deepEqual(
    messages.map(({ body }) => body),
    [{ n: 1 }, { n: 1 }, null],
  );
  const [first, second, third] = messages.map(({ headers }) => Number(headers['x-revision']));
  assert.ok(first! < second! && second! < third!);
  assert.ok(messages[2]!.headers['x-kafka-tombstone']);
});

test('a test node imports an actor with its messages and overdue reminders, and throws for a bad line', async t => {
  const node = await virtualNode(t, [account]);
  const file = new URL('./anna.jsonl', import.meta.url);
  const reminders = [{ name: 'fee', type: 'add', body: { cents: -1 }, at: 1000 }];
  writeFileSync(
    file,
    JSON.stringify({ ...lineOf('anna', 5), reminders, messages: [{ type: 'add', body: { cents: 10 } }] }),
  );
  assert.equal((await node.actors.import({ file })).failed.length, 1);
  await node.import(file.pathname);
  await node.advance('1s');
  assert.equal(await node.query(account, 'anna').cents(), 14);
  await assert.rejects(node.import([lineOf('a', 1), lineOf('b', [])]), /\nline 2 \(account\/b\): .*is an array/);
});

test('an import waits for a worker, and ends if none comes', async t => {
  const node = await virtualNode(t, [account]);
  await node.killWorker({ downFor: '20s' });
  assert.equal((await node.actors.import([lineOf('a', 1)])).created, 1);
  await node.stopWorker();
  await assert.rejects(node.actors.import([lineOf('b', 1)], { timeout: '5s' }), { code: 'timeout' });
});

async function scripted(t: TestContext, answer: (args: Plain) => Plain) {
  const onItem = (item: Item, socket: Parameters<typeof push>[0]) =>
    push(socket, { t: 'reply', id: item.id, body: answer(plain(item).body) });
  const client = await connect({ url: (await listen(t, 0, onItem)).url });
  t.after(() => client.close());
  return client;
}

test('an import sends only the unavailable lines again', async t => {
  const calls: string[][] = [];
  const client = await scripted(t, ({ lines }) => {
    const isBusy = (line: string) => line === 'never' || (line === 'later' && calls.length < 3);
    calls.push(lines);
    return {
      results: lines.map((line: string) => ({ outcome: isBusy(line) ? 'unavailable' : 'created', reason: 'busy' })),
    };
  });
  assert.equal((await client.actors.import(['now', 'later', 'now'])).created, 3);
  assert.deepEqual(calls, [['now', 'later', 'now'], ['later'], ['later']]);
  await assert.rejects(client.actors.import(['now', 'never'], { timeout: 1000 }), /line 2 was not stored .*: busy/);
});

test('an import has three batches open, reports them in order, and holds one back that repeats an actor', async t => {
  const calls: Plain[] = [];
  const server = await listen(t, 0, item => calls.push(plain(item)));
  const client = await connect({ url: server.url });
  t.after(() => client.close());
  const answer = (at: number, outcome: string) => {
    const results = calls[at]!.body.lines.map((_: string, n: number) => ({ outcome: n === 0 ? outcome : 'created' }));
    push(server.sockets[0]!, { t: 'reply', id: calls[at]!.id, body: { results } });
  };
  const firstIds = async (count: number) => {
    await until(() => calls.length >= count);
    return calls.map(({ body }) => JSON.parse(body.lines[0]).actor.slice('account/'.length));
  };
  let readCount = 0;
  function* lines() {
    for (; readCount < 5000; readCount++) yield lineOf(readCount === 4999 ? 3000 : readCount, 1);
  }
  const report = client.actors.import(lines());
  assert.deepEqual([await firstIds(3), readCount], [['0', '1000', '2000'], 4000]);
  for (const at of [2, 1, 0]) answer(at, 'invalid');
  await firstIds(4);
  answer(3, 'unavailable');
  assert.deepEqual((await firstIds(5)).slice(3), ['3000', '3000']);
  answer(4, 'created');
  await firstIds(6);
  answer(5, 'created');
  const { created, failed } = await report;
  assert.deepEqual([created, failed.map(({ line }) => line)], [4997, [1, 1001, 2001]]);
});

test('an import into a real node goes on after a kill, and spans several batches and pages', async t => {
  const node = new RealNode();
  t.after(() => node.remove());
  await node.start();
  const app = await node.serve(t, [account]);
  let restart: Promise<void> | undefined;
  const onProgress = () => {
    restart ??= node.kill().then(() => node.start());
  };
  const lines = Array.from({ length: 2500 }, (_, n) => lineOf(n, n));
  const { created, skipped, failed } = await app.actors.import(lines, { onProgress });
  await restart;
  assert.deepEqual([created + skipped, failed], [2500, []]);
  assert.equal((await all(app.actors.export(account))).length, 2500);
  assert.equal((await all(app.actors.export(account, { ids: lines.map((_, n) => String(n)) }))).length, 2500);
  assert.equal((await app.count(account, { list: 'richest', from: 2000 })).count, 500);
  assert.equal((await app.list(account, { list: 'richest', descending: true, count: 1 })).rows[0]?.id, '2499');
});
