// The CommonJS build is a second copy of the package in this process.

import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { test } from 'node:test';
import * as own from 'posthorn';
import { z } from 'zod';
import { lineOf } from './scripted-node.js';
import { virtualNode } from './virtual-node.js';

const other: typeof own = createRequire(import.meta.url)('posthorn');

test('`instanceof` accepts the errors of another copy, and tells classes apart', () => {
  class Special extends own.Rejection {}
  const errors = [
    other.reject(''),
    other.retry(''),
    new other.StepError('', '', 'failed'),
    new other.PosthornError('closed', ''),
  ];
  const classes = [own.Rejection, own.RetryError, own.StepError, own.PosthornError, Special];
  assert.notEqual(other.Rejection, own.Rejection);
  assert.deepEqual(
    errors.map(error => classes.filter(type => error instanceof type)),
    classes.slice(0, 4).map(type => [type]),
  );
  assert.ok(new Special() instanceof Special && new Special() instanceof other.Rejection);
  assert.ok(!((null as unknown) instanceof own.Rejection));
});

test('a worker serves the kinds, signals and updates of another copy', async t => {
  const [go, ask] = [other.signal<number>('go'), other.update<number, number>('ask')];
  const stock = other.actor('stock', {
    on: { take: () => Promise.reject(other.reject('sold out', { code: 'none' })) },
  });
  const double = other.activity('double', (_, n: number) => 2 * n);
  const child = other.workflow('child', { input: z.number() }, (w, n) => w.activity(double, n));
  const flow = own.workflow('flow', async w => {
    w.onUpdate(ask, n => w.child(child, n));
    await w.signal(go);
    return w
      .call(stock, 'a')
      .take()
      .catch(error => error instanceof other.StepError && error.detail?.code);
  });
  const node = await virtualNode(t, [stock, double, child, flow]);
  const run = await node.start(flow, '1');
  assert.equal(await run.update(ask, 4), 8);
  await run.signal(go, 1);
  assert.equal(await run.result(), 'none');
  await assert.rejects(node.start(child, 'x', 'text' as never), { code: 'invalid' });
  assert.equal((await other.checkRuns([flow, child], node)).failure, undefined);
});

test('a kind of another copy keeps the line of its definition', async t => {
  const odd = other.actor('odd', { on: { go: new Proxy(() => {}, {}) } }); // defined
  // The code check logs that it cannot read a proxy.
  const node = await virtualNode(t, [odd]);
  assert.match(node.lines.join(), lineOf('copies.test.ts', 'defined'));
});
