import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { runInNewContext } from 'node:vm';
import {
  type Actor,
  actor,
  checkActors,
  type Kind,
  type MapOf,
  map,
  output,
  remote,
  type Schema,
  signal,
  type Turn,
  type Workflow,
  workflow,
} from 'posthorn';
import { testNode } from 'posthorn/testing';
import { z } from 'zod';
import { Allowance, OpenWork } from '#internal/actors/open-work.js';
import { Client } from '#internal/client/client.js';
import { realEnvironment } from '#internal/environment.js';
import { Pending } from '#internal/pending.js';
import { Warnings } from '#internal/warnings.js';
import { lineOf, type Plain, ScriptedNode, ScriptedWorker } from './scripted-node.js';

const line = (mark: string) => lineOf('turn-values.test.ts', mark);
const raw = (json: string) => new TextEncoder().encode(json);
const go = (body?: unknown) => ({ do: 'turns', messages: [{ type: 'go', body }] });
const serving = (handler: (turn: Turn<Plain>, message: never) => unknown) =>
  new ScriptedWorker(actor('a', { state: { kept: null } as Plain, on: { go: handler } }));

/** Runs one turn, which must fail with this text and line. Returns the reason. */
async function assertRefused(kind: Kind, text: RegExp, at: RegExp, answer?: (read: Plain) => Plain): Promise<string> {
  const { verdict, reason } = (await new ScriptedWorker(kind).task(go(), answer)).at(-1)!;
  assert.equal(verdict, 'failed');
  for (const part of [text, at]) assert.match(reason, part);
  return reason;
}

async function started(t: TestContext, kinds: Kind[]) {
  const log: string[] = [];
  const node = await testNode(kinds, { patience: '30s', log: text => log.push(text) });
  t.after(() => node.close());
  return { node, log };
}

const typed = () => ({ at: new Date(5), id: 2n ** 70n, key: Buffer.from('ab'), raw: Uint8Array.of(1, 255) });

class Money {
  readonly #cents = 995;
  get cents() {
    return this.#cents;
  }
}

test('a value that JSON would change is refused, with its line and without its data', async () => {
  const cases: [unknown, RegExp][] = [
    [new Date('soon'), /an invalid Date/],
    [new (class Day extends Date {})(0), /a Date/],
    [10n ** 10_000n, /a bigint/],
    [Float64Array.of(1), /an instance of Float64Array/],
    [Object.assign(new Money(), { currency: 'EUR' }), /an instance of Money/],
    [new Money(), /an instance of Money/],
    [Object.assign(new Error('declined'), { status: 402 }), /an instance of Error/],
    [new (class Rows extends Array {})(), /an instance of Rows/],
    [Object.create({ inherited: 1 }), /a prototype/],
    [{ [Symbol('s')]: 1 }, /a symbol key/],
    [{ total: () => 1 }, /a function/],
    [{ toJSON: () => 1 }, /toJSON/],
    [{ toJSON: 1, amount: Number.NaN }, /not finite/],
    ['\ud83d', /surrogate/],
  ];
  for (const [value, text] of cases) {
    const secret = { 'ann@example.org': value };
    const store = async (turn: Turn<Plain>) => void Object.assign(turn.state, { kept: secret }); // stores
    const send = (turn: Turn) => turn.send('a/2', 'go', secret); // sends
    const reason = await assertRefused(
      actor('a', { state: { kept: null } as Plain, on: { go: store } }),
      text,
      line('stores'),
    );
    await assertRefused(actor('a', { on: { go: send } }), text, line('sends'));
    assert.doesNotMatch(reason, /ann@/);
    if (typeof value !== 'string') assert.match(reason, /the field 'kept' of the state/);
  }
});

test('plain data passes, also from another realm or without a prototype', async () => {
  const bare = Object.assign(Object.create(null), { a: 1 });
  const value = [runInNewContext('({ a: [1] })'), bare, { a: undefined }, -0, JSON.parse('{"__proto__":1}'), '\\ud800'];
  const [result] = await serving(() => value).task(go());
  assert.equal(JSON.stringify(result!.reply), '[{"a":[1]},{"a":1},{},0,{"__proto__":1},"\\\\ud800"]');
});

test('a warning is logged once, and is sent on each connection', () => {
  const [log, sent]: [string[], Plain[]] = [[], []];
  const warnings = new Warnings(text => log.push(text));
  for (let round = 0; round < 2; round++) {
    warnings.add('a', 'text', 'stalled_run');
    warnings.onConnection(item => sent.push(item));
  }
  const item = { t: 'warning', kind: 'a', text: 'text', problem: 'stalled_run' };
  assert.deepEqual([log, sent], [["warning for 'a': text"], [item, item]]);
  for (let number = 0; number < 1000; number++) warnings.add('a', String(number), 'unread_signal');
  assert.deepEqual([log.length, sent.length], [257, 257]);
});

test('the option strict is accepted, and cannot be false', async () => {
  const kind = actor('a', { on: {} });
  const uses = [
    (strict: boolean) => new ScriptedWorker(kind, { strict }),
    (strict: boolean) => new Client(new ScriptedNode(), { strict }),
    (strict: boolean) => checkActors([kind], [], { strict }),
  ];
  for (const use of uses) {
    await use(true);
    await assert.rejects(async () => use(false), /every service is strict: remove the option/);
  }
});

test('an initial state that would change is refused where it is defined', () => {
  const withGetter = Object.defineProperty({}, 'total', { enumerable: true, get: () => 0 });
  assert.throws(() => actor('a', { state: withGetter, on: {} }), /a getter/);
  assert.throws(() => actor('a', { state: { price: new Money() }, on: {} }), /'price' of the initial state/);
});

test('a client refuses a message that would change, unless its receiver expects the conversion', () => {
  const own = actor('own', {
    schemas: { link: z.preprocess(text => new URL(String(text)), z.instanceof(URL)), url: z.instanceof(URL) },
    on: { link() {}, url() {}, any(_, _m: unknown) {} },
  });
  const url = new URL('https://example.org');
  const client = new Client(new ScriptedNode());
  void client.send(own, '1').link(url);
  void client.publish('events', '', { at: new Date(0), url, id: 1n });
  assert.throws(() => client.send(own, '1').any(url), /an instance of URL/);
  assert.throws(() => client.send(own, '1').url(url), /an instance of URL/);
  assert.throws(() => client.publish('events', '', new Money()), /Money/);
});

test('the input of a schedule and the signal of a job are refused if they need their types', () => {
  const client = new Client(new ScriptedNode());
  const set = (flow: Workflow<never> | string, input: unknown) =>
    client.schedules.set('s', { cron: '* * * * *', workflow: flow, input } as never);
  const flow = (input?: z.ZodType) => workflow('scheduled', { input } as object, async () => {});
  void set(flow(z.coerce.date()), new Date(0));
  void set('elsewhere', 1n);
  assert.throws(() => set(flow(z.date()), new Date(0)), /a Date/);
  assert.throws(() => set(flow(), 1n), /a bigint/);
  assert.throws(() => client.jobs.signal(remote<Workflow>('w'), {}, signal<Date>('at'), new Date(0)), /a Date/);
});

test('dates, bigints and bytes have the JSON of version 0.5', async () => {
  const [result] = await serving(turn => (turn.state.kept = typed())).task(go());
  const common = { at: '1970-01-01T00:00:00.005Z', id: '1180591620717411303424' };
  assert.deepEqual(result!.reply, { ...common, key: [97, 98], raw: [1, 255] });
  assert.deepEqual(result!.state.kept, { ...common, key: { type: 'Buffer', data: [97, 98] }, raw: { 0: 1, 1: 255 } });
});

test('a schema gets the restored types, or their forms in JSON if it rejects those', async t => {
  const kind = actor('a', {
    schemas: {
      date: z.date(),
      coerced: z.coerce.date(),
      text: z.string(),
      trimmed: z.preprocess(text => (text as string).trim(), z.string()),
      later: z.string().refine(async () => true),
      number: z.number(),
    },
    on: {
      date: (_, m) => m,
      coerced: (_, m) => m,
      text: (_, m) => m,
      trimmed: (_, m) => m,
      later: (_, m) => m,
      number() {},
    },
  });
  const a = (await started(t, [kind])).node.call(kind, '1');
  const at = new Date(0);
  for (const name of ['date', 'coerced'] as const) assert.deepEqual(await a[name](at), at);
  for (const name of ['text', 'trimmed', 'later'] as const) assert.equal(await a[name](at as never), at.toISOString());
  await assert.rejects(a.number(at as never), /invalid message/);
});

test('a transform that throws makes a message invalid, and an asynchronous one fails the attempt', async () => {
  const verdictOf = async (schema: Schema) =>
    (await new ScriptedWorker(actor('a', { schemas: { go: schema }, on: { go() {} } })).task(go('x')))[0]!;
  const { verdict, reason } = await verdictOf(z.string().transform(BigInt));
  assert.equal(verdict, 'rejected');
  assert.match(reason, /invalid message: its schema threw SyntaxError/);
  const validate = () => Promise.reject(new Error('the database is down'));
  assert.equal((await verdictOf({ '~standard': { version: 1, validate } })).verdict, 'failed');
  // An unhandled rejection would fail this test.
  assert.equal((await verdictOf(z.string().transform(async text => BigInt(text)))).verdict, 'failed');
  await new Promise(setImmediate);
});

test('a transform that throws does not stop a run', async t => {
  const pay = signal('pay', z.string().transform(BigInt));
  const flow = workflow('w', async w => w.signal(pay));
  const { node } = await started(t, [flow]);
  const run = await node.start(flow, '1');
  await assert.rejects(run.signal(pay, 'x'), { code: 'invalid' });
  for (const text of ['x', '7']) await node.send('w/1', 'pay', text);
  assert.equal(await run.result(), 7n);
});

test('defaults, migrations, cleared fields, indexes and outputs keep the types', async t => {
  const log = output<{ at: Date; types: bigint }>('log');
  const first = actor('a', {
    state: { ...typed(), note: 'none' as string | undefined },
    outputs: [log],
    indexes: { year: state => String(state.at.getUTCFullYear()) },
    lists: { all: state => ({ sort: state.at, row: state.at }) },
    on: {
      clear(turn) {
        turn.state.note = undefined;
        turn.write(log, { at: turn.state.at, types: 1n });
      },
    },
  });
  const { node } = await started(t, [first]);
  await node.call(first, '1').clear();
  assert.deepEqual(await node.state(first, '1'), typed());
  assert.deepEqual(await node.find(first, { index: 'year', value: '1970' }), ['1']);
  const row: string = (await node.list(first, { list: 'all' })).rows[0]!.row;
  assert.equal(row, typed().at.toISOString());
  for await (const event of node.read(first, '1', log)) {
    assert.deepEqual(event.type === 'value' && event.value, { at: typed().at, types: 1n });
    break;
  }
  const second = actor('a', {
    state: { next: 0n, since: new Date(7) },
    version: 1,
    migrations: { 1: old => ({ next: old.id + 1n }) },
    on: { read: turn => turn.state },
  });
  await node.deploy([second]);
  assert.deepEqual(await node.call(second, '1').read(), { next: typed().id + 1n, since: new Date(7) });
});

test('the check of states finds a string where the kind declares a Date', async () => {
  const kind = actor('a', { state: { at: new Date(0) }, on: {} });
  const check = (at: unknown) => checkActors([kind], [{ actor: 'a/1', state: { at } }]);
  assert.match((await check(new Date(0).toISOString())).text, /'at' is a string, but the kind declares a Date/);
  assert.ok((await check(new Date(0))).passed);
});

test('an export, an import and an edit keep the types', async t => {
  const kind = actor('a', {
    state: {} as Plain,
    maps: { files: map<unknown>() },
    on: {
      take: (turn, m: unknown) => void Object.assign(turn.state, { taken: m }),
      file: turn => turn.maps.files.get('k'),
    },
  });
  const { node } = await started(t, [kind]);
  await node.import([
    { actor: 'a/1', state: typed(), maps: { files: { k: typed() } }, messages: [{ type: 'take', body: 1n }] },
  ]);
  await node.advance(10);
  for await (const text of node.actors.export(kind, { ids: ['1'] })) {
    const copy = JSON.parse(text);
    await node.import([{ ...copy, actor: 'a/2', state: { ...copy.state, added: new Date(1) } }]);
  }
  const { state, tag } = await node.actors.get(kind, '2');
  assert.deepEqual(state, { ...typed(), taken: 1n, added: new Date(1) });
  await node.actors.put(kind, '2', { state: { id: 3n } }, { ifTag: tag });
  assert.deepEqual([await node.state(kind, '2'), await node.call(kind, '2').file()], [{ id: 3n }, typed()]);
  await node.actors.put(kind, '2', { state: { id: '4' } }, { ifTag: (await node.actors.get(kind, '2')).tag });
  assert.deepEqual(await node.state(kind, '2'), { id: '4' });
});

test('a cleared field stays cleared through deploys and rollbacks, and a new field gets its default', async t => {
  const release = (state: Plain, more = {}) =>
    actor('a', {
      state,
      ...more,
      on: {
        set: (turn, m: { field: string; value?: string }) => void Object.assign(turn.state, { [m.field]: m.value }),
        remove: (turn, field: string) => void delete turn.state[field],
        read: turn => turn.state,
      },
    });
  const first = release({ coupon: 'WELCOME', note: 'none' });
  const { node } = await started(t, [first]);
  const a = node.call(first, '1');
  await a.set({ field: 'coupon' });
  await a.remove('note');
  assert.deepEqual([await a.read(), await node.state(first, '1')], [{}, {}]);
  await node.deploy([release({ level: 1 })]);
  assert.deepEqual(await a.read(), { level: 1 });
  await node.deploy([first]);
  await a.set({ field: 'note', value: 'again' });
  assert.deepEqual(await a.read(), { level: 1, note: 'again' });
  const migrations = { 1: (old: Plain) => ({ code: old.coupon }) };
  await node.deploy([release({ code: 'WELCOME', plan: 'basic' }, { version: 1, migrations })]);
  assert.deepEqual(await a.read(), { plan: 'basic' });
});

test('an empty state keeps its fields cleared', async () => {
  const node = serving(turn => {
    const seen = turn.state;
    turn.state = {};
    return seen;
  });
  const results = await node.task({ do: 'turns', messages: [{ type: 'go' }, { type: 'go' }] });
  assert.deepEqual(results[1]!.reply, {});
});

test('a state of version 0.4 gets a default once, and a field that it has set again is not cleared', async () => {
  const node = serving(turn => {
    const seen = { ...turn.state };
    turn.state.kept = undefined;
    return seen;
  });
  const turns = (state: Plain) => node.task({ do: 'turns', state, messages: [{ type: 'go' }, { type: 'go' }] });
  const replies = async (state: Plain) => (await turns(state)).map(result => result.reply);
  assert.deepEqual(await replies({}), [{ kept: null }, {}]);
  assert.deepEqual(await replies({ 'posthorn.cleared': ['kept'], kept: 1 }), [{ kept: 1 }, {}]);
  const [reserved] = await serving(turn => void Object.assign(turn.state, { 'posthorn.cleared': [] })).task(go());
  assert.match(reserved!.reason, /reserved/);
});

test('a missing message is undefined, unless the handler needs an object', async t => {
  const kind = actor('a', {
    schemas: { number: z.number().default(4), object: z.object({ by: z.number().default(5) }) },
    on: {
      initial: (_, by: number = 1) => by,
      optional: (_, by?: number) => 0 + (by ?? 2),
      guarded: (_, m?: { by: number }) => (m ? m.by : 3),
      number: (_, by) => by,
      object: (_, m) => m.by,
      pattern: ({ id }, { by = 6 }: { by?: number }) => by * Number(id),
      field: (_, m: { by?: number }) => m.by ?? 7,
      unpacked(_, m: { by?: number }) {
        const { by = 8 } = m;
        return by;
      },
      empty: (_, m: { by?: number } = {}) => m.by ?? 9,
      shadowed: (_, m?: number) => [{ by: 11 }].map(m => m.by)[0]! + (m ?? 0),
      chained: (_, m?: { by: number }) => (m?.by === undefined && !m ? 12 : 0),
      patternDefault: (_, { by }: { by?: number } = { by: 10 }) => by,
    },
  });
  const a = (await started(t, [kind])).node.call(kind, '1');
  const names =
    'initial optional guarded number object pattern field unpacked empty patternDefault shadowed chained'.split(' ');
  const replies = await Promise.all(names.map(name => a[name as 'initial']()));
  assert.deepEqual(replies, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]);
  assert.equal(await a.initial({} as never), 1);
});

test('an integer that a number would round arrives as a bigint', async () => {
  const cases: [string, unknown][] = [
    ['9007199254740993', 9007199254740993n],
    ['-123456789012345678', -123456789012345678n],
    ['1152921504606846976', 2n ** 60n],
    [String(2 ** 60), 2 ** 60],
    ['"9007199254740993"', '9007199254740993'],
    ['1.123456789012345678', 1.1234567890123457],
    ['1e300', 1e300],
  ];
  for (const [json, value] of cases) {
    const got: unknown[] = [];
    await serving((_, m) => void got.push(m)).task(go(raw(`{"note":"\\"","__proto__":[${json}]}`)));
    assert.deepEqual(got, [{ note: '"', ['__proto__']: [value] }]);
  }
});

test('actors do not share the default of a schema, and a transform runs once', async t => {
  const plan = { cents: 900 };
  const kind = actor('a', {
    schemas: {
      add: z.object({ contact: z.object({ emails: z.array(z.string()) }).default({ emails: [] }) }),
      pay: z.object({ euros: z.number() }).transform(m => ({ cents: m.euros * 100, plan })),
    },
    on: { add: (turn, m) => m.contact.emails.push(turn.id), pay: (_, m) => [m.cents, m.plan === plan] },
  });
  const double = workflow('w', { input: z.number().transform(n => 2 * n) }, async (_, n) => n);
  const { node } = await started(t, [kind, double]);
  assert.deepEqual([await node.call(kind, 'ann').add({}), await node.call(kind, 'bob').add({})], [1, 1]);
  assert.deepEqual(await node.call(kind, 'ann').pay({ euros: 2 }), [200, true]);
  assert.equal(await (await node.start(double, '1', 3)).result(), 6);
});

test('a write after `forget` is refused', async () => {
  type Own = Turn<{ count: number }, { items: MapOf<number> }>;
  const kindOf = (go: (turn: Own) => unknown) =>
    actor('a', { state: { count: 0 }, maps: { items: map<number>() }, on: { go } });
  const writes = [
    (turn: Own) => void turn.state.count++,
    (turn: Own) => turn.maps.items.set('a', 1),
    (turn: Own) => turn.remind(remote<Actor<{ go(): void }>>('a'), 'again', { after: '1s' }).go(),
  ];
  for (const write of writes) {
    const early = kindOf(turn => {
      write(turn);
      turn.forget();
      turn.publish('amq.topic', 'gone', turn.state);
    });
    assert.equal((await new ScriptedWorker(early).task(go()))[0]!.verdict, 'done');
    const late = kindOf(async turn => void [turn.forget(), write(turn)]); // writes late
    await assertRefused(late, /after `turn.forget\(\)`/, line('writes late'));
  }
});

test('a handler that returns before its reads have ended is refused', async () => {
  const kind = actor('a', {
    maps: { lines: map<number>() },
    on: { go: async ({ maps }) => void maps.lines.get('k').then(one => maps.lines.set('copy', one!)) }, // reads
  });
  await assertRefused(kind, /before a read/, line('reads'), () => ({ body: 1 }));
});

const prices = [() => 5, async () => 5, () => new Promise<number>(done => setImmediate(done, 5))];

test('a turn fails if an async function of `forEach` is still running', async () => {
  const sum = (price: () => number | Promise<number>) => {
    let total = 0;
    ['a', 'b'].forEach(async () => (total += await price())); // sums
    return total;
  };
  const handlers = [
    ...prices.map(price => (turn: Turn<Plain>) => (turn.state.total = sum(price))),
    async (turn: Turn<Plain>) => {
      await prices[2]!();
      turn.state.total = sum(prices[2]!);
    },
  ];
  for (const go of handlers)
    await assertRefused(actor('a', { state: {}, on: { go } }), /`forEach` does not wait/, line('sums'));
});

test('a turn fails if work that its handler has not awaited changes it', async () => {
  type Own = Turn<Plain, { lines: MapOf<Plain> }>;
  const changes: ((turn: Own, line: Plain) => unknown)[] = [
    ({ state }) => state.added.push(1),
    (_, line) => line.count++,
    turn => turn.send('a/2', 'go', {}),
  ];
  for (const change of changes) {
    const begin = (turn: Own) => {
      const line = { count: 0 };
      turn.state.added = [];
      turn.maps.lines.set('k', line);
      void (async () => [await prices[2]!(), await prices[2]!(), change(turn, line)])();
    };
    const handlers = [(turn: Own) => begin(turn), async (turn: Own) => begin(await Promise.resolve(turn))]; // begins
    for (const go of handlers) {
      const kind = actor('a', { state: {}, maps: { lines: map<Plain>() }, on: { go } });
      await assertRefused(kind, /before its async work has changed the turn/, line('begins'));
    }
  }
});

test('in production, a handler is watched less often while its turns leave no work open', async () => {
  let now = 0;
  const watchedInNextSecond = (allowance: Allowance, isInProduction: boolean) => {
    now += 1000;
    return Array.from({ length: 3000 }, () => allowance.take(now, isInProduction)).filter(Boolean).length;
  };
  const allowance = new Allowance();
  const counts = [true, true, false, true].map(isInProduction => watchedInNextSecond(allowance, isInProduction));
  assert.deepEqual(counts, [1000, 100, 1000, 100]);

  const work = new OpenWork({ isOpen: true, onLateUse: undefined, snapshot: () => '' }, allowance);
  await work.check(0);
  await work.end(undefined);
  assert.equal(watchedInNextSecond(allowance, true), 1000);
  allowance.hasMistake = true;
  assert.equal(watchedInNextSecond(allowance, true), 3000);
});

test('work that leaves the turn alone may outlive it', async () => {
  const notify = async () => void (await prices[2]!());
  const count = (turn: Turn<Plain>) => void [turn.state.kept++, notify()];
  for (const handler of [count, async (turn: Turn<Plain>) => count(turn)])
    assert.deepEqual((await serving(handler).task(go()))[0]!.state, { kept: 1 });
});

test('a change that comes too late to fail its turn is logged', async () => {
  const price = new Pending<number>();
  const add = ({ state }: Turn<Plain>) => void price.promise.then(cents => (state.total = cents));
  const logged = new Pending<string>();
  const node = new ScriptedWorker(actor('a', { timeout: 40, state: {}, on: { go: add } }), { log: logged.resolve });
  assert.equal((await node.task(go()))[0]!.verdict, 'done');
  price.resolve(5);
  assert.match(await logged.promise, /a change is lost/);
  assert.equal((await node.task(go()))[0]!.verdict, 'failed');
});

test('a handler may return a promise, or create one that nothing waits for', async () => {
  for (const handler of [() => Promise.resolve().then(() => 1), () => void new Pending()])
    assert.equal((await serving(handler).task(go()))[0]!.verdict, 'done');
});

test('the methods of a turn throw after its end', async () => {
  const kept: Turn<Plain>[] = [];
  await serving(turn => void kept.push(turn)).task(go());
  assert.throws(() => kept[0]!.forget(), /has ended/);
});

test('each turn of a batch has the time of its own start', async t => {
  let clock = 50;
  t.mock.method(realEnvironment, 'now', () => clock);
  const node = serving(turn => {
    clock += 700.5;
    return turn.now;
  });
  const results = await node.task({ do: 'turns', messages: [{ type: 'go' }, { type: 'go' }, { type: 'go' }] });
  assert.deepEqual(
    results.map(result => result.reply),
    [1000, 1700, 2401],
  );
});
