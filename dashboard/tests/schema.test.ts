import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Field, messageOf } from '../live/schema';

const fields: Field[] = [
  { name: 'small', type: 'Int8' },
  { name: 'weight', type: 'Float64' },
  { name: 'notes', type: 'List(Text)' },
  { name: 'price', type: 'Price', fields: [{ name: 'cents', type: 'UInt64' }] },
  { name: 'pickUp', type: 'Void', in_union: true },
  { name: 'shipTo', type: 'Text', in_union: true },
];

test('empty fields are left out, and a union has only the member that is chosen', () => {
  assert.deepEqual(messageOf(fields, { small: '', shipTo: 'Berlin' }), {});
  assert.deepEqual(messageOf(fields, { '': 'pickUp', shipTo: 'Berlin' }), { pickUp: null });
});

test('whole numbers keep all their digits', () => {
  assert.deepEqual(messageOf(fields, { small: '-128', 'price.cents': '18446744073709551615' }), {
    small: -128,
    price: { cents: '18446744073709551615' },
  });
});

test('a text that does not fit its type names the field', () => {
  assert.throws(() => messageOf(fields, { small: '128' }), /small must be an integer from -128 to 127/);
  assert.throws(() => messageOf(fields, { 'price.cents': '1.5' }), /price\.cents must be an integer/);
  assert.throws(() => messageOf(fields, { weight: '1,5' }), /weight must be a number/);
  assert.throws(() => messageOf(fields, { notes: 'fragile' }), /notes is a List\(Text\)/);
});

test('a required field of a worker is never left out, unless its optional struct is', () => {
  const required = { json: true, required: true };
  const wanted: Field[] = [
    { name: 'note', type: 'Text', ...required },
    { name: 'age', type: 'Int64', nullable: true, ...required },
    {
      name: 'home',
      type: 'Struct',
      fields: [
        { name: 'zip', type: 'Int64', ...required },
        { name: 'city', type: 'Text' },
      ],
    },
  ];
  assert.deepEqual(messageOf(wanted, {}), { note: '', age: null });
  assert.throws(() => messageOf(wanted, { 'home.city': 'Bonn' }), /home\.zip is required/);
});
