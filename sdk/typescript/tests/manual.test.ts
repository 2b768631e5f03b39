import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { findBinary } from '#internal/binaries.js';
import { RealNode } from './real-node.js';

const folder = new URL('./manual/', import.meta.url);

function examplesOf(page: string): { file: string | undefined; code: string }[] {
  const text = readFileSync(new URL(page, import.meta.url), 'utf8');
  return [...text.matchAll(/^```ts(?: (\S+))?\n(.*?)^```/gms)].map(match => ({ file: match[1], code: match[2]! }));
}

/** Returns the code in a table's row for TypeScript that begins with `start`. */
function cellOf(page: string, start: string): string {
  const text = readFileSync(new URL(`../../../docs/services/${page}.md`, import.meta.url), 'utf8');
  const cells = [...text.matchAll(/^\| TypeScript \| `(.*)` \|$/gm)].map(match => match[1]!);
  return cells.find(code => code.startsWith(start)) ?? assert.fail(`${page}.md has no row with '${start}'`);
}

const changes = `
  import assert from 'node:assert/strict';
  import { actor, workflow } from 'posthorn';
  import { testNode } from 'posthorn/testing';
  import { stock } from './stock.ts';
  const oldSale = actor('sale', { state: { customer: '', euros: 0 }, on: { place(turn) { turn.state = { customer: 'anna', euros: 5 }; } } });
  const sale = actor('sale', { state: { customer: '', cents: 0 }, on: { show: turn => turn.state }, ${cellOf('actors', 'version:')} });
  let mails = 0;
  const mail = () => ++mails;
  const oldFlow = workflow('flow', async w => { await w.sleep('1m'); });
  const flow = workflow('flow', async w => { ${cellOf('workflow-changes', 'if (w.version')} await w.sleep('1m'); });
  const node = await testNode([stock, oldSale, oldFlow]);
  await assert.rejects(node.call(stock, 'lamp').add({ count: '5' as never }), /invalid count/);
  await node.call(oldSale, '1').place();
  const run = await node.start(oldFlow, 'old');
  await node.deploy([stock, sale, flow], { release: '2' });
  assert.deepEqual(await node.call(sale, '1').show(), { customer: 'anna', cents: 500 });
  await node.call(flow, 'new').start();
  await run.result();
  assert.equal(mails, 1);
  await node.close();`;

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
  const main = `
    import { serve } from 'posthorn';
    import { cart } from './cart.ts';
    import { order } from './order.ts';
    import { stock } from './stock.ts';
    const app = await serve('shop', [stock, cart, order]);
    await import('./client.ts');
    await import('./buy.ts');
    await app.call(cart, 'anna').put({ sku: 'lamp', count: 2 });
    console.log(await app.query(cart, 'anna').lines());
    await app.close();`;
  const readme = examplesOf('../README.md').flatMap(({ code }) => (code.includes('testNode') ? [] : code));
  const files: Record<string, string> = { 'manual.ts': main, 'readme.ts': `${readme.join('\n')}await app.close();` };
  files['changes.ts'] = changes;
  const guides = ['actors', 'workflows', 'testing', 'actor-features', 'activities', 'stored-state', 'typescript'];
  const references = ['typescript-workflows', 'sdk-testing'];
  for (const page of [...guides.map(name => `services/${name}`), ...references.map(name => `reference/${name}`)]) {
    for (const { file, code } of examplesOf(`../../../docs/${page}.md`)) {
      assert.ok(file && !files[file], `an example in ${page}.md needs a file name of its own`);
      files[file] = code;
    }
  }
  mkdirSync(folder, { recursive: true });
  for (const [file, code] of Object.entries(files)) writeFileSync(new URL(file, folder), code);
  const options =
    '--ignoreConfig --strict --skipLibCheck --module nodenext --lib es2022 --types node --rewriteRelativeImportExtensions';
  run(['../../node_modules/typescript/bin/tsc', ...options.split(' '), ...Object.keys(files)]);
  const binary = { POSTHORND: findBinary('posthornd') };
  assert.match(run(['--test-reporter=tap', 'shop.test.js'], binary), /^# pass 2$/m);
  assert.match(run(['--test-reporter=tap', 'checkout.test.js'], binary), /^# pass 1$/m);
  run(['changes.js'], binary);

  const node = new RealNode();
  t.after(() => node.remove());
  await node.start();
  const env = { POSTHORN_URL: node.url, POSTHORN_DEV: '1' };
  assert.equal(run(['readme.js'], env), 'approved by ben\n');
  assert.equal(run(['manual.js'], env), "3\npaid 995\n[ [ 'lamp', 2 ] ]\n");
});
