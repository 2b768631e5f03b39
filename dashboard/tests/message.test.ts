import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bodyOf, type Message } from '../live/message';

const aMessage = (change: Partial<Message> = {}): Message => {
  const payload = change.payload ?? '{"order": 7, "amount": -12.5, "note": null}';
  return {
    place: 1,
    exchange: 'shop',
    routing_key: 'order.charge',
    type: '',
    content_type: '',
    message_id: 'm1',
    payload,
    payload_encoding: 'string',
    payload_bytes: typeof payload === 'string' ? Buffer.byteLength(payload) : 0,
    ...change,
  };
};
const base64 = (octets: Uint8Array) => Buffer.from(octets).toString('base64');

test('text, JSON and octets are told apart', () => {
  assert.equal(bodyOf(aMessage()).kind, 'JSON');
  assert.equal(bodyOf(aMessage({ payload: '{not json' })).kind, 'text');
  assert.equal(bodyOf(aMessage({ payload: '' })).kind, 'text');
  const octets = aMessage({ payload: base64(Uint8Array.of(0, 255)), payload_encoding: 'base64', payload_bytes: 2 });
  assert.equal(bodyOf(octets).kind, 'binary');
  assert.equal(bodyOf(octets).line, '00 ff');
  assert.equal(bodyOf(aMessage({ payload: { a: 1 }, payload_encoding: 'json' })).kind, 'Cap’n Proto');
});

test('a text that was cut in the middle of a letter is a text', () => {
  const cut = Buffer.from('grüße ü').subarray(0, 9);
  const body = bodyOf(aMessage({ payload: base64(cut), payload_encoding: 'base64', payload_bytes: 5000 }));
  assert.equal(body.kind, 'text');
  assert.equal(body.text, 'grüße ');
  assert.equal(body.cutAt, 9);
});
