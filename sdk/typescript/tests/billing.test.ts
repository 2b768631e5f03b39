// Compiles examples/billing against this package, and runs its tests.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';

const root = new URL('..', import.meta.url);
const example = new URL('../../examples/billing/', root);
const copy = new URL('build/billing/', root);
const files = readdirSync(example).filter(name => name.endsWith('.ts'));

mkdirSync(copy, { recursive: true });
for (const name of files) copyFileSync(new URL(name, example), new URL(name, copy));
const options = '--ignoreConfig --strict --skipLibCheck --sourceMap --module nodenext --lib es2022 --types node';
execFileSync('../../node_modules/.bin/tsc', [...options.split(' '), ...files], { cwd: copy, stdio: ['ignore', 2, 2] });
await import(new URL('billing.test.js', copy).href);

test('the billing example has at most 80 lines, in the format of this package', () => {
  let lineCount = 0;
  for (const name of files) {
    const input = readFileSync(new URL(name, example), 'utf8');
    const format = ['format', `--stdin-file-path=${name}`];
    assert.equal(input, execFileSync('node_modules/.bin/biome', format, { cwd: root, input, encoding: 'utf8' }));
    if (!name.endsWith('.test.ts')) lineCount += input.split('\n').length - 1;
  }
  assert.ok(lineCount <= 80, `it has ${lineCount} lines`);
});
