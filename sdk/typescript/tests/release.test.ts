import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { releaseOf } from '#internal/worker/release.js';

test('a release changes with the manifest, imported files and the lock file, and with nothing else', t => {
  const program = {
    'app.ts': "import { a } from './a.js';",
    'a.ts': "import './app.ts'; await import('./b');",
    'b.ts': '',
    'package-lock.json': '',
  };
  const release = (changes: Record<string, string>, manifest = {}) => {
    const folder = mkdtempSync(join(tmpdir(), 'posthorn-release-'));
    t.after(() => rmSync(folder, { recursive: true }));
    for (const [name, text] of Object.entries({ ...program, ...changes })) writeFileSync(join(folder, name), text);
    return releaseOf(manifest, [join(folder, 'app.ts')]);
  };
  assert.equal(release({ 'data.json': '1' }), release({}));
  assert.equal(
    new Set([release({}), release({}, { shards: 1 }), release({ 'b.ts': '1' }), release({ 'package-lock.json': '1' })])
      .size,
    4,
  );
});
