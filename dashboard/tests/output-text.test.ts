import assert from 'node:assert/strict';
import { test } from 'node:test';
import { OutputText } from '../live/output-text';

function write(output: OutputText, attempt: number, ...values: unknown[]): void {
  for (const value of values) output.apply({ type: 'value', cursor: 'c', attempt, value });
}

test('strings are joined, and other values are lines of JSON', () => {
  const output = new OutputText();
  write(output, 0, 'Hel', '', 'lo', { a: 'b\n' }, null, 'end\n', 7);
  output.apply({ type: 'end', cursor: 'c', state: 'completed' });
  assert.equal(output.text, 'Hello\n{"a":"b\\n"}\nnull\nend\n7\n');
});

test('a retraction removes only the values of its attempt, and frees their space', () => {
  const output = new OutputText(6);
  write(output, 0, 'a');
  write(output, 1, 'xx');
  write(output, 2, 'b');
  write(output, 1, 'xx');
  output.apply({ type: 'retract', cursor: 'c', attempt: 1 });
  write(output, 3, 'cdef');
  assert.deepEqual([output.text, output.isCut], ['abcdef', false]);
});

test('only the newest values are kept, until a reset clears all', () => {
  const output = new OutputText(6);
  write(output, 0, 'abc', 'def', 'g');
  assert.deepEqual([output.text, output.isCut], ['defg', true]);
  write(output, 1, '0123456789');
  assert.equal(output.text, '456789');
  output.apply({ type: 'retract', cursor: 'c', attempt: 1 });
  assert.deepEqual([output.text, output.isCut], ['', true]);
  write(output, 0, 'old');
  output.apply({ type: 'reset', cursor: 'c' });
  write(output, 0, 'new');
  assert.deepEqual([output.text, output.isCut], ['new', false]);
});
