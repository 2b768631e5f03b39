// What a page loads of `posthorn/browser`, and what its compiler reads.

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';

const entry = new URL('../dist/browser/index.js', import.meta.url);

/** Returns the imports that a page without a bundler could not load. */
function foreignImports(file: URL, seen = new Set<string>()): string[] {
  if (seen.has(file.href)) return [];
  seen.add(file.href);
  const imports = readFileSync(file, 'utf8').matchAll(/^(?:import|export) (?:[^;]* from )?'(.*)';$/gm);
  return [...imports].flatMap(([, name]) => (name![0] === '.' ? foreignImports(new URL(name!, file), seen) : name!));
}

test('its modules import only each other', () => {
  assert.deepEqual(foreignImports(entry), []);
  assert.ok(foreignImports(new URL('../index.js', entry)).includes('node:util'));
});

test('its bundle has at most 15 kB compressed, and uses no global of Node.js', t => {
  const options = ['--bundle', '--minify', '--format=esm'];
  const { error, status, stdout, stderr } = spawnSync('esbuild', [fileURLToPath(entry), ...options]);
  if ((error as NodeJS.ErrnoException | undefined)?.code === 'ENOENT') return t.skip('esbuild is not installed');
  assert.equal(status, 0, String(stderr));
  const size = gzipSync(stdout).length;
  t.diagnostic(`${size} bytes`);
  assert.ok(size > 1000 && size <= 15_000, `the bundle has ${size} bytes`);
  assert.doesNotMatch(String(stdout), /(?<![."])\b(Buffer|process|setImmediate|require)\b/);
});

test('a page compiles without the types of Node.js', () => {
  const folder = new URL('./page/', import.meta.url);
  mkdirSync(folder, { recursive: true });
  const page = `
    import type * as posthorn from 'posthorn';
    import { connect } from 'posthorn/browser';
    const stock = { name: 'stock' } as posthorn.Actor<unknown, { left(): number }>;
    const client = await connect({ url: '/ws', token: '', WebSocket });
    for await (const left of client.watch(stock, 'lamp').left()) document.title = left.toFixed();`;
  writeFileSync(new URL('page.ts', folder), page);
  const options = { strict: true, noEmit: true, module: 'nodenext', lib: ['es2022', 'dom'], types: [] };
  writeFileSync(new URL('tsconfig.json', folder), JSON.stringify({ compilerOptions: options }));
  const tsc = '../../node_modules/typescript/bin/tsc';
  const { status, stdout } = spawnSync(process.execPath, [tsc], { cwd: folder, encoding: 'utf8' });
  assert.equal(status, 0, stdout);
});
