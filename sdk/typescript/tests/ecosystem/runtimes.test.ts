import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { actor, reject, signal, workflow } from 'posthorn';
import { realNode } from './loopback.js';
import { libraries, Project } from './project.js';

const project = new Project('module', []);
after(() => project.remove());
project.write(
  'client.js',
  `import { PosthornError, connect, remote, signal, workflow, serve } from 'posthorn';
  const types = [];
  const client = await connect({ hooks: [(info, next) => (types.push(info.name), next())] });
  const echoed = await client.call(remote('box'), 'a').echo('x'.repeat(100000));
  const error = await client.call(remote('box'), 'a').take().catch(caught => caught);
  const run = await client.start(remote('flow'), '1');
  await run.signal(signal('go'), 7);
  console.log(echoed.length, error instanceof PosthornError, error.detail.code, String(await run.result()), types.join());
  await client.close();
  await serve('other', [workflow('other', async () => {})]).catch(refusal => console.log(refusal.message));`,
);

const box = actor('box', {
  on: { echo: (_, text: string) => text, take: () => Promise.reject(reject('empty', { code: 'none' })) },
});
const go = signal<number>('go');
const flow = workflow('flow', w => w.signal(go));

const bun = `@oven/bun-linux-${process.arch === 'arm64' ? 'aarch64' : process.arch}/bin/bun`;
const deno = `@deno/linux-${process.arch}-glibc/deno`;
const permissions = ['--allow-net=127.0.0.1', '--allow-env', '--allow-read', '--allow-sys'];

for (const [name, program, args] of [
  ['Bun', bun, ['run', '--no-install']],
  ['Deno', deno, ['run', '--cached-only', '--node-modules-dir=manual', ...permissions]],
] as const) {
  test(`the client runs under ${name}, and a workflow says that it needs Node.js`, async t => {
    const node = await realNode(t);
    await node.serve(t, [box, flow]);
    const output = await project.run([...args, 'client.js'], { POSTHORN_URL: node.url }, join(libraries, program));
    assert.match(output, /^100000 true none 7 echo,take,start,go,posthorn.join\n.*needs Node.js.*\n$/);
  });
}
