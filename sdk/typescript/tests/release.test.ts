import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { actor } from 'posthorn';
import { z } from 'zod';
import { releaseOf } from '#internal/worker/release.js';
import { Service } from '#internal/worker/service.js';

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

test('a computed default does not change the release, and stays in the manifest', () => {
  let count = 0;
  const computed = z.number().default(() => ++count);
  const say = z.object({ at: computed, list: z.array(z.union([z.string(), z.object({ at: computed })])) });
  const service = () => new Service('chat', [actor('room', { schemas: { say }, on: { say() {} } })], {});
  assert.equal(service().release, service().release);
  assert.match(JSON.stringify(service().manifest), /"default":\d/);
});

test('each kind of a manifest has the token issuers of its service', () => {
  const kinds = [actor('room', { on: { say() {} } })];
  const optionsOf = (options: object) =>
    JSON.parse(JSON.stringify(new Service('chat', kinds, options).manifest)).kinds[0].options;
  assert.equal(optionsOf({}).tokenIssuers, undefined);
  assert.deepEqual(optionsOf({ tokenIssuers: ['web'] }), { ...optionsOf({}), tokenIssuers: ['web'] });
  assert.throws(() => optionsOf({ tokenIssuers: 'web' }), /must be an array/);
});
