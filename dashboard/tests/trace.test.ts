import assert from 'node:assert/strict';
import { test } from 'node:test';
import { tracerLink } from '../live/trace';

test('a link to a tracer is an address of the web, and takes only the digits of the trace from a message', () => {
  const id = 'ab'.repeat(16);
  const parent = `00-${id}-0123456789abcdef-01`;
  assert.equal(tracerLink('http://localhost/trace/{id}', parent), `http://localhost/trace/${id}`);
  assert.equal(tracerLink('http://localhost/trace/{id}', '00-../other-0123456789abcdef-01'), null);
  for (const address of ['', 'http://localhost/', 'javascript:{id}', 'http://{id}/{id}'])
    assert.equal(tracerLink(address, parent), null);
});
