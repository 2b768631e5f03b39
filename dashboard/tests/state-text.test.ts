import assert from 'node:assert/strict';
import { test } from 'node:test';
import { changesOf, compact, indented, linesOf, membersOf } from '../live/state-text';

const state = String.raw`{"id":9007199254740993,"price":1.10,"2":[1e400,{}],"note":"a \" {, \\","none":[]}`;

test('a state keeps its digits, strings and order when it is cut out and indented', () => {
  assert.equal(membersOf(`{"actor":"a/\\"state\\":", "state": ${state} ,"maps":{"state":1}}`).get('state'), state);
  assert.equal(compact(indented(state)), state);
  assert.equal(indented('{"a":[1.0,{}],"b":[]}'), '{\n  "a": [\n    1.0,\n    {}\n  ],\n  "b": []\n}');
});

test('a comparison names each changed field, and ignores the order of fields', () => {
  assert.deepEqual(changesOf('{"a":1,"b":{}}', '{"b":{},"a":1}'), []);
  assert.deepEqual(changesOf('{"a":[9007199254740993,2],"b":{}}', '{"a":[9007199254740992],"b":[],"c":null}'), [
    { path: 'a.0', before: '9007199254740993', after: '9007199254740992' },
    { path: 'a.1', before: '2', after: undefined },
    { path: 'b', before: '{}', after: '[]' },
    { path: 'c', before: undefined, after: 'null' },
  ]);
});

test('a file is read as people save it, or is rejected with the cause', () => {
  const text = '\ufeff{"a":"ä"}\r\n\r\n{}';
  for (const file of [Buffer.from(text), Buffer.from(text, 'utf16le'), Buffer.from(text, 'utf16le').swap16()])
    assert.deepEqual(linesOf(file), [
      { number: 1, text: '{"a":"ä"}' },
      { number: 3, text: '{}' },
    ]);
  assert.throws(() => linesOf(Buffer.from('{"a":"ä"}', 'latin1')), /not text in UTF-8/);
  assert.throws(() => linesOf(Buffer.from('[{}]')), /a JSON array/);
  assert.throws(() => linesOf(Buffer.from('{\n"a":1\n}')), /indented JSON/);
  assert.throws(() => linesOf(Buffer.from('\n')), /empty/);
});
