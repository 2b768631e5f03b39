import assert from 'node:assert/strict';
import { test } from 'node:test';
import { actor, map } from 'posthorn';
import { ScriptedWorker } from './scripted-node.js';
import { virtualNode } from './virtual-node.js';

const note = actor('note', {
  state: { text: '', sort: 0 as number | string },
  maps: { tags: map<number>() },
  on: {
    write: (turn, m: { text?: string; sort?: string }) => void Object.assign(turn.state, m),
    tag: (turn, key: string) => turn.maps.tags.set(key, 1),
    repeat(turn, cron: string): void {
      turn.state.text = 'lost';
      turn.remind(note, 'again', { cron }).write({});
    },
    forward: (turn, id: string) => void turn.send(`note/${id}`, 'write', {}),
    read: turn => turn.state.text,
  },
  lists: { all: state => ({ sort: state.sort as number, row: state.text }) },
});

test('a value that can never be stored is rejected to its caller at once', async t => {
  const node = await virtualNode(t, [note]);
  const call = node.call(note, 'a');
  await call.write({ text: 'kept' });
  for (const [send, reason] of [
    [() => call.write({ text: 'x'.repeat(1024) }), /at most 1024/],
    [() => call.write({ sort: 'first' }), /must be a number or a Date/],
    [() => call.tag('k'.repeat(201)), /1 to 200 bytes/],
    [() => call.repeat('61 * * * *'), /not a valid minute/],
    [() => call.forward('a b'), /must not contain/],
  ] as const) {
    const [, text] = await Promise.all([assert.rejects(send(), { code: 'rejected', message: reason }), call.read()]);
    assert.equal(text, 'kept');
  }
  assert.deepEqual(await node.problems(), []);
});

test('a stored state that a list does not accept fails the turn, because a deploy can repair it', async () => {
  const state = { text: 'x'.repeat(1024), sort: 0 };
  const [result] = await new ScriptedWorker(note).task({ do: 'turns', state, messages: [{ type: 'read', body: {} }] });
  assert.equal(result?.verdict, 'failed');
  assert.match(result.reason, /at most 1024/);
});
