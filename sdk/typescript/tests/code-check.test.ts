import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { fileURLToPath, pathToFileURL } from 'node:url';
import fc from 'fast-check';
import { actor, checkRuns, type Kind, serve, workflow } from 'posthorn';
import { checkCode } from '#internal/code-check/check-code.js';
import * as cases from './code-check-cases.js';
import { lineOf } from './scripted-node.js';
import { problemsOf, virtualNode } from './virtual-node.js';

const folder = mkdtempSync(join(tmpdir(), 'posthorn-code-check-'));
after(() => rmSync(folder, { recursive: true }));
const skip = spawnSync('esbuild', ['--version']).status !== 0 && 'esbuild is not installed';
const sdk = fileURLToPath(import.meta.resolve('posthorn'));

const flow = (code: cases.Code) => workflow('flow', code);
const box = (go: cases.Handler) => actor('box', { on: { go } });
const compile = (text: string): cases.Code => new Function(`return ${text}`)();

function verdictOf(kind: Kind): { refusal: string; log: string } {
  const log: string[] = [];
  const refusal = checkCode([kind], line => log.push(line)).get(kind.name) ?? '';
  return { refusal, log: log.join('\n') };
}

function bundle(source: string, name: string, options: string[]): string {
  const file = join(folder, name);
  const all = [source, '--bundle', '--platform=node', '--minify', '--sourcemap', `--outfile=${file}`, ...options];
  const { status, stderr } = spawnSync('esbuild', all);
  assert.equal(status, 0, String(stderr));
  return file;
}

function checkCases({ wrongWorkflows, wrongHandlers, rightWorkflows, rightHandlers }: typeof cases): void {
  const wrong = [
    ...Object.entries(wrongWorkflows).map(([name, [reason, code]]) => [name, reason, flow(code)] as const),
    ...Object.entries(wrongHandlers).map(([name, code]) => [name, /`forEach` does not wait/, box(code)] as const),
  ];
  const failures: unknown[] = [];
  for (const [name, reason, kind] of wrong) {
    const { refusal, log } = verdictOf(kind);
    const [text = '', line = '', more] = refusal.split('\n');
    if (!reason.test(text) || !lineOf('code-check-cases.ts', name).test(line) || more || log)
      failures.push({ name, refusal, log });
  }
  const right = [
    ...Object.entries(rightWorkflows).map(([name, code]) => [name, flow(code)] as const),
    ...Object.entries(rightHandlers).map(([name, code]) => [name, box(code)] as const),
  ];
  for (const [name, kind] of right) {
    const { refusal, log } = verdictOf(kind);
    if (refusal || log) failures.push({ name, refusal, log });
  }
  assert.deepEqual(failures, []);
}

test('each mistake is refused with its line, and each near miss is accepted', () => checkCases(cases));

for (const [name, ...options] of [
  ['module.mjs', '--format=esm'],
  ['common.cjs'],
  ['named.mjs', '--format=esm', '--keep-names'],
  ['generators.cjs', '--target=es2016', '--keep-names'],
]) {
  test(`a minified bundle gets the same verdicts: ${name}`, { skip }, async () => {
    const source = fileURLToPath(new URL('../tests/code-check-cases.ts', import.meta.url));
    const module = await import(pathToFileURL(bundle(source, name!, options)).href);
    checkCases(module.default ?? module);
  });
}

test('a worker that is bundled with the SDK refuses a mistake', { skip }, () => {
  const source = join(folder, 'app.mjs');
  const program = `import { serve, workflow } from ${JSON.stringify(sdk)};
    serve('shop', [workflow('order', async () => crypto.randomUUID())], { url: 'ws://127.0.0.1:1' });`;
  writeFileSync(source, program);
  const { status, stderr } = spawnSync(process.execPath, ['--enable-source-maps', bundle(source, 'app.cjs', [])]);
  assert.equal(status, 1);
  assert.match(String(stderr), /the workflow 'order' is refused: its own code makes a random.*\n.*app\.mjs:2:/);
});

const [, wrongCode] = cases.wrongWorkflows.assignment!;

test('`serve` lists all mistakes before it connects', async () => {
  const served = serve('shop', [flow(wrongCode), box(cases.wrongHandlers.state!)], { url: 'ws://127.0.0.1:1' });
  await assert.rejects(served, /the workflow 'flow' is refused: a step changes 'cents'.*the kind 'box' is refused/s);
});

test('a test node stops the runs of a refused workflow until it is corrected, and runs the others', async t => {
  const other = workflow('other', async () => 'done');
  const node = await virtualNode(t, [flow(wrongCode), other]);
  assert.match(node.lines.join('\n'), /'flow' is refused/);
  const run = await node.start(flow(wrongCode), '1', {});
  assert.match(await problemsOf(node), lineOf('code-check-cases.ts', 'assignment'));
  assert.equal(await (await node.start(other, '1')).result(), 'done');
  await node.deploy([flow(async () => 'corrected')]);
  assert.equal(await run.result(), 'corrected');
});

test('a test node fails the turns of a refused actor', async t => {
  const kind = actor('box', { attempts: 1, on: { go: cases.wrongHandlers.state! } });
  const node = await virtualNode(t, [kind]);
  await assert.rejects(node.call(kind, '1').go([]));
  assert.match(JSON.stringify(await node.deadLetters(kind)), /the kind 'box' is refused/);
});

test('the deploy check fails for refused code, even without a run', async () => {
  const report = await checkRuns([flow(wrongCode)], { text: '' });
  assert.deepEqual([report.passed, report.refused.length], [false, 1]);
  assert.match(report.text, /^the workflow 'flow' is refused: .* \| at .*code-check-cases\.ts:\d+/);
});

test('code that cannot be read is logged and accepted', () => {
  const large = compile(`async w => { ${`const f = () => [${'1,'.repeat(1000)}]; ${'f();'.repeat(300)}`} }`);
  for (const [code, reason] of [
    [new Proxy(wrongCode, {}), /'flow' was not fully checked: a function could not be parsed/],
    [
      compile('function (w) { return inner.apply(this, arguments); }'),
      /not fully checked: its function uses `arguments`/,
    ],
    [large, /'flow' was not fully checked: it is too large/],
  ] as const) {
    const { refusal, log } = verdictOf(flow(code));
    assert.equal(refusal, '');
    assert.match(log, reason);
  }
});

test('without the inspector, the other rules apply, and the log says what is missing', () => {
  const source = join(folder, 'restricted.mjs');
  const program = `import { serve, workflow } from ${JSON.stringify(sdk)};
    await serve('shop', [workflow('order', async w => { w.sleep(Math.random()); })], { url: 'ws://127.0.0.1:1' });`;
  writeFileSync(source, program);
  const permission = process.allowedNodeEnvironmentFlags.has('--permission')
    ? '--permission'
    : '--experimental-permission';
  const stderr = String(spawnSync(process.execPath, [permission, '--allow-fs-read=*', source]).stderr);
  assert.match(stderr, /'order' was not fully checked: .* need the inspector/);
  assert.match(stderr, /'order' is refused: nothing awaits `w.sleep`.*\n.*restricted\.mjs:2:/);
});

test('the check calls no getter of an object that does not get the context', () => {
  const lazy = Object.defineProperty({}, 'client', { get: () => assert.fail('it was read') }) as { client(): void };
  assert.deepEqual(verdictOf(flow(async () => lazy.client())), { refusal: '', log: '' });
});

/** Generates code from templates, in which `E` stands for an expression and `S` for a statement. */
function programs(expressions: string[]): fc.Arbitrary<string> {
  const statements = ['E;', '{ S S }', 'if (E) S else S', 'while (E) { S break; }', 'for (const a of E) S', 'return E;']
    .concat('for (let b = E; E; E) { S continue; }', 'try { S } catch (a) { S } finally { S }', 'throw E;')
    .concat(
      'switch (E) { case E: S default: S }',
      '{ let { a = E, [E]: [b], ...c } = E; S }',
      '{ async function f(a) { S } S }',
    );
  const common = ['a', 'b', 'f', '[E, , ...E]', '({ a: E, ...E, [E]: E })', '(E, E)', '(E && E)', '(E ? E : E)', 'f(E)']
    .concat('(E).a', '(E)?.[E]', '(await E)', '(async (...a) => { S })', '(E).forEach(async a => { S })', 'new Map(E)')
    .concat(
      '(await w.sleep(E))',
      '(await w.step("s", async () => { S }, { undo: async () => E }))',
      'w.onCancel(async () => E)',
    );
  return fc.infiniteStream(fc.noBias(fc.nat())).map(choices => {
    const expand = (text: string, depth: number): string =>
      text.replace(/\b[ES]\b/g, mark => {
        const all = mark === 'S' ? statements : [...common, ...expressions];
        return expand(all[depth > 2 ? 0 : choices.next().value % all.length]!, depth + 1);
      });
    return expand('async w => { let a, b = [], f = E; S S }', 0);
  });
}

test('generated code without a mistake is accepted, and any other is checked to its end', () => {
  const mistakes = [
    '(a = E)',
    'b.push(E)',
    '(a.b ??= E)',
    'delete a[E]',
    'w.signal(E)',
    'Math.random()',
    'w',
    'w.continueAsNew()',
  ];
  const property = fc.property(programs([]), programs(mistakes), (right, any) => {
    // A compensation may read a variable that the generator declares later.
    assert.doesNotMatch(verdictOf(flow(compile(right))).refusal, /is refused: (?!a compensation reads)/, right);
    for (const kind of [flow(compile(any)), box(compile(any) as never)]) assert.equal(verdictOf(kind).log, '', any);
  });
  fc.assert(property, { seed: 1, numRuns: 100 });
});
