import assert from 'node:assert/strict';
import { copyFileSync, mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { type TestContext, test } from 'node:test';

/** Loads a copy of the module beside a platform package whose posthornd is the given script. */
async function installed(t: TestContext, script: string) {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'posthorn-binaries-')));
  t.after(() => rmSync(folder, { recursive: true }));
  const write = (name: string, text: string) => {
    const path = join(folder, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text, { mode: 0o755 });
    return path;
  };
  const platform = `node_modules/@posthorn/${process.platform}-${process.arch}`;
  write(`${platform}/package.json`, '{}');
  write('package.json', '{"type": "module"}');
  for (const name of ['binaries.js', 'own-file.js'])
    copyFileSync(new URL(import.meta.resolve(`#internal/${name}`)), join(folder, name));
  const { findBinary }: typeof import('#internal/binaries.js') = await import(join(folder, 'binaries.js'));
  return { findBinary, packaged: write(`${platform}/bin/posthornd`, script), other: write('bin/posthornd', '') };
}

test('POSTHORND precedes the platform package, and that the PATH', async t => {
  const { findBinary, packaged, other } = await installed(t, '#!/bin/sh\n');
  assert.equal(findBinary('posthornd', { PATH: dirname(other) }), packaged);
  assert.equal(findBinary('posthornd', { POSTHORND: other }), other);
});

for (const [system, script, reason] of [
  ['an older glibc', '#!/bin/sh\necho GLIBC_2.36 not found >&2; exit 1', 'GLIBC_2.36 not found'],
  ['musl', '#!/missing/loader\n', 'ENOENT'],
] as const) {
  test(`with ${system}, the platform package is skipped, and the error says what to do`, async t => {
    const { findBinary, other } = await installed(t, script);
    assert.equal(findBinary('posthornd', { PATH: dirname(other) }), other);
    assert.throws(() => findBinary('posthornd', {}), new RegExp(`${reason}.*container.*POSTHORN_URL`));
  });
}

test('on macOS, the error says how to use another node', async t => {
  const { findBinary } = await installed(t, '#!/missing/loader\n');
  const value = process.platform;
  t.after(() => Object.defineProperty(process, 'platform', { value }));
  Object.defineProperty(process, 'platform', { value: 'darwin' });
  assert.throws(() => findBinary('posthornd', {}), /only on Linux.*container.*POSTHORN_URL/);
});
