// The kinds that the tests of users, watches, outputs and browsers share.

import assert from 'node:assert/strict';
import { actor, type OutputEvent, output, reject, signal, update, workflow } from 'posthorn';

export const said = output<string>('said');
export const text = output<string>('text', { keep: '1h' });
export const approve = signal<{ ok: boolean }>('approve');
export const rename = update<string, string>('rename');

export const chat = actor('chat', {
  state: { lines: [] as string[], room: 'lobby' },
  outputs: [said],
  on: {
    say(turn, line: string) {
      turn.write(said, line);
      if (line === 'spam') throw reject('no spam', { code: 'spam' });
      return turn.state.lines.push(line);
    },
    who: turn => turn.user ?? null,
    touch() {},
    erase: turn => turn.forget(),
  },
  queries: {
    lines: state => state.lines,
    me: (_state, _message, view) => view.user?.subject ?? null,
    few(state) {
      if (state.lines.length > 1) throw reject('too many');
      return state.lines.length;
    },
  },
  lists: { inRoom: state => ({ value: state.room, sort: state.lines.length }) },
});

export const answer = workflow(
  'answer',
  { outputs: [text], signals: [approve], updates: [rename] },
  async (w, words: string[]) => {
    w.onUpdate(rename, (name, user) => `${name} by ${user?.subject}`);
    await w.step('model', async ({ write }) => {
      for (const word of words) await write(text, word);
    });
    w.report('waiting');
    const approval = w.signal(approve);
    if (!(await approval).ok) throw reject('not approved');
    w.write(text, '.');
    w.report('approved');
    return { starter: w.user?.subject ?? null, approver: approval.user?.subject ?? null };
  },
);

export async function all<T>(values: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const value of values) found.push(value);
  return found;
}

export async function next<T>(values: { next(): Promise<IteratorResult<T, undefined>> }): Promise<T> {
  const result = await values.next();
  assert.ok(!result.done, 'the loop has ended');
  return result.value;
}

/** Returns the values that a reader shows after these events. */
export function shown<T>(events: OutputEvent<T>[]): T[] {
  let values: { attempt: number; value: T }[] = [];
  for (const event of events) {
    if (event.type === 'value') values.push(event);
    else values = values.filter(({ attempt }) => event.type === 'retract' && attempt !== event.attempt);
  }
  return values.map(({ value }) => value);
}
