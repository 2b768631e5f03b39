// The recipes of the manual in a CommonJS project, which does not have OpenTelemetry.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { connect, remote, type Workflow } from 'posthorn';
import { Pending } from '#internal/pending.js';
import { until } from '../real-node.js';
import { httpServer, realNode } from './loopback.js';
import { libraries, Project } from './project.js';

const project = new Project('commonjs', ['@nestjs', '@types']);
after(() => project.remove());
before(() => {
  project.write(
    'main.ts',
    `import { NestFactory } from '@nestjs/core';
    import { testNode } from 'posthorn/testing';
    import { ShopModule } from './shop.module';
    NestFactory.createApplicationContext(ShopModule, { logger: ['error'] }).then(nest => {
      nest.enableShutdownHooks();
      console.log('ready', testNode.name);
    });`,
  );
  const files = [...project.addRecipes('orders.ts', 'shop.module.ts'), 'main.ts'];
  return project.compile('--module commonjs --experimentalDecorators --emitDecoratorMetadata', files);
});

test('NestJS serves a workflow, and drains its step at SIGTERM', async t => {
  const node = await realNode(t);
  const [charging, paid] = [new Pending(), new Pending()];
  const payments = await httpServer(t, () => {
    charging.resolve();
    return paid.promise;
  });
  const nest = project.start(['main.js'], { POSTHORN_URL: node.url, PAYMENTS_URL: payments });
  await nest.printed('ready testNode');
  await using client = await connect({ url: node.url });
  const run = await client.start(remote<Workflow<{ cents: number }>>('order'), '1', { cents: 995 });
  await charging.promise;
  nest.child.kill('SIGTERM');
  await until(async () => /"draining"(:true|[,}])/.test(await (await node.http('/api/workers')).text()));
  paid.resolve();
  assert.equal(await nest.ended, 'SIGTERM', nest.output());
  await until(async () => (await run.describe()).steps[0]!.ended_at !== null);
});

test('Jest with its defaults runs a test node and a worker', async t => {
  project.addRecipes('orders.test.js');
  project.write(
    'worker.test.js',
    `const { PosthornError, actor, reject, serve, signal, workflow } = require('posthorn');
    const { testNode } = require('posthorn/testing');
    test('a worker', async () => {
      const box = actor('box', { on: { take: () => Promise.reject(reject('empty', { code: 'empty', data: [1] })) } });
      const app = await serve('box', [box]);
      const error = await app.call(box, 'a').take().catch(caught => caught);
      await app.close();
      expect(error).toBeInstanceOf(PosthornError);
      expect(error.detail).toStrictEqual({ code: 'empty', data: [1] });
    });
    test('conditions, and the line of a mistake', async () => {
      const go = signal('go');
      const flow = workflow('flow', async w => {
        let count = 0;
        w.onSignal(go, () => count++);
        await w.condition(() => count > 0);
        w.step('forgotten', () => Promise.reject(reject('lost')));
      });
      const node = await testNode([flow], { patience: '30s', log() {} });
      await node.signalWithStart(flow, '1', {}, go);
      const [{ reason }] = await node.problems();
      await node.close();
      expect(reason).toMatch(/without reading the failure of function 'forgotten'.*worker.test.js:17:/);
    });`,
  );
  const jest = [join(libraries, 'jest/bin/jest.js'), '--testTimeout=60000', '--runInBand'];
  const output = await project.run(jest, { POSTHORN_URL: (await realNode(t)).url });
  assert.match(output, /^Tests: +3 passed, 3 total$/m);
  assert.doesNotMatch(output, /did not exit/);
});
