import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { RealNode } from './real-node.js';

const folder = new URL('./manual/', import.meta.url);

function examplesOf(page: string): string[] {
  const text = readFileSync(new URL(page, import.meta.url), 'utf8');
  return [...text.matchAll(/^```ts\n(.*?)^```/gms)].map(match => match[1]!).filter(code => !code.includes('testNode'));
}

function run(args: string[], env = {}): string {
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: folder,
    env,
    encoding: 'utf8',
    timeout: 60_000,
  });
  assert.equal(status, 0, stdout + stderr);
  return stdout;
}

test('the examples of the README and the manual compile and run', async t => {
  const setup = `
    import { serve } from 'posthorn';
    const cards = { charge: async (cents: number, _: string) => ({ id: cents }), refundIfCharged(..._: string[]) {} };
    const app = await serve('shop', [stock, cart, order, auction]);
    await app.call(cart, 'anna').put({ sku: 'lamp', count: 2 });
    console.log(await app.query(cart, 'anna').lines());`;
  const workflows = examplesOf('../../../docs/typescript-workflows.md').toSpliced(-1, 0, setup);
  const pages = {
    readme: examplesOf('../README.md'),
    manual: examplesOf('../../../docs/typescript.md').toSpliced(-1, 0, ...workflows),
  };
  mkdirSync(folder, { recursive: true });
  for (const [name, parts] of Object.entries(pages))
    writeFileSync(new URL(`${name}.ts`, folder), [...parts, 'await app.close();'].join('\n'));
  const options = '--ignoreConfig --strict --skipLibCheck --module nodenext --lib es2022 --types node';
  run(['../../node_modules/typescript/bin/tsc', ...options.split(' '), 'readme.ts', 'manual.ts']);

  const node = new RealNode();
  t.after(() => node.remove());
  await node.start();
  const env = { POSTHORN_URL: node.url, POSTHORN_DEV: '1' };
  assert.equal(run(['readme.js'], env), 'approved by ben\n');
  assert.equal(run(['manual.js'], env), "[ [ 'lamp', 2 ] ]\n{ best: 600 }\n{ receipt: 995, by: 'anna' } 4\n");
});
