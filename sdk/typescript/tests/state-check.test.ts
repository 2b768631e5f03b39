import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { text as textOf } from 'node:stream/consumers';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { actor, checkActors, type Kind, map, workflow } from 'posthorn';
import { RealNode } from './real-node.js';
import { ScriptedWorker } from './scripted-node.js';
import { listen, push } from './scripted-server.js';
import { virtualNode } from './virtual-node.js';

type Migration = (old: Record<string, unknown>) => object;

const on = { touch() {} };
const account = actor('account', {
  state: { balance: 0 },
  on: { add: (turn, cents: number) => (turn.state.balance += cents) },
});
const renamed = actor('account', { state: { cents: 0 }, on });
const migrated = actor('account', {
  state: { cents: 0 },
  version: 1,
  migrations: { 1: old => (old.balance < 0 ? assert.fail('in debt') : { cents: old.balance }) },
  on,
  lists: { all: s => (s.cents === 13 ? assert.fail('no row') : { sort: s.cents }) },
});

test('a check reports a renamed field, a migration that throws and a list that throws', async t => {
  const node = await virtualNode(t, [account]);
  for (const [id, cents] of Object.entries({ anna: 5, ben: -1, cleo: 13 })) await node.call(account, id).add(cents);
  await node.stopWorker();
  const same = await checkActors([account, actor('added', { on }), workflow('order', async () => {})], node);
  assert.equal(same.text, 'account: 3 states checked, 0 would fail\nadded: 0 states checked, 0 would fail\n');
  assert.ok(same.passed);
  const silent = await checkActors([renamed], node);
  assert.deepEqual(silent.kinds[0]?.ignored, [{ field: 'balance', count: 3, example: 'account/anna' }]);
  const failing = await checkActors([migrated], node);
  assert.match(failing.text, /^account\/ben would fail: .*in debt \| at .*\naccount\/cleo would fail: .*no row/);
  assert.deepEqual([silent.passed, failing.passed, failing.kinds[0]?.ignored], [false, false, []]);
});

test('a check reports a renamed map, and counts the actors whose maps are too large', async t => {
  const cart = actor('cart', {
    maps: { lines: map<string>() },
    on: { put: (turn, m: { key: string; size: number }) => turn.maps.lines.set(m.key, 'x'.repeat(m.size)) },
  });
  const node = await virtualNode(t, [cart]);
  await node.call(cart, 'small').put({ key: 'a', size: 1 });
  for (const key of 'abcdefgh') await node.call(cart, 'large').put({ key, size: 400_000 });
  const same = await checkActors([cart], node);
  assert.deepEqual(
    [same.passed, same.text],
    [true, 'cart: 2 states checked, 0 would fail, the maps of 1 not checked\n'],
  );
  const other = await checkActors([actor('cart', { maps: { ledger: map<string>() }, on })], node);
  assert.equal(other.passed, false);
  assert.match(other.text, /ignores the map 'lines' of 1 state, such as cart\/small/);
});

test('a check reports the fields that migrations lose', async () => {
  const kindOf = (migrate: Migration) =>
    actor('account', {
      state: { cents: 0, tags: ['new'], note: undefined },
      version: 2,
      migrations: { 1: migrate as never, 2: old => old },
      on,
    });
  const check = (state: object, migrate: Migration) =>
    checkActors([kindOf(migrate)], [{ actor: 'account/1', state, version: 0 }]);
  const typo = await check({ amount: 5, tags: [] }, old => ({ cents: old.amout }));
  assert.equal(typo.passed, false);
  assert.match(typo.text, /gives undefined to the field 'cents' of 1 state.*\n.*drops the field 'tags' of 1 state/);
  const lostOf = async (state: object, migrate: Migration) =>
    (await check(state, migrate)).kinds[0]!.lost.map(({ field }) => field).join();
  assert.equal(
    await lostOf({ cents: 1, note: 'a' }, old => (delete old.cents && delete old.note ? old : {})),
    'cents,note',
  );
  assert.equal(await lostOf({ cents: 1 }, () => ({ cents: undefined })), 'cents');
  assert.equal(await lostOf({ cents: 1, tags: ['new'], note: 'a' }, () => ({ cents: 0, note: undefined })), '');
  assert.equal(await lostOf({}, old => ({ note: old.note })), '');
  assert.equal(await lostOf({ 'posthorn.cleared': ['labels'] }, old => ({ tags: old.labels })), '');
  const worker = new ScriptedWorker(kindOf(old => ({ cents: old.amout })));
  const [result] = await worker.task({ do: 'index', check: true, state: { tags: [] }, version: 0 });
  assert.deepEqual(result!.ignored, ['cents (a migration makes it undefined)', 'tags (a migration drops it)']);
});

test('optional fields, dictionaries and unions are not ignored fields', async () => {
  type State = { named?: string; unset?: string; counts: object; phase: object; address: object; last: unknown };
  const state: State = { unset: undefined, counts: {}, phase: { is: 'new' }, address: { zip: '' }, last: null };
  const kind = actor('kind', { state, on: { name: turn => (turn.state.named = 'x') } });
  const findingsOf = async (state: unknown, checked: Kind = kind) => {
    const { ignored, failures } = (await checkActors([checked], [{ actor: 'kind/1', state }])).kinds[0]!;
    return failures[0]?.reason ?? ignored.map(({ field }) => field).join();
  };
  const fitting = { named: 'a', unset: 'b', counts: { a: 1 }, phase: { is: 'paid', at: 1 }, address: null, last: 1 };
  assert.equal(await findingsOf(fitting), '');
  assert.equal(await findingsOf({ 'posthorn.cleared': ['counts'] }), '');
  assert.equal(await findingsOf({ anything: 1 }, actor('kind', { on })), '');
  assert.equal(await findingsOf({ address: { postcode: '1' }, toString: 1 }), 'address.postcode,toString');
  assert.match(await findingsOf({ address: { zip: 1 } }), /'address.zip' is a number, but the kind declares a string/);
  assert.match(await findingsOf({ counts: [] }), /'counts' is an array, but the kind declares an object/);
  for (const wrong of [null, [], 'text']) assert.match(await findingsOf(wrong), /the state must be an object/);
  assert.match(await findingsOf({}, actor('kind', { on, indexes: { long: () => 'x'.repeat(201) } })), /at most 200/);
});

test('the task `check` returns the state as a turn would store it, and runs no hook', async () => {
  const worker = new ScriptedWorker(migrated, { hooks: [() => assert.fail()] });
  const check = async (state: object, version: number) =>
    (await worker.task({ do: 'index', check: true, state, version }))[0]!;
  const { verdict, checked, state, version, indexes, ignored } = await check({ old: 1 }, 1);
  assert.deepEqual([verdict, checked, state, version, ignored], ['done', true, { old: 1, cents: 0 }, 1, ['old']]);
  assert.deepEqual(indexes, { '%all': '{"value":"","sort":0,"row":null}' });
  assert.deepEqual((await check({ cents: 2 }, 1)).state, { cents: 2 });
  assert.deepEqual((await check({ balance: 2 }, 0)).state, { cents: 2 });
  assert.equal((await check(Object.fromEntries(Array(30).fill(1).entries()), 1)).ignored.length, 20);
  const failed = await check({ balance: -1 }, 0);
  assert.deepEqual([failed.verdict, failed.checked, worker.log], ['failed', undefined, []]);
});

test('a file is read as people save it, or refused with the cause', async () => {
  const file = new URL('./saved.jsonl', import.meta.url);
  const check = (bytes: string | Buffer) => {
    writeFileSync(file, bytes);
    return checkActors([renamed], { file });
  };
  const line = { actor: 'account/jörg😀', state: { balance: 1 } };
  const json = JSON.stringify(line);
  // It spans several reads of the file.
  const text = `\ufeff${`${json}\r\n\r\n`.repeat(2999)}${json}`;
  for (const bytes of [text, Buffer.from(text, 'utf16le'), Buffer.from(text, 'utf16le').swap16()]) {
    const { kinds, unchecked } = await check(bytes);
    assert.deepEqual([kinds[0]?.ignored, unchecked], [[{ field: 'balance', count: 3000, example: line.actor }], []]);
  }
  assert.match((await check(JSON.stringify([line]))).failure!, /a JSON array/);
  assert.match((await check(JSON.stringify(Array(200_000).fill(line)))).failure!, /a JSON array/);
  assert.match((await check(JSON.stringify(line, null, 2))).failure!, /pretty-printed/);
  assert.match((await check(Buffer.from(json, 'utf16le'))).failure!, /UTF-16 without a byte order mark/);
  const bad = ['', '{"actor":"account/jörg"}', '{"actor"', 'null', `"${'x'.repeat(7 << 20)}"`, '{"actor":"other/1"}'];
  const report = await check(Buffer.from(bad.join('\n'), 'latin1'));
  assert.match(
    report.text,
    /line 2 .* UTF-8\nline 3 .* not JSON\nline 4 .* 'actor'.*\nline 5 .* 3 MiB\nskipped 1 state /,
  );
  assert.equal(report.passed, false);
  assert.equal((await check('')).text, 'account: 0 states checked, 0 would fail\n');
  assert.match((await checkActors([renamed], { file: 'no such file' })).failure!, /ENOENT/);
  assert.match((await checkActors([renamed], 'states.jsonl')).failure!, /\{ file \}/);
});

/** Runs `posthorn check` for a program whose accounts have this field, and returns its exit code and output. */
async function command(field: string, hasWorkflow: boolean, args: string[], input = ''): Promise<string> {
  const file = fileURLToPath(new URL('./checked-states.mjs', import.meta.url));
  writeFileSync(
    file,
    `import { actor, serve, workflow } from 'posthorn';
    const account = actor('account', { state: { ${field}: 0 }, on: { touch() {} } });
    await serve('account', [account, ${hasWorkflow ? "workflow('order', async () => {})" : ''}]);`,
  );
  const main = fileURLToPath(new URL('../dist/cli/main.js', import.meta.url));
  const child = spawn(process.execPath, [main, 'check', ...args, file], { stdio: ['pipe', 'pipe', 'inherit'] });
  child.stdin.end(input);
  const [output, [code]] = await Promise.all([textOf(child.stdout), once(child, 'exit')]);
  return `${code} ${output.replace('service account\n', '')}`;
}

test('`posthorn check` reads the states of a node or a file, and fails for an ignored field', async t => {
  const node = new RealNode();
  t.after(() => node.remove());
  await node.start();
  await (await node.serve(t, [account])).call(account, 'anna').add(5);
  const summary = 'account: 1 state checked, 0 would fail\n';
  assert.equal(await command('balance', false, ['--url', node.url]), `0 ${summary}`);
  assert.match(
    await command('cents', true, ['--url', node.url]),
    /^1 0 passed.*\n.*'balance' of 1 state, such as account\/anna/,
  );
  assert.match(await command('cents', true, ['--url', node.url, '--no-states']), /^0 0 passed.*\n$/);
  const input = '{"actor":"account/anna","state":{"cents":1}}';
  assert.equal(
    await command('cents', true, ['--states', '-'], input),
    `0 runs were not checked: add --runs\n${summary}`,
  );
});

test('`posthorn check` keeps its exit code if the user may not export', async t => {
  const refusal = { error: 'forbidden', text: 'no tag' };
  const { url } = await listen(t, 0, ({ id, op }, socket) =>
    push(socket, { t: 'reply', id, ...(op ? refusal : { names: [] }) }),
  );
  assert.match(await command('cents', true, ['--url', url]), /^0 0 passed.*\nstates were not checked: .*no tag\n$/);
  assert.match(await command('cents', false, ['--url', url]), /^1 .*no workflow to check/s);
});
