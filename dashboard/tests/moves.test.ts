import assert from 'node:assert/strict';
import { test } from 'node:test';
import { difference, fieldsOf, type Move, toldMove } from '../live/moves';

test('changes become the fields of a request, however a field is typed', () => {
  const fields = fieldsOf([
    { what: 'set_fields', name: ' currency', value: 'EUR' },
    { what: 'set_fields', name: '/amount', value: '5' },
    { what: 'remove_headers', name: 'trace', value: '' },
    { what: 'remove_fields', name: '', value: '' },
  ]);
  assert.deepEqual(fields, { set_fields: { '/currency': 'EUR', '/amount': 5 }, remove_headers: ['trace'] });
});

test('the difference of two texts is what lies between their equal ends', () => {
  assert.deepEqual(difference('{"a": -5}', '{"a": 15}'), { head: '{"a": ', gone: '-', come: '1', tail: '5}' });
  assert.deepEqual(difference('aa', 'aaa'), { head: 'aa', gone: '', come: 'a', tail: '' });
});

test('a move says what it has done, and what not', () => {
  const move = { action: 'undo', state: 'done', queue: 'q', sent: 3, kept: 1, why: 'they were taken' } as Move;
  assert.equal(toldMove(move), '3 messages back in q; 1 skipped: they were taken');
  assert.equal(toldMove({ ...move, state: 'paused' }), 'Paused: 3 messages back in q');
});
