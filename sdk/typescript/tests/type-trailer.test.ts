import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { runInNewContext } from 'node:vm';
import fc from 'fast-check';
import { toJson } from '#internal/json.js';
import { fromExactJson, fromJson } from '#internal/json-text.js';
import { typesIn, withoutTrailer, withTrailer } from '#internal/type-trailer.js';

const settings = { seed: Number(process.env.POSTHORN_TEST_SEED ?? 1), numRuns: 1000, includeErrorInReport: true };
const time = new Date(0).toISOString();
const key = fc.constantFrom(...'abcdefghijkl', '*', '.a', '0', '1', 'type', 'data', '__proto__', 'constructor');
/** These look like the forms of the types. */
const lookalike = fc.constantFrom<unknown>(
  time,
  '12',
  'x',
  null,
  1,
  300,
  [],
  [1],
  {},
  { 0: 1 },
  { type: 'Buffer', data: [] },
);
const nested = (leaf: fc.Arbitrary<unknown>, keys = key): fc.Arbitrary<unknown> =>
  fc.letrec(tie => ({
    value: fc.oneof(
      { maxDepth: 3 },
      leaf,
      fc.array(tie('value'), { maxLength: 4 }),
      fc.dictionary(keys, tie('value'), { maxKeys: 4, noNullPrototype: true }),
      fc.dictionary(keys, leaf, { minKeys: 12, noNullPrototype: true }),
    ),
  })).value;

test('the trailers of the shared vectors are read and written', () => {
  const file = new URL('../../../tests/scenarios/type_trailers.json', import.meta.url);
  for (const { name, body, text, types, encoded } of JSON.parse(readFileSync(file, 'utf8'))) {
    assert.equal(withoutTrailer(body), text, name);
    assert.deepEqual(typesIn(body), types && JSON.parse(types), name);
    if (encoded) assert.equal(withTrailer(text, JSON.parse(types)), body, name);
  }
});

test('typed parts come back, and parts that look like them stay as they are', () => {
  const typed = fc.constantFrom<unknown>(
    new Date(0),
    12n,
    Buffer.of(),
    Buffer.of(1),
    Uint8Array.of(),
    Uint8Array.of(1),
  );
  const value = nested(fc.oneof(typed, typed, lookalike, fc.constant([undefined, null])));
  const property = fc.property(value, fc.boolean(), (one, isStored) => {
    assert.deepEqual(fromJson(toJson(one, 'it', { isStored })), one);
  });
  fc.assert(property, settings);
});

test('the trailer of a long list or a dictionary stays small', () => {
  const numbers = Array.from({ length: 2000 }, (_, at) => at);
  const order = (at: number) => ({ at: new Date(at), paid: at % 2 ? new Date(at) : null, cents: 5n, zip: '12345' });
  const values = [
    numbers.map(order),
    Object.fromEntries(numbers.map(at => [`id-${at}`, order(at)])),
    numbers.map(at => ({ seen: { [`user-${at}`]: new Date(at) } })),
    [time, ...numbers.map(at => new Date(at))],
  ];
  for (const value of values) {
    const body = toJson(value, 'it');
    assert.deepEqual(fromJson(body), value);
    assert.ok(body.length - withoutTrailer(body).length < 1000);
  }
});

test('plain data has no trailer, and the types of another realm have one', () => {
  assert.equal(toJson({ at: time, missing: undefined }, 'it'), `{"at":"${time}"}`);
  const foreign = runInNewContext('[new Date(0), Uint8Array.of(1)]');
  assert.deepEqual(fromJson(toJson(foreign, 'it')), [new Date(0), Uint8Array.of(1)]);
});

test('a reader leaves parts without the form of their type, and the types of Python', () => {
  const ts = { '.a': 'Date', '.b': 'bigint', '.c': 'Buffer', '.d': 'toString', '.e': 'bigint', '.gone': 'Date' };
  const value = { a: '2030', b: '0x1', c: [256], d: 1, e: '9'.repeat(10_001) };
  assert.deepEqual(fromJson(withTrailer(JSON.stringify(value), { ts })), value);
  assert.equal(fromJson(withTrailer('"1"', { py: 'bigint' })), '1');
});

test('a deep trailer and a deep long integer do not overflow the stack', () => {
  const depth = 20_000;
  const json = `${'['.repeat(depth)}9007199254740993${']'.repeat(depth)}`;
  const types = `{"ts":${'{"*":'.repeat(depth)}"Date"${'}'.repeat(depth + 1)}`;
  const bits = Array.from(Buffer.from(`\xb4${types}`, 'latin1'), byte => byte.toString(2).padStart(8, '0')).join('');
  const body = json + bits.replaceAll('0', ' ').replaceAll('1', '\t');
  assert.ok(typesIn(body));
  assert.ok(fromExactJson(body));
});

test('no trailer makes the reader throw, add a part, or change a prototype', () => {
  const name = fc.constantFrom<unknown>(
    'Date',
    'bigint',
    'Buffer',
    'Uint8Array',
    'undefined',
    'constructor',
    null,
    0,
    true,
  );
  const tree = nested(
    name,
    fc.oneof(
      key,
      key.map(one => `.${one}`),
      fc.constant('*'),
    ) as typeof key,
  );
  const trailer = fc.oneof(
    tree.map(ts => withTrailer('', { ts })),
    fc.jsonValue().map(types => withTrailer('', types)),
    fc.string({ unit: fc.constantFrom(' ', '\t'), maxLength: 80, size: 'max' }).map(bits => `\t \t\t \t  ${bits}`),
  );
  const compare = (got: unknown, given: unknown): unknown => {
    if (got instanceof Date || got instanceof Uint8Array || typeof got === 'bigint' || got === undefined) return;
    if (typeof got !== 'object' || got === null) return assert.equal(got, given);
    assert.equal(Object.getPrototypeOf(got), Object.getPrototypeOf(given));
    assert.deepEqual(Object.keys(got), Object.keys(given as object));
    for (const [name, part] of Object.entries(got)) compare(part, Reflect.get(given as object, name));
  };
  const property = fc.property(nested(lookalike), trailer, (value, white) => {
    const json = JSON.stringify(value);
    compare(fromExactJson(json + white), JSON.parse(json));
  });
  fc.assert(property, settings);
  assert.deepEqual(Object.keys(Object.prototype), []);
});

test('every integer keeps its digits, and all other JSON is read as usual', () => {
  const integer = fc.oneof(fc.bigInt(), fc.bigInt(-(2n ** 64n), 2n ** 64n));
  const property = fc.property(fc.json(), integer, fc.string(), (json, id, text) => {
    const [other, quoted, got] = fromExactJson(`[${json},${JSON.stringify(text + id)},${id}]`) as unknown[];
    assert.deepEqual([other, quoted, String(got)], [JSON.parse(json), text + id, String(id)]);
  });
  fc.assert(property, settings);
});
