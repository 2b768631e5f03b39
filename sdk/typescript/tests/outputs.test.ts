import assert from 'node:assert/strict';
import { test } from 'node:test';
import { activity, actor, checkRuns, type OutputEvent, output, reject, workflow } from 'posthorn';
import type { TestNode } from 'posthorn/testing';
import { z } from 'zod';
import { all, answer, approve, chat, next, said, shown, text } from './chat.js';
import { problemsOf, virtualNode } from './virtual-node.js';

test('a reader gets the values of committed turns, and continues at a cursor', async t => {
  const node = await virtualNode(t, [chat]);
  const reader = node.read(chat, 'a', said);
  const waiting = next(reader);
  await assert.rejects(node.call(chat, 'a').say('spam'));
  for (const line of ['1', '2']) await node.call(chat, 'a').say(line);
  const { cursor, ...first } = await waiting;
  assert.deepEqual(first, { type: 'value', attempt: 0, value: '1' });
  await node.stopWorker();
  await node.crash();
  assert.deepEqual(shown([await next(reader), await next(node.read(chat, 'a', said, { after: cursor }))]), ['2', '2']);
  await assert.rejects(node.read(chat, 'a', text).next(), { code: 'not_found' });
});

test('a write throws for a wrong output or value, and stores the result of a schema', async t => {
  const line = output('line', { schema: z.object({ text: z.string(), level: z.number().default(1) }) });
  const any = output('any');
  const nested = (depth: number): unknown => (depth === 0 ? '[{"\\' : [nested(depth - 1)]);
  const kind = actor('kind', {
    outputs: [line, any],
    on: {
      write(turn) {
        assert.throws(() => turn.write(text, ''), /the kind 'kind' has no output 'text'/);
        assert.throws(() => turn.write('line' as never, ''), /must be the result of output\(\)/);
        assert.throws(() => turn.write(line, { text: 1 as never }), /^TypeError: invalid value of the output 'line'/);
        assert.throws(() => turn.write(any, undefined), /is not JSON/);
        assert.throws(() => turn.write(any, new Map()), /is not JSON/);
        assert.throws(() => turn.write(any, 'x'.repeat((256 << 10) - 1)), /has 262145 bytes/);
        assert.throws(() => turn.write(any, nested(33)), /more than 32 levels/);
        turn.write(any, 'x'.repeat((256 << 10) - 2));
        turn.write(any, nested(32));
        turn.write(line, { text: 'a', secret: 1 } as never);
      },
    },
    attempts: 1,
  });
  const node = await virtualNode(t, [kind]);
  await node.call(kind, 'a').write();
  assert.deepEqual(shown([await next(node.read(kind, 'a', line))]), [{ text: 'a', level: 1 }]);
  assert.throws(() => actor('twice', { on: {}, outputs: [any, any] }), /two outputs 'any'/);
  assert.throws(() => output('odd', { kept: '1h' } as never), /has no option 'kept'/);
});

test('a run writes each value once, whatever is replayed', async t => {
  const node = await virtualNode(t, [answer]);
  const run = await node.start(answer, '1', ['a', 'b']);
  const reader = node.read(answer, '1', text);
  const events = all(reader);
  await node.killWorker();
  await node.crash();
  await run.signal(approve, { ok: true });
  assert.deepEqual([shown(await events), (await events).length, reader.endState], [['a', 'b', '.'], 3, 'completed']);
  assert.deepEqual([(await run.describe()).outputs, await problemsOf(node)], [['text'], '']);
});

test('the deploy check replays writes, and finds one that was removed', async t => {
  const report = (value: string | undefined) =>
    workflow('report', { outputs: [text] }, async w => {
      if (value) w.write(text, value);
      await w.sleep('1d');
    });
  const node = await virtualNode(t, [report('a')]);
  await node.start(report('a'), '1');
  assert.equal((await checkRuns([report('other')], node)).passedCount, 1);
  assert.equal((await checkRuns([report(undefined)], node)).passedCount, 0);
});

for (const fault of ['throw', 'killWorker', 'crash'] as const) {
  test(`the values of an attempt are retracted after ${fault}`, async t => {
    // A node that crashes does not count the attempts that it has lost.
    const numbers = [0, 1].values();
    const job = workflow('job', { outputs: [text] }, async w => {
      await w.step('model', async ({ write, heartbeat }) => {
        const attempt = numbers.next().value;
        await write(text, `a${attempt}`);
        heartbeat();
        await node.sleep('1s');
        if (fault === 'throw' && attempt === 0) throw new Error('down');
        await write(text, `b${attempt}`);
      });
    });
    const node: TestNode = await virtualNode(t, [job]);
    await node.start(job, '1');
    const reading = all(node.read(job, '1', text));
    if (fault !== 'throw') await node[fault]();
    const events = await reading;
    assert.deepEqual(
      events.map(({ type }) => type),
      ['value', 'retract', 'value', 'value'],
    );
    assert.deepEqual(shown(events), ['a1', 'b1']);
  });
}

test('activities and undo functions write, and a failed run throws after its last value', async t => {
  const tool = activity('tool', ({ write }) => write(text, 'tool'));
  const job = workflow('job', { outputs: [text] }, async w => {
    await w.step('book', () => {}, { undo: ({ write }) => write(text, 'undone') });
    await w.activity(tool);
    throw reject('no');
  });
  const node = await virtualNode(t, [job, tool]);
  await node.start(job, '1');
  const reader = node.read(job, '1', text);
  const events: OutputEvent<string>[] = [];
  const failure = { code: 'rejected', message: "the run 'job/1' has failed" };
  await assert.rejects(async () => {
    for await (const event of reader) events.push(event);
  }, failure);
  assert.deepEqual([shown(events), reader.endState], [['tool', 'undone'], 'failed']);
});

test('an activity fails if its caller lacks the output, even if it does not await the write', async t => {
  const tool = activity('tool', ({ write }) => void write(said, 'tool'), { attempts: 1 });
  const job = workflow('job', { outputs: [text] }, async w => w.activity(tool));
  const node = await virtualNode(t, [job, tool]);
  await assert.rejects((await node.start(job, '1')).result(), /said/);
  await assert.rejects(node.call(tool, '1').call(), { code: 'rejected' });
});

test('a write after the end of its attempt is dropped, and does not reject', async t => {
  let late = async () => {};
  const job = workflow('job', { outputs: [text] }, async w =>
    w.step('answer', async ({ write }) => {
      await write(text, 'kept');
      late = () => write(text, 'late');
    }),
  );
  const node = await virtualNode(t, [job]);
  await (await node.start(job, '1')).result();
  await late();
  assert.deepEqual(shown(await all(node.read(job, '1', text))), ['kept']);
});
