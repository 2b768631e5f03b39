import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import fc from 'fast-check';
import { findDroppedCode } from '#internal/cli/dropped-code.js';

const folder = mkdtempSync(join(tmpdir(), 'posthorn-loader-'));
after(() => rmSync(folder, { recursive: true }));

/** Runs the first of the files. */
function run(files: Record<string, string>): { status: number | null; stdout: string; stderr: string } {
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  const args = ['--import', import.meta.resolve('posthorn/register'), Object.keys(files)[0]!];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd: folder, encoding: 'utf8' });
  return { status, stdout, stderr };
}

const withValues = [
  'namespace Tier { export const discount: number = 0.25; }',
  'export namespace A.B { export function f() {} }',
  'module A { console.log(1) }',
  'interface I { a: {} } namespace A { export type T = {}; export namespace B { export enum E { x } } }',
  'export import price = Prices.gold;',
];
const withoutValues = [
  'export namespace A { export type T = { a: `{$' + '{string}` }; export interface I { f(): void }; namespace B {} }',
  'declare namespace A { const x: number; }',
  'export declare namespace A.B { function f(): void; }',
  'declare global { namespace NodeJS { var x: number; } }',
  "declare module 'other' { namespace A { const x: 1; } export import b = A.x; }",
  "import type module from 'node:module'; const namespace = 'namespace A { f() }'; // namespace B { g() }",
];

test('a namespace is refused exactly if it has values', () => {
  for (const source of withValues) assert.ok(findDroppedCode(source), source);
  for (const source of withoutValues) assert.equal(findDroppedCode(source), undefined, source);
  const statements = fc.array(fc.constantFrom(...withValues, ...withoutValues, ...withoutValues), { maxLength: 4 });
  const property = fc.property(statements, fc.nat(), (chosen, cut) => {
    const source = chosen.join('\n');
    assert.equal(
      findDroppedCode(source) !== undefined,
      withValues.some(one => chosen.includes(one)),
    );
    try {
      findDroppedCode(source.slice(0, cut % (source.length + 1)));
    } catch (error) {
      assert.ok(error instanceof SyntaxError, String(error));
    }
  });
  fc.assert(property, { seed: 1, numRuns: 200 });
});

test('code that would lose its values is an error with its line', () => {
  const cases = [
    [withValues[0]!, /SyntaxError.*: a namespace with values is not supported.*\n.*wrong\.ts:2:1/],
    ['const a: = 1;', /SyntaxError.*\n.*wrong\.ts:2:10/],
    ['class A { @console.log declare x: number; y = 1 }', /wrong\.ts:2.*SyntaxError/s],
    ["import fs = require('node:fs'); fs.statSync('.');", /require is not defined.*wrong\.ts:2:/s],
    ['export = 1;', /module is not defined.*wrong\.ts:2:/s],
  ] as const;
  for (const [source, error] of cases) {
    const { status, stderr } = run({ 'wrong.ts': `\n${source}` });
    assert.equal(status, 1, source);
    assert.match(stderr, error);
  }
});

test('enums, parameter properties and aliases run as after tsc, without a warning', () => {
  const ended = run({
    'right.ts': `import { Tier } from './tier.js';
      import old from './old.cjs';
      import max = Math.max;
      class Price { constructor(readonly cents: number, private tier = Tier.gold) {} }
      console.log(JSON.stringify([new Price(max(1, 2)), old]));`,
    'tier.ts': 'export const enum Tier { basic = 1, gold = basic * 4 }',
    'old.cjs': "module.exports = require('./older');",
    'older.js': 'module.exports = 3;',
  });
  assert.deepEqual(ended, { status: 0, stdout: '[{"cents":2,"tier":4},3]\n', stderr: '' });
});
