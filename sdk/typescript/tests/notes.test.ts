import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { type Schema, signal, update, type WorkflowContext, workflow } from 'posthorn';
import { z } from 'zod';
import { RecordedRun } from './recorded-run.js';
import { limits } from './scripted-node.js';

let counter = 0;
const cents = z.object({ cents: z.int() });
const show = (value: unknown) => inspect(value, { depth: 9, sorted: true, breakLength: 1000 });

/** Reports all signals that it has taken. */
function collector(schema?: Schema) {
  const used = signal('used', schema);
  return workflow('bill', { signals: [used] }, async w => {
    const taken: unknown[] = [];
    for (;;) {
      w.report(show(taken));
      taken.push(await w.signal(used));
    }
  });
}

async function runWith(schema: Schema | undefined, ...bodies: unknown[]) {
  const run = new RecordedRun();
  let result = await run.deploy(collector(schema));
  for (const body of bodies) result = await run.end(body);
  assert.equal(result.verdict, 'waiting', result.reason);
  return { run, past: result.progress };
}

test('a note says how each message was read, and has the value only if that differs', async () => {
  const schema = cents.extend({ currency: z.string().default('EUR') });
  const { run } = await runWith(schema, { currency: 'USD', cents: 1 }, { cents: 'x' }, { cents: 2, by: 'ann' });
  assert.deepEqual(
    run.history.slice(1).flatMap(entry => entry.note ?? []),
    [
      { exact: true, as: 'taken' },
      { as: 'skipped' },
      { exact: true, as: 'taken', value: { cents: 2, currency: 'EUR' }, ignored: ['by'] },
    ],
  );
});

class Money {
  constructor(fields: object) {
    Object.assign(this, fields);
  }
}

const computed: Record<string, Schema> = {
  'a computed default': cents.extend({ id: z.int().default(() => ++counter) }),
  'a computed date': cents.extend({ at: z.date().default(() => new Date(++counter)) }),
  'a default in an array': z.object({ lines: z.array(z.object({ id: z.int().default(() => ++counter) })) }),
  'a transform': z.object({ cents: z.int().transform(value => value * 100) }),
  'a default before a transform': cents.extend({
    id: z
      .int()
      .default(() => ++counter)
      .transform(id => `id-${id}`),
  }),
  'a transform that renames and adds': cents.transform(m => ({ amount: m.cents, id: ++counter })),
  'a transform that depends on a default': cents
    .extend({ rate: z.int().default(() => ++counter) })
    .transform(m => ({ ...m, cents: m.cents * m.rate })),
  'a default inside a class': cents.extend({ id: z.int().default(() => ++counter) }).transform(m => new Money(m)),
  'a transform to values that are not JSON': cents.transform(m => [new Money(m), new Set([1]), BigInt(m.cents)]),
  'a transform to a cycle': cents.transform(m => Object.assign(m, { self: m })),
};

for (const [name, schema] of Object.entries(computed)) {
  test(`a replay gets the first value of ${name}`, async () => {
    const { run, past } = await runWith(schema, { cents: 5, lines: [{}, { id: 0 }] });
    const replayed = await run.deploy(collector(schema));
    assert.deepEqual([replayed.progress, replayed.notes, run.worker.log], [past, undefined, []], replayed.reason);
  });
}

test('a changed default keeps its value, and a skipped signal stays skipped', async () => {
  const first = cents.extend({ currency: z.string().default('EUR') });
  const { run, past } = await runWith(first, { cents: 1.5 }, { cents: 1 });
  for (const currency of [z.string().default('USD'), z.string(), z.string().optional()])
    assert.equal((await run.deploy(collector(z.object({ cents: z.number(), currency })))).progress, past);
  assert.equal((await run.deploy(collector())).progress, past);
});

test('a refused update stays refused', async () => {
  const claims = (schema: Schema) => {
    const claim = update('claim', schema);
    return workflow('claims', { updates: [claim] }, async w => (await w.update(claim)).input);
  };
  const run = new RecordedRun();
  await run.deploy(claims(z.int().max(100)));
  assert.match((await run.end(500)).entries[0].reason, /invalid update/);
  assert.equal((await run.deploy(claims(z.int()))).verdict, 'waiting');
  assert.equal((await run.end(700)).body, 700);
});

test('a taken signal stops the run if the schema rejects it or changes it', async () => {
  const { run } = await runWith(cents.extend({ unit: z.enum(['a']).default('a') }), { cents: 5 });
  const unit = z.string();
  for (const [schema, reason] of [
    [cents.extend({ unit, source: z.string() }), /taken the signal 'used', but its schema now rejects it .*source/],
    [cents.extend({ unit: z.enum(['b']).default('b') }), /another value for the field 'unit'/],
    [z.object({ unit, cents: z.int().transform(value => value * 2) }), /another value for the field 'cents'/],
  ] as const) {
    const result = await run.deploy(collector(schema));
    assert.deepEqual([result.verdict, result.matched, result.entries], ['stopped', 3, []]);
    assert.match(result.reason, reason);
    assert.match(result.reason, /notes\.test\.ts:\d+/);
    assert.match((await run.check(collector(schema))).stopping[0]!.reason, reason);
  }
});

test('a run goes on without a new required field until it reads that, and the check reports it', async () => {
  const billing = (schema: Schema, read: (taken: Record<string, unknown>) => unknown) => {
    const used = signal('used', schema);
    return workflow('bill', { signals: [used] }, async w => {
      for (;;) w.report(read((await w.signal(used)) as Record<string, unknown>));
    });
  };
  const run = new RecordedRun();
  await run.deploy(billing(cents, taken => taken.cents));
  await run.end({ cents: 5 });
  const stricter = cents.extend({ source: z.string() });
  const unread = billing(stricter, taken => taken.cents);
  const result = await run.deploy(unread);
  assert.deepEqual([result.verdict, result.progress], ['waiting', 5]);
  assert.match((await run.check(unread)).stopping[0]!.reason, /rejects it .*source/);
  for (const read of [(taken: Record<string, unknown>) => taken.source, (taken: object) => ({ ...taken })]) {
    const { verdict, reason } = await run.deploy(billing(stricter, read));
    assert.equal(verdict, 'stopped');
    assert.match(reason, /without the field 'source', but now reads that[\s\S]*notes\.test\.ts:\d+/);
  }
});

test('a field that the code now ignores, or now gets, stops the run, unless version 0.5.0 has begun it', async () => {
  const { run } = await runWith(cents.extend({ discount: z.int() }), { cents: 9, discount: 4, by: 'secret' });
  for (const [schema, reason] of [
    [cents.extend({ rebate: z.int().default(0) }), /now ignores the field 'discount'/],
    [cents.extend({ discount: z.int(), by: z.string() }), /without the field 'by', but now gets it/],
  ] as const) {
    const kind = collector(schema);
    assert.match((await run.deploy(kind)).reason, reason);
    assert.match((await run.check(kind)).stopping[0]!.reason, reason);
    const { note } = run.history[0]!;
    delete note.exact;
    assert.equal((await run.deploy(kind)).verdict, 'waiting');
    assert.match((await run.check(kind)).warnings[0]!.reason, reason);
    note.exact = true;
  }
});

test('a new field takes its default once, also if it was sent, and a rollback may drop it again', async () => {
  const { run, past } = await runWith(cents, { cents: 1 }, { cents: 2, id: -1 });
  const second = collector(cents.extend({ id: z.int().default(() => ++counter) }));
  const { progress } = await run.deploy(second);
  assert.match(progress, /^\[ { cents: 1, id: \d+ }, { cents: 2, id: \d+ } \]$/);
  assert.equal((await run.deploy(second)).progress, progress);
  assert.equal((await run.deploy(collector(cents))).progress, past);
});

test('new notes for a long history follow in several results', async () => {
  const run = new RecordedRun();
  for (let step = 1; step <= 600; step++) {
    const end = { e: 'ended', step, at: 1000, end: 'done', body: { cents: 1 }, note: { as: 'taken' } };
    run.history.push({ e: 'started', step, kind: 'signal', name: 'used' }, end);
  }
  const used = signal('used', cents.extend({ id: z.int().default(0) }));
  const first = await run.deploy(
    workflow('bill', { signals: [used] }, async w => {
      for (;;) await w.signal(used);
    }),
  );
  const second = await run.end({ cents: 2 });
  assert.deepEqual([first.notes.length < 600, second.notes[0].step], [true, 601]);
  assert.equal(run.history.filter(entry => entry.note?.value).length, 601);
});

test('a value that is too large for a note is not compared', async () => {
  const used = signal(
    'used',
    z.string().transform(text => text.repeat(limits.bodyMax)),
  );
  const kind = workflow('bill', { signals: [used] }, async w => (await w.signal(used)).length);
  const run = new RecordedRun();
  await run.deploy(kind);
  assert.equal((await run.end('x')).body, limits.bodyMax);
  assert.equal((await run.deploy(kind)).body, limits.bodyMax);
});

test('the input keeps its defaults, and a renamed field is found', async () => {
  const invoice = (input: Schema) => workflow('invoice', { input }, async (w, value) => [value, await w.sleep(1)][0]);
  const run = new RecordedRun({ cents: 1000, discount: 400 });
  const first = invoice(cents.extend({ discount: z.int(), id: z.int().default(() => ++counter) }));
  await run.deploy(first);
  const { body } = await run.end();
  assert.deepEqual((await run.deploy(first)).body, body);
  const renamed = await run.deploy(invoice(cents.extend({ id: z.int(), rebate: z.int().default(0) })));
  assert.match(renamed.reason, /taken the input, but now ignores the field 'discount'/);
});

test('a missing input stays what version 0.5.0 has made of it', async () => {
  const kind = workflow('count', async (w, count: number[] = [1]) => [await w.sleep(1), count][1]);
  for (const isOld of [true, false]) {
    const run = new RecordedRun(new TextEncoder().encode('{ }'));
    await run.deploy(kind);
    if (isOld) run.history[0]!.note = { as: 'taken' };
    await run.deploy(kind);
    assert.deepEqual((await run.end()).body, isOld ? {} : [1]);
  }
});

test('a long integer is a bigint, unless version 0.5.0 has rounded it', async () => {
  const body = new TextEncoder().encode('{"id":9007199254740993}');
  const { run, past } = await runWith(undefined, body);
  assert.deepEqual([past, (await run.deploy(collector())).progress], Array(2).fill('[ { id: 9007199254740993n } ]'));
  run.history[2]!.note = { as: 'taken' };
  assert.equal((await run.deploy(collector())).progress, '[ { id: 9007199254740992 } ]');
});

test('a signal that has stopped the run at once can be skipped by the repaired code', async () => {
  const bill = (schema?: Schema<unknown, { usage: { cents: number } }>) => {
    const used = signal('used', schema);
    return workflow('bill', { signals: [used] }, async w => (await w.signal(used)).usage.cents);
  };
  const run = new RecordedRun();
  await run.deploy(bill());
  assert.match((await run.end({})).reason, /TypeError/);
  assert.deepEqual((await run.deploy(bill(z.object({ usage: cents })))).notes, [{ step: 1, body: { as: 'skipped' } }]);
});

test('entries of version 0.4 replay as before, and the check reports what the code skips or ignores', async () => {
  const { run } = await runWith(undefined, { cents: 'x' }, { cents: 2, lines: [{ sku: 'a' }, { sku: 'b' }] });
  run.makeOld();
  const kind = collector(cents.extend({ lines: z.array(z.object({})) }));
  const result = await run.deploy(kind);
  assert.deepEqual([result.verdict, result.notes, run.worker.log], ['waiting', undefined, []]);
  const { warnings, passed } = await run.check(kind);
  assert.match(warnings[0]!.reason, /skips the signal 'used' as invalid/);
  assert.match(warnings[1]!.reason, /ignores the field 'lines\.\*\.sku'/);
  assert.ok(passed);
});

test('continueAsNew refuses to transform a value twice', async () => {
  const input = z.object({ price: z.number().transform(euros => euros * 100), name: z.string().trim() });
  const verdictOf = (divisor: number) =>
    new RecordedRun({ price: 5, name: ' a' }).deploy(
      workflow('plan', { input }, (w, plan) => w.continueAsNew({ ...plan, price: plan.price / divisor })),
    );
  assert.match((await verdictOf(1)).reason, /passes the field 'price' through the schema's transform a second time/);
  assert.equal((await verdictOf(100)).verdict, 'continued');
});

test('a value that a transform computes for null is kept', async () => {
  const schema = z.object({
    ref: z
      .string()
      .nullish()
      .transform(ref => ref ?? `ref-${++counter}`),
  });
  const { run, past } = await runWith(schema, { ref: null });
  assert.equal((await run.deploy(collector(schema))).progress, past);
});

test('a changed default inside of an instance with private fields stops the run', async () => {
  class Money {
    readonly #cents: number;
    constructor(amount: number) {
      this.#cents = amount;
    }
    get cents(): number {
      return this.#cents;
    }
  }
  const withFee = (fee: number) =>
    z.object({
      fee: z
        .int()
        .default(fee)
        .transform(amount => new Money(amount)),
    });
  const { run } = await runWith(withFee(100), {});
  assert.equal((await run.deploy(collector(withFee(100)))).verdict, 'waiting');
  assert.match((await run.deploy(collector(withFee(200)))).reason, /another value for the field 'fee.cents'/);
});

test('a first schema that ignores a field of the input stops the run, as the check says', async () => {
  const code = (w: WorkflowContext) => w.step('a', () => 1);
  const run = new RecordedRun({ qty: 3 });
  await run.deploy(workflow('order', code));
  const changed = workflow('order', { input: z.object({ quantity: z.int().default(1) }) }, code);
  assert.match((await run.check(changed)).stopping[0]!.reason, /now ignores the field 'qty'/);
  assert.match((await run.deploy(changed)).reason, /now ignores the field 'qty'/);
});
