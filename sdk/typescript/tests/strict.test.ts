import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { runInNewContext } from 'node:vm';
import {
  type Actor,
  type ActorMap,
  actor,
  type Kind,
  type MapOf,
  map,
  remote,
  signal,
  type Turn,
  type Workflow,
  workflow,
} from 'posthorn';
import { testNode } from 'posthorn/testing';
import { z } from 'zod';
import { Client } from '#internal/client/client.js';
import { realEnvironment } from '#internal/environment.js';
import { Pending } from '#internal/pending.js';
import { lineOf, type Plain, ScriptedNode, ScriptedWorker } from './scripted-node.js';

const line = (mark: string) => lineOf('strict.test.ts', mark);
const raw = (json: string) => new TextEncoder().encode(json);
const go = (body?: unknown) => ({ do: 'turns', messages: [{ type: 'go', body }] });
const serving = (handler: (turn: Turn<Plain>, message: never) => unknown, strict: boolean) =>
  new ScriptedWorker(actor('a', { state: { kept: null } as Plain, on: { go: handler } }), { strict });

/** Runs one turn in each mode. A strict worker must refuse it, and the other must warn with the same text and line. */
async function assertRefusedOrWarned(kind: Kind, text: RegExp, at: RegExp, answer?: (read: Plain) => Plain) {
  const refused = (await new ScriptedWorker(kind, { strict: true }).task(go(), answer)).at(-1)!;
  const lenient = new ScriptedWorker(kind, { strict: false });
  const done = (await lenient.task(go(), answer)).at(-1)!;
  assert.deepEqual([refused.verdict, done.verdict, lenient.log.length], ['failed', 'done', 1]);
  for (const report of [refused.reason, lenient.log[0]]) for (const part of [text, at]) assert.match(report, part);
}

async function started(t: TestContext, kinds: Kind[], strict: boolean) {
  const log: string[] = [];
  const node = await testNode(kinds, { strict, patience: '30s', log: text => log.push(text) });
  t.after(() => node.close());
  return { node, log };
}

class Money {
  readonly #cents = 995;
  get cents() {
    return this.#cents;
  }
}

test('a value that JSON would change is refused or warned of, with its line and without its data', async () => {
  const cases: [unknown, RegExp][] = [
    [new Date(0), /a Date/],
    [new Date('soon'), /a Date/],
    [Object.assign(new Money(), { currency: 'EUR' }), /an instance of Money/],
    [new Money(), /an instance of Money/],
    [Object.assign(new Error('declined'), { status: 402 }), /an instance of Error/],
    [new (class Rows extends Array {})(), /an instance of Rows/],
    [Object.create({ inherited: 1 }), /a prototype/],
    [Buffer.from('a'), /bytes/],
    [[1, undefined], /in an array/],
    [new Array(2), /in an array/],
    [{ total: () => 1 }, /a function/],
    [{ toJSON: () => 1 }, /toJSON/],
    [{ toJSON: 1, amount: Number.NaN }, /not finite/],
    ['\ud83d', /surrogate/],
  ];
  for (const [value, text] of cases) {
    const secret = { 'ann@example.org': value };
    const store = async (turn: Turn<Plain>) => void Object.assign(turn.state, { kept: secret }); // stores
    const send = (turn: Turn) => turn.send('a/2', 'go', secret); // sends
    await assertRefusedOrWarned(
      actor('a', { state: { kept: null } as Plain, on: { go: store } }),
      text,
      line('stores'),
    );
    await assertRefusedOrWarned(actor('a', { on: { go: send } }), text, line('sends'));
    const node = serving(store, false);
    await node.task(go());
    assert.doesNotMatch(node.log[0]!, /ann@/);
    if (typeof value !== 'string') assert.match(node.log[0]!, /the field 'kept' of the state/);
  }
});

test('plain data passes in a strict service, also from another realm or without a prototype', async () => {
  const bare = Object.assign(Object.create(null), { a: 1 });
  const value = [runInNewContext('({ a: [1] })'), bare, { a: undefined }, -0, JSON.parse('{"__proto__":1}'), '\\ud800'];
  const [result] = await serving(() => value, true).task(go());
  assert.equal(JSON.stringify(result!.reply), '[{"a":[1]},{"a":1},{},0,{"__proto__":1},"\\\\ud800"]');
});

test('a warning is logged once, and is sent on each connection', async () => {
  const node = serving(async () => new Date(), false);
  const sent = async () => (await node.task(go())).map(item => item.t);
  assert.deepEqual(await sent(), ['result']);
  node.cut();
  node.welcome();
  const [warning, ...rest] = node.take();
  assert.deepEqual([warning!.t, warning!.kind, rest, await sent()], ['warning', 'a', [], ['result']]);
  assert.deepEqual(node.log, [`warning for 'a': ${warning!.text}`]);
  for (let number = 0; number < 1000; number++) node.worker.warn('a', String(number));
  assert.deepEqual([node.log.length, node.take().length], [257, 255]);
});

test('a node lists the warnings of a handler and of the client as problems', async t => {
  const kind = actor('a', { on: { go: (_, _m: unknown) => new Date(0) } }); // lists
  const { node } = await started(t, [kind], false);
  await node.call(kind, '1').go(1n);
  await node.advance('1s');
  const reasons = (await node.problems()).filter(one => one.kind === 'unsafe_code').map(one => one.reason);
  for (const text of [/a bigint/, /a Date/, line('lists')]) assert.match(reasons.join(), text);
});

test('the default of strict comes from the environment, and a bad value is an error', t => {
  const before = process.env.POSTHORN_STRICT ?? '';
  t.after(() => Object.assign(process.env, { POSTHORN_STRICT: before }));
  const worker = (strict?: unknown) => new ScriptedWorker(actor('a', { on: {} }), { strict } as never).worker;
  process.env.POSTHORN_STRICT = '1';
  assert.deepEqual([worker().strict, worker(false).strict], [true, false]);
  assert.throws(() => worker('yes'), /use true or false/);
  process.env.POSTHORN_STRICT = 'yes';
  assert.throws(() => worker(), /use 0 or 1/);
});

test('an initial state that would change is reported when the worker starts', () => {
  const withGetter = Object.defineProperty({}, 'total', { enumerable: true, get: () => 0 });
  for (const state of [{ since: new Date(0) }, withGetter]) {
    const kind = actor('a', { state, on: {} }); // defines
    assert.throws(() => new ScriptedWorker(kind, { strict: true }), line('defines'));
    assert.match(new ScriptedWorker(kind, { strict: false }).log[0]!, line('defines'));
  }
});

test('a client refuses or warns of a message, unless its receiver expects the conversion', () => {
  const own = actor('own', {
    schemas: { at: z.object({ at: z.coerce.date() }) },
    on: { at() {}, any(_, _m: unknown) {} },
  });
  const far = remote<Actor<{ go(m: unknown): void }>>('far');
  const log: string[] = [];
  const [strict, lenient] = [true, false].map(one => {
    const options = { strict: one, log: (text: string) => log.push(text) };
    return new Client(new ScriptedNode(), options);
  });
  for (const client of [strict!, lenient!]) {
    void client.send(own, '1').at({ at: new Date(0) });
    void client.send(far, '1').go([1n, Buffer.from('a')]);
    void client.publish('events', '', { at: new Date(0) });
  }
  assert.deepEqual(log, []);
  assert.throws(() => strict!.send(own, '1').any(1n), /a bigint/);
  assert.throws(() => strict!.send(far, '1').go(new Date(0)), /a Date/);
  assert.throws(() => strict!.publish('events', '', new Money()), /Money/);
  assert.throws(() => strict!.run(remote<Workflow>('w'), '1').signal(signal<Date>('at'), new Date(0)), /a Date/);
  assert.throws(() => strict!.schedules.set('s', { cron: '* * * * *', workflow: 'w', input: new Date(0) }), /a Date/);
  void lenient!.send(own, '1').any(1n); // warns
  assert.match(log[0]!, line('warns'));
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
  const { node } = await started(t, [first], false);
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

test('an empty state brings the defaults back with a warning, unless the service is strict', async () => {
  for (const strict of [false, true]) {
    const node = serving(turn => {
      const seen = turn.state;
      turn.state = {};
      return seen;
    }, strict);
    const results = await node.task({ do: 'turns', messages: [{ type: 'go' }, { type: 'go' }] });
    assert.deepEqual([results[1]!.reply, node.log.length], strict ? [{}, 0] : [{ kept: null }, 1]);
  }
});

test('a state of version 0.4 gets a default once, and a field that it has set again is not cleared', async () => {
  const node = serving(turn => {
    const seen = { ...turn.state };
    turn.state.kept = undefined;
    return seen;
  }, false);
  const turns = (state: Plain) => node.task({ do: 'turns', state, messages: [{ type: 'go' }, { type: 'go' }] });
  const replies = async (state: Plain) => (await turns(state)).map(result => result.reply);
  assert.deepEqual(await replies({}), [{ kept: null }, {}]);
  assert.deepEqual(await replies({ 'posthorn.cleared': ['kept'], kept: 1 }), [{ kept: 1 }, {}]);
  const [reserved] = await serving(turn => void Object.assign(turn.state, { 'posthorn.cleared': [] }), false).task(
    go(),
  );
  assert.match(reserved!.reason, /reserved/);
});

test('a missing message is undefined in a strict service, unless the handler needs an object', async t => {
  const kind = actor('a', {
    schemas: { number: z.number().default(4), object: z.object({ by: z.number().default(5) }) },
    on: {
      initial: (_, by: number = 1) => by, // initial
      optional: (_, by?: number) => 0 + (by ?? 2), // optional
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
      patternDefault: (_, { by }: { by?: number } = { by: 10 }) => by,
    },
  });
  const strict = (await started(t, [kind], true)).node.call(kind, '1');
  const names = 'initial optional guarded number object pattern field unpacked empty patternDefault'.split(' ');
  const replies = await Promise.all(names.map(name => strict[name as 'initial']()));
  assert.deepEqual(replies, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
  assert.equal(await strict.initial({} as never), 1);

  const { node, log } = await started(t, [kind], false);
  const lenient = node.call(kind, '1');
  for (const name of ['object', 'pattern', 'field', 'unpacked', 'empty'] as const) await lenient[name]();
  assert.equal(log.length, 0);
  assert.deepEqual([await lenient.initial(), await lenient.optional()], [{}, '0[object Object]']);
  assert.match(log[0]!, line('initial'));
  assert.match(log[1]!, line('optional'));
  await lenient.patternDefault();
  assert.equal(log.length, 3);
});

test('a call with a key and no message repeats one of version 0.4', async t => {
  const kind = actor('a', { state: { count: 0 }, on: { go: turn => ++turn.state.count } });
  const { node } = await started(t, [kind], false);
  const a = node.call(kind, '1');
  assert.deepEqual([await a.go({}, { key: 'k' }), await a.go(undefined, { key: 'k' })], [1, 1]);
});

test('a number that would be rounded is rejected or warned of', async () => {
  for (const number of ['9007199254740993', '1.123456789012345678', '-99999999999999.99']) {
    const message = go(raw(`{"note":"\\"","amount":${number}}`));
    assert.equal((await serving(() => {}, true).task(message))[0]!.verdict, 'rejected');
    const node = serving(() => {}, false);
    assert.equal((await node.task(message))[0]!.verdict, 'done');
    assert.match(node.log[0]!, /more digits/);
  }
  const exact = '["9007199254740993",9007199254740992,0.10000000000000001,0.30000000000000004,19.900000000000000000]';
  assert.equal((await serving(() => {}, true).task(go(raw(exact))))[0]!.verdict, 'done');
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
  const { node } = await started(t, [kind, double], true);
  assert.deepEqual([await node.call(kind, 'ann').add({}), await node.call(kind, 'bob').add({})], [1, 1]);
  assert.deepEqual(await node.call(kind, 'ann').pay({ euros: 2 }), [200, true]);
  assert.equal(await (await node.start(double, '1', 3)).result(), 6);
});

type Line = { count: number };
type Edit = (lines: ActorMap<Line>, turn: Turn<Plain>) => Promise<unknown>;
const editing = (edit: Edit) =>
  actor('a', { state: {} as Plain, maps: { lines: map<Line>() }, on: { go: turn => edit(turn.maps.lines, turn) } }); // edits
const stored = (read: Plain) =>
  read.what === 'get' ? { body: raw('{ "count": 1 }') } : { keys: ['k'], b: ['{"count":1}'] };

test("a change to a map's value that is not stored is refused or warned of", async () => {
  const edits: Edit[] = [
    async lines => (await lines.get('k'))!.count++,
    async lines => {
      for await (const [, one] of lines) one.count++;
    },
    async lines => {
      const one = { count: 0 };
      lines.set('k', one);
      one.count++;
    },
  ];
  for (const edit of edits) await assertRefusedOrWarned(editing(edit), /map 'lines'/, line('edits'), stored);
});

test("a map's value may change if the turn stores, replaces or deletes it", async () => {
  const endings: ((lines: ActorMap<Line>, one: Line, turn: Turn<Plain>) => unknown)[] = [
    (lines, one) => lines.set('k', one),
    (lines, one) => lines.set('k', { ...one }),
    (lines, one) => lines.set('other', one),
    lines => lines.delete('k'),
    lines => lines.clear(),
    (_, one) => one.count--,
    (_, one, turn) => Object.assign(turn.state, { current: [one] }),
    (_, __, turn) => turn.forget(),
  ];
  for (const end of endings) {
    const kind = editing(async (lines, turn) => {
      const one = (await lines.get('k'))!;
      one.count++;
      end(lines, one, turn);
    });
    assert.equal((await new ScriptedWorker(kind, { strict: true }).task(go(), stored))[0]!.reason, undefined);
  }
});

test('a write after `forget` is refused or warned of', async () => {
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
    assert.equal((await new ScriptedWorker(early, { strict: true }).task(go()))[0]!.verdict, 'done');
    const late = kindOf(async turn => void [turn.forget(), write(turn)]); // writes late
    await assertRefusedOrWarned(late, /after `turn.forget\(\)`/, line('writes late'));
  }
});

test('a handler that returns before its reads have ended is refused or warned of', async () => {
  const kind = editing(async lines => void lines.get('k').then(one => lines.set('copy', one!)));
  await assertRefusedOrWarned(kind, /before a read/, line('edits'), stored);
});

test('code that changes an ended turn gets a warning with its line, and code that reads it gets none', async () => {
  const logOf = async (late: (turn: Turn<Plain>) => unknown) => {
    const gate = new Pending();
    const node = serving(turn => void gate.promise.then(() => late(turn)).catch(() => {}), true);
    await node.task(go());
    gate.resolve();
    await new Promise(setImmediate);
    return node.log.join();
  };
  assert.match(await logOf(turn => (turn.state.kept = 1)), line('changes')); // changes
  assert.match(await logOf(turn => turn.forget()), line('forgets')); // forgets
  assert.equal(await logOf(turn => turn.state.kept), '');
});

test('each turn of a batch has the time of its own start', async t => {
  let clock = 50;
  t.mock.method(realEnvironment, 'now', () => clock);
  const node = serving(turn => {
    clock += 700.5;
    return turn.now;
  }, false);
  const results = await node.task({ do: 'turns', messages: [{ type: 'go' }, { type: 'go' }, { type: 'go' }] });
  assert.deepEqual(
    results.map(result => result.reply),
    [1000, 1700, 2401],
  );
});
