import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { actor, type Kind, map, reject, type Turn } from 'posthorn';
import { z } from 'zod';
import { Client } from '#internal/client/client.js';
import { Pending } from '#internal/pending.js';
import { limits, lineOf, type Plain, ScriptedNode, ScriptedWorker } from './scripted-node.js';

const line = (mark: string) => lineOf('actors.test.ts', mark);
const turns = (kind: Kind, messages: Plain[], fields: Plain = {}) =>
  new ScriptedWorker(kind).task({ do: 'turns', messages, ...fields });
const go = { do: 'turns', messages: [{ type: 'go' }] };
const serving = (handler: (turn: Turn) => unknown) => new ScriptedWorker(actor('a', { on: { go: handler } }));

const stock = actor('stock', {
  state: { count: 0, unit: 'piece' },
  version: 2,
  migrations: {
    1: ({ dozens, ...rest }) => ({ ...rest, pairs: dozens * 6 }),
    2: ({ pairs, ...rest }) => ({ ...rest, count: pairs * 2 }),
  },
  schemas: { add: z.object({ count: z.number().default(1) }) },
  on: {
    add(turn, m) {
      turn.state.count += m.count;
      if (turn.state.count < 0) throw reject('sold out');
      return turn.state.count;
    },
  },
  queries: { left: state => state.count },
  indexes: { level: state => (state.count > 0 ? 'some' : undefined) },
  timeout: '1.5s',
});
const add = (count: unknown) => ({ type: 'add', body: { count } });

test('a turn builds on the one before, and a rejected turn leaves no trace', async () => {
  const results = await turns(stock, [add(2), add(-5), add(0), add(-2)]);
  assert.deepEqual(
    results.map(one => [one.reply ?? one.reason, one.state?.count, one.indexes?.level, one.end]),
    [
      [2, 2, 'some', undefined],
      ['sold out', undefined, undefined, undefined],
      [2, undefined, 'some', undefined],
      [0, 0, null, true],
    ],
  );
});

test('a migrated state gets its defaults, keeps unknown fields, and leaves with the first successful turn', async () => {
  const old = { state: { dozens: 1, colour: 'red' }, version: 0 };
  const migrated = { count: 12, unit: 'piece', colour: 'red' };
  const [query, , turn] = await turns(stock, [{ type: 'left' }, add(-13), add(0)], old);
  assert.deepEqual([query!.reply, query!.state, query!.indexes], [12, undefined, undefined]);
  assert.deepEqual([turn!.state, turn!.version], [migrated, 2]);
  const [index] = await turns(stock, [], { ...old, do: 'index' });
  assert.deepEqual([index!.state, index!.indexes], [migrated, { level: 'some' }]);
});

test('a state of a newer version, or without its migration, fails the turn', async () => {
  const kind = actor('a', { version: 1, on: { go() {} } });
  assert.match((await turns(kind, go.messages, { state: {}, version: 2 }))[0]!.reason, /has only 1/);
  assert.match((await turns(kind, go.messages, { state: {}, version: 0 }))[0]!.reason, /add a migration to version 1/);
});

test('a schema rejects a message, supplies its defaults, and is in the manifest', async () => {
  const [bad, good] = await turns(stock, [add('1'), add(undefined)]);
  assert.deepEqual([bad!.verdict, good!.reply], ['rejected', 1]);
  assert.match(bad!.reason, /^invalid message: count: /);
  const [kind] = new ScriptedWorker(stock).hello.manifest.kinds;
  assert.deepEqual([kind.messages.add.schema.properties.count.type, kind.options], ['number', { timeout: 1500 }]);
  const late = actor('a', { schemas: { go: z.custom().refine(async () => false, 'no') }, on: { go() {} } });
  assert.equal((await turns(late, go.messages))[0]!.reason, 'invalid message: no');
});

test('a mistake in a definition throws at once', () => {
  assert.throws(() => actor('a', { on: {}, atempts: 1 } as never), /no option 'atempts'/);
  assert.throws(() => actor('a', { on: { go() {} }, queries: { go() {} } }), /both a message and a query/);
  assert.throws(() => actor('a', { on: {}, schemas: { go: z.object({}) } }), /no handler/);
  assert.throws(() => actor('a', { on: {}, state: { seen: new Set() } }), /seen is of the type Set/);
  assert.throws(() => actor('a', { on: {}, timeout: '-1s' }), /invalid duration/);
});

test('an exception ends the task, and is reported with its line', async () => {
  const node = serving(() => {
    throw new Error('half \ud83d of a pair'); // throws
  });
  const [result, ...rest] = await node.task({ do: 'turns', messages: [{ type: 'go' }, { type: 'go' }] });
  assert.deepEqual([result!.verdict, rest], ['failed', []]);
  assert.match(result!.reason, /^Error: half \ufffd of/);
  assert.match(result!.reason, line('throws'));
  assert.match(node.log[0]!, line('throws'));
});

test('a result that is not JSON or is too large ends its turn, and a failure names the handler', async () => {
  const cycle: unknown[] = [];
  cycle.push(cycle);
  let value: unknown;
  const node = serving(async () => value); // returns
  for (value of [
    Symbol(),
    cycle,
    () => 1,
    { a: [new Map()] },
    [Number.NaN],
    { a: Promise.resolve() },
    'é'.repeat(limits.bodyMax / 2),
  ]) {
    const [result] = await node.task(go);
    const isTooLarge = typeof value === 'string' && value.length > 1000;
    assert.equal(result!.verdict, isTooLarge ? 'rejected' : 'failed');
    assert.match(result!.reason, isTooLarge ? /the result has 100002 bytes/ : /the result is not JSON/);
    if (!isTooLarge) assert.match(result!.reason, line('returns'));
  }
});

test('effects that fit no frame fail only their turn', async () => {
  const node = serving(turn => {
    for (let i = 0; i < 5; i++) turn.send('queue', 'big', 'x'.repeat(90_000));
  });
  assert.match((await node.task(go))[0]!.reason, /in all, but the node accepts at most 400000/);
});

test('effects copy their arguments, and throw after the turn', async () => {
  let kept: Turn | undefined;
  const [result] = await serving(turn => {
    const message = { count: 1 };
    turn.send(stock, 'lamp').add(message);
    message.count = 2;
    kept = turn;
  }).task(go);
  assert.deepEqual(result!.effects, [{ do: 'send', to: 'stock/lamp', type: 'add', body: { count: 1 } }]);
  assert.throws(() => kept!.forget(), /has ended/);
});

test('a task ends after a turn that unstashes or forgets', async () => {
  for (const effect of ['unstash', 'forget'] as const) {
    const results = await serving(turn => turn[effect]()).task({
      do: 'turns',
      messages: [{ type: 'go' }, { type: 'go' }],
    });
    assert.deepEqual(
      results.map(one => one.effects),
      [[{ do: effect }]],
    );
  }
});

test('a body without a content type is JSON if it parses, and bytes otherwise', async () => {
  const kind = actor('a', { on: { go: (_, m: unknown) => (m instanceof Uint8Array ? `${m.length} bytes` : m) } });
  const cases = [
    ['', '21.5'],
    ['', 'on'],
    ['text/plain', '1'],
    ['application/ld+json; charset=utf-8', '2'],
    [undefined, '{'],
  ];
  const results = await turns(
    kind,
    cases.map(([contentType, text]) => ({ type: 'go', contentType, body: new TextEncoder().encode(text) })),
  );
  assert.deepEqual(
    results.map(one => one.reply ?? one.verdict),
    [21.5, '2 bytes', '1 bytes', 2, 'rejected'],
  );
});

test('a map agrees with a model through random writes, reads and pages', async () => {
  const keys = ['a', 'aa', 'b', 'c', 'd', 'é', '\uff5e', '😀', '😁'].sort((a, b) =>
    Buffer.compare(Buffer.from(a), Buffer.from(b)),
  );
  const after = (key?: string) => keys.slice(keys.indexOf(key!) + 1);
  let seed = 1;
  const below = (limit: number) => {
    seed = (seed * 48271) % 0x7fffffff;
    return seed % limit;
  };
  let stored: string[] = [];
  const node = new ScriptedWorker(
    actor('a', {
      maps: { m: map<number>() },
      on: {
        async go({ maps: { m } }) {
          const model = new Map(stored.map(key => [key, -1]));
          for (let round = 0; round < 10; round++) {
            const [choice, key, start, count] = [below(20), keys[below(9)]!, keys[below(14)], 1 + below(6)];
            for (const one of [m, model])
              choice === 0 ? one.clear() : choice < 10 ? one.delete(key) : one.set(key, round);
            const page = after(start)
              .filter(one => model.has(one))
              .slice(0, count);
            assert.deepEqual(
              await m.page({ after: start, count }),
              page.map(one => [one, model.get(one)]),
            );
            assert.equal(await m.get(start ?? key), model.get(start ?? key));
          }
        },
      },
    }),
  );
  for (let round = 0; round < 40; round++) {
    stored = keys.filter(() => below(3) > 0);
    const [result] = await node.task(go, read => {
      if (read.what === 'get') return stored.includes(read.key) ? { body: -1 } : {};
      const page = after(read.after)
        .filter(key => stored.includes(key))
        .slice(0, Math.min(read.count, 2));
      return { keys: page, b: page.map(() => '-1'), more: page.length > 0 };
    });
    assert.equal(result!.reason, undefined);
  }
});

test('inside a turn, a client can only query, also after an await', async () => {
  const other = new ScriptedNode();
  const client = new Client(other);
  const call = () => client.call(stock, '1').add(); // calls
  assert.match((await serving(call).task(go))[0]!.reason, /can only query/);
  const result = serving(async () => {
    await client.query(stock, '1').left();
    await call();
  }).task(go);
  const outside = call();
  for (const { id } of other.take()) other.push({ t: 'reply', id, body: 5 });
  assert.equal(await outside, 5);
  assert.match((await result)[0]!.reason, line('calls'));
});

test('an abort ends the reads and fires the signal, and the task ends without a result', async () => {
  const node = serving(turn => Promise.allSettled([turn.key(), once(turn.signal, 'abort')]));
  const grant = node.begin(go);
  assert.equal(node.worker.busy, 0);
  node.push({ t: 'abort', grant });
  await node.worker.idle();
  assert.deepEqual(
    node.take().map(item => item.t),
    ['read', 'end'],
  );
});

test('a task sends nothing on a later connection', async () => {
  const node = serving(turn => once(turn.signal, 'abort'));
  node.begin(go);
  node.cut();
  node.welcome();
  await new Promise(setImmediate);
  assert.deepEqual(node.take(), []);
  node.cut(true);
  await assert.rejects(node.worker.closed, { code: 'refused' });
});

test('a worker that closes finishes its tasks, and aborts them after 25 s', async t => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const [gate, signals] = [new Pending(), [] as AbortSignal[]];
  const node = serving(turn => (signals.push(turn.signal) === 1 ? gate.promise : new Promise(() => {})));
  node.begin(go);
  node.begin(go);
  const closed = node.worker.close();
  gate.resolve();
  await new Promise(setImmediate);
  assert.deepEqual([node.take().map(item => item.t), node.isClosed], [['drain', 'result'], false]);
  t.mock.timers.tick(25_000);
  await closed;
  assert.deepEqual([signals.map(one => one.aborted), node.isClosed], [[false, true], true]);
});
