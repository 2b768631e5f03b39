// The ordinary programs in one minified file, together with the SDK and Zod.

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { findBinary } from '#internal/binaries.js';

const skip = spawnSync('esbuild', ['--version']).status !== 0 && 'esbuild is not installed';
const source = fileURLToPath(new URL('../../tests/ordinary.test.ts', import.meta.url));
// The package `ws` requires modules of Node.js.
const banner = "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);";

test('forty ordinary programs raise no false alarm in a minified bundle', { skip }, t => {
  const folder = mkdtempSync(join(tmpdir(), 'posthorn-bundle-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const bundle = join(folder, 'app.mjs');
  const options = ['--bundle', '--minify', '--platform=node', '--format=esm', `--banner:js=${banner}`];
  const built = spawnSync('esbuild', [source, ...options, `--outfile=${bundle}`], { encoding: 'utf8' });
  assert.equal(built.status, 0, built.stderr);

  const env = { POSTHORND: findBinary('posthornd') };
  const ran = spawnSync(process.execPath, ['--test-reporter=tap', bundle], { env, encoding: 'utf8' });
  assert.equal(ran.status, 0, ran.stdout + ran.stderr);
  assert.match(ran.stdout, /^# pass 80$/m);
});
