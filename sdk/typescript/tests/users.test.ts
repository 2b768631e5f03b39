import assert from 'node:assert/strict';
import { test } from 'node:test';
import { actor, allow, remote, type Signal, workflow } from 'posthorn';
import { all, answer, approve, chat, next, rename, said, shown, text } from './chat.js';
import { ScriptedWorker } from './scripted-node.js';
import { virtualNode } from './virtual-node.js';

test('a turn and a query see their caller, and a send does not pass it on', async t => {
  const relay = actor('relay', {
    state: { users: [] as (string | null)[] },
    on: {
      pass(turn): void {
        turn.state.users.push(turn.user?.subject ?? null);
        if (turn.user) turn.send(relay, turn.id).pass();
      },
    },
  });
  const node = await virtualNode(t, [chat, relay]);
  const anna = node.as({ subject: 'anna', claims: { role: 'member' } });
  const user = { subject: 'anna', via: 'token', issuer: 'guest', claims: { role: 'member' } };
  assert.deepEqual(await anna.call(chat, 'a').who(), user);
  assert.deepEqual(await node.as('admin').call(chat, 'a').who(), { subject: 'admin', via: 'local', claims: {} });
  const bob = { subject: 'bob', via: 'ldap' } as const;
  assert.deepEqual(await node.as(bob).call(chat, 'a').who(), { ...bob, claims: {} });
  assert.equal(await anna.query(chat, 'a').me(), 'anna');
  await anna.send(relay, 'a').pass();
  assert.deepEqual(await node.state(relay, 'a'), { users: ['anna', null] });
});

test('a query reports that it has read its user, whatever its verdict', async () => {
  const kind = actor('kind', {
    on: {},
    queries: { plain: () => 1, own: (_s, _m, view) => view.user, throws: (_s, _m, view) => view.user!.subject },
  });
  const node = new ScriptedWorker(kind);
  const outcomes = [];
  for (const type of ['plain', 'own', 'throws']) {
    const [result] = await node.task({ do: 'query', messages: [{ type }] });
    outcomes.push([result!.verdict, result!.readsUser]);
  }
  assert.deepEqual(outcomes, [
    ['done', undefined],
    ['done', true],
    ['failed', true],
  ]);
});

test('a run knows its starter, and the user of each signal and update, also in a replay', async t => {
  const vote = workflow('vote', { signals: [approve], updates: [rename] }, async (w, round: number) => {
    if (round === 0) return w.continueAsNew(1);
    const steps = [w.signal(approve), w.signal(approve)];
    const users = [w.user, steps[0]!.user];
    await w.any(steps.slice(0, 1));
    await steps[1];
    const request = await w.update(rename);
    request.reply('');
    users.push(steps[0]!.user, steps[1]!.user, request.user);
    w.onSignal(approve, (_, user) => users.push(user));
    await w.condition(() => users.length === 6);
    return users.map(user => user?.subject ?? null);
  });
  const node = await virtualNode(t, [vote]);
  const runOf = (subject: string) => node.as({ subject }).run(vote, '1');
  const run = await node.as({ subject: 'anna' }).start(vote, '1', 0);
  await runOf('ben').signal(approve, { ok: true });
  await runOf('cleo').signal(approve, { ok: true });
  await runOf('dan').update(rename, '');
  await node.killWorker();
  await node.crash();
  await runOf('eve').signal(approve, { ok: true });
  assert.deepEqual(await run.result(), ['anna', null, 'ben', 'cleo', 'dan', 'eve']);
});

test('`allow` makes the rules of the protocol, and a missing part does not widen one', () => {
  assert.deepEqual(
    [
      allow(chat, 'a', ['say', 'lines', said]),
      allow(answer, { prefix: '' }, ['start', approve, rename, text], { result: true }),
      allow(chat, { list: 'inRoom', value: '' }),
    ],
    [
      { kind: 'chat', id: 'a', handlers: ['say', 'lines'], outputs: ['said'] },
      { kind: 'answer', prefix: '', handlers: ['start', 'approve', 'rename'], outputs: ['text'], result: true },
      { kind: 'chat', list: 'inRoom', value: '' },
    ],
  );
  const missing = undefined as never;
  assert.throws(() => allow(chat, missing, ['say']), /the id must be a string/);
  assert.throws(() => allow(chat, { prefix: missing }, ['say']), /'prefix' must be a string/);
  assert.throws(() => allow(chat, { list: 'inRoom', value: missing }), /'value' must be a string/);
  assert.throws(() => allow(chat, 'a', missing), /needs an array/);
  assert.throws(() => allow(chat, 'a', [missing]), /must be a string/);
  assert.throws(() => allow(answer, 'a', [remote<Signal>('text')]), /'text' is not from signal\(\)/);
});

test('a token allows only what it names, until it expires', async t => {
  const node = await virtualNode(t, [chat, answer]);
  const { token, expiresAt } = await node.tokens.create({
    subject: 'anna',
    claims: { role: 'member' },
    expiresAfter: '1m',
    allow: [
      allow(chat, 'a', ['say', 'who', 'lines']),
      allow(answer, { prefix: 'a.' }, ['start', approve, text], { result: true }),
    ],
  });
  assert.ok(Math.abs(expiresAt - node.now - 60_000) <= 1000);
  const anna = await node.connect({ token });
  assert.deepEqual((await anna.call(chat, 'a').who())?.claims, { role: 'member' });
  await anna.send(chat, 'a').say('hi');
  assert.deepEqual(await next(anna.watch(chat, 'a').lines()), ['hi']);
  const run = await anna.start(answer, 'a.1', ['yes']);
  await run.signal(approve, { ok: true });
  assert.deepEqual(await run.result(), { starter: 'anna', approver: 'anna' });
  assert.deepEqual(shown(await all(anna.read(answer, 'a.1', text))), ['yes', '.']);
  for (const forbidden of [
    () => anna.call(chat, 'a').erase(),
    () => anna.call(chat, 'b').say('hi'),
    () => anna.watch(chat, 'a').me().next(),
    () => anna.read(chat, 'a', said).next(),
    () => anna.start(answer, 'b.1', []),
    () => run.cancel(),
    () => anna.tokens.create({ subject: 'ben', allow: [allow(chat, 'a', ['say'])] }),
  ]) {
    await assert.rejects(forbidden, { code: 'forbidden' }, String(forbidden));
  }
  await node.advance('2m');
  await assert.rejects(anna.call(chat, 'a').who(), { code: 'refused' });
  await assert.rejects(node.connect({ token }), { code: 'refused' });
});
