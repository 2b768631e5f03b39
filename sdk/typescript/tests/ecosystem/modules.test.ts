// The recipes of the manual in a project of ES modules.

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Pending } from '#internal/pending.js';
import { freePort, until } from '../real-node.js';
import { httpServer, realNode } from './loopback.js';
import { Project } from './project.js';

interface Span {
  name: string;
  kind: number;
  traceId: string;
  spanId: string;
  parentSpanId?: string;
  isOfNode: boolean;
}

const project = new Project('module', ['@opentelemetry', '@sentry', '@types', 'express', 'pino', 'signal-exit']);
after(() => project.remove());
before(() => {
  const recipes = project.addRecipes('orders.ts', 'server.ts', 'tracing.ts', 'logger.ts', 'sentry.ts');
  project.write(
    'required.cts',
    "import { reject } from 'posthorn';\nexport const code: string | undefined = reject('no').detail?.code;",
  );
  return project.compile('--module node16', [...recipes, 'required.cts']);
});

function spansOf(body: Buffer, isOfNode: boolean): Span[] {
  const all: { scopeSpans: { spans: Span[] }[] }[] = JSON.parse(String(body)).resourceSpans;
  return all.flatMap(one => one.scopeSpans).flatMap(scope => scope.spans.map(span => ({ ...span, isOfNode })));
}

/** Returns the names from the root to the span, without the node's. Returns `undefined` if a parent is missing. */
function pathOf(span: Span | undefined, spans: Span[]): string[] | undefined {
  if (!span) return undefined;
  const parent = spans.find(one => one.spanId === span.parentSpanId && one.traceId === span.traceId);
  const above = span.parentSpanId ? pathOf(parent, spans) : [];
  return span.isOfNode ? above : above && [...above, span.name];
}

for (const nodeExports of [false, true]) {
  test(`Express: a request that is open at SIGTERM is one trace, and the node ${nodeExports ? 'adds' : 'has no'} spans`, async t => {
    const spans: Span[] = [];
    const collector = await httpServer(t, (_, body) => spans.push(...spansOf(body, false)));
    const nodeCollector = await httpServer(t, (_, body) => spans.push(...spansOf(body, true)));
    const node = await realNode(
      t,
      ...(nodeExports ? ['--otlp-endpoint', nodeCollector, '--otlp-interval', '10 ms'] : []),
    );
    const [charging, paid] = [new Pending<string>(), new Pending()];
    const payments = await httpServer(t, ({ headers }) => {
      charging.resolve(String(headers.traceparent));
      return paid.promise;
    });
    const port = await freePort();
    const env = {
      POSTHORN_URL: node.url,
      POSTHORN_DEV: '1',
      PORT: port,
      PAYMENTS_URL: payments,
      OTEL_EXPORTER_OTLP_ENDPOINT: collector,
    };
    const server = project.start(['--import', './tracing.js', 'server.js'], env);
    await server.printed('listening');
    const post = async (id: number, cents: number) => {
      const request = {
        method: 'POST',
        headers: { 'content-type': 'application/json', connection: 'close' },
        body: JSON.stringify({ cents }),
      };
      const response = await fetch(`http://127.0.0.1:${port}/orders/${id}`, request);
      return [response.status, await response.json()];
    };

    assert.deepEqual(await post(1, 0), [422, { code: 'empty' }]);
    const ordering = post(2, 995);
    const [, traceId, outgoing] = (await charging.promise).split('-');
    server.child.kill('SIGTERM');
    await until(() =>
      fetch(`http://127.0.0.1:${port}`, { headers: { connection: 'close' } }).then(
        () => false,
        () => true,
      ),
    );
    paid.resolve();
    assert.deepEqual(await ordering, [200, 'invoice 2']);
    assert.equal(await server.ended, 0, server.output());
    assert.equal(server.output(), 'listening\nposthorn: order/2: charging 995 cents\n');

    const trace = () => spans.filter(span => span.traceId === traceId);
    await until(() => trace().every(span => pathOf(span, spans)));
    const paths = trace().flatMap(span => (span.isOfNode ? [] : pathOf(span, spans)!.join(' > ')));
    assert.deepEqual(paths.sort(), [
      'POST',
      'POST > call order.posthorn.join',
      'POST > call order.start',
      'POST > call order.start > step order.charge',
      'POST > call order.start > step order.charge > POST',
      'POST > call order.start > step order.invoice',
    ]);
    assert.equal(
      pathOf(
        trace().find(span => span.spanId === outgoing),
        spans,
      )?.length,
      4,
    );
    assert.equal(
      trace().some(span => span.isOfNode),
      nodeExports,
    );
  });
}

test('Express: a response has no text of an error', async t => {
  const port = await freePort();
  const payments = await httpServer(t, () => {});
  const env = { POSTHORN_URL: (await realNode(t)).url, PORT: port, PAYMENTS_URL: payments };
  const server = project.start(['server.js'], { ...env, OTEL_EXPORTER_OTLP_ENDPOINT: payments });
  await server.printed('listening');
  const post = async (id: string, body: string) => {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
    const response = await fetch(`http://127.0.0.1:${port}/orders/${id}`, request);
    return `${response.status} ${await response.text()}`;
  };

  assert.equal(await post('1', '{"cents": 5}'), '200 "invoice 1"');
  assert.equal(await post('1', '{"cents": 6}'), '422 {"code":"rejected"}');
  assert.equal(await post('2', '{"cents": "5"}'), '422 {"code":"empty"}');
  assert.equal(await post('a%20b', '{"cents": 5}'), '400 Bad Request');
  assert.match(await post('3', '{'), /^400 .*<pre>Bad Request<\/pre>/s);
  server.child.kill('SIGKILL');
});

test('pino logs a line of a workflow once', async () => {
  project.write(
    'logs.js',
    `import { workflow } from 'posthorn';
    import { testNode } from 'posthorn/testing';
    import { loggerOf } from './logger.js';
    const flow = workflow('flow', async w => {
      loggerOf(w).info('before');
      await w.sleep('1m');
      loggerOf(w).info('after');
    });
    const node = await testNode([flow], { patience: '30s' });
    const run = await node.start(flow, '1');
    await node.killWorker();
    await run.result();
    await node.close();`,
  );
  const lines = (await project.run(['logs.js']))
    .trim()
    .split('\n')
    .map(line => JSON.parse(line));
  assert.deepEqual(
    lines.map(({ run, msg }) => `${run} ${msg}`),
    ['flow/1 before', 'flow/1 after'],
  );
});

test('Sentry gives each error the user of its own handler', async t => {
  project.write(
    'errors.js',
    `import * as Sentry from '@sentry/node';
    import { actor, serve, workflow } from 'posthorn';
    import { sentry } from './sentry.js';
    const events = [];
    const send = async ([, items]) => (events.push(...items.filter(([{ type }]) => type === 'event').map(item => item[1])), {});
    Sentry.init({ dsn: 'http://key@127.0.0.1/1', transport: () => ({ send, flush: async () => true }) });
    const waiting = [];
    const meet = () => new Promise(go => waiting.push(go) === 4 && waiting.forEach(one => one()));
    const fail = async id => {
      if (id !== 'none') Sentry.setUser({ id });
      await meet();
      throw new Error(id);
    };
    const desk = actor('desk', { attempts: 1, on: { work: turn => fail(turn.id) } });
    const flow = workflow('flow', async w => {
      Sentry.setUser({ id: 'run' });
      await w.step('work', () => fail('step'), { attempts: 1 });
    });
    const app = await serve('desk', [desk, flow], { hooks: [sentry], checkReplay: true, log() {} });
    await Promise.allSettled([app.call(flow, '1').start(), ...['a', 'b', 'none'].map(id => app.call(desk, id).work())]);
    await Sentry.close();
    await app.close();
    console.log(events.map(({ tags, user }) => tags.actor + '=' + user?.id).sort().join(' '));`,
  );
  const output = await project.run(['errors.js'], { POSTHORN_URL: (await realNode(t)).url });
  assert.equal(output, 'desk/a=a desk/b=b desk/none=undefined flow/1=run flow/1=step\n');
});

test('SIGTERM drains the workers of two copies beside `signal-exit`, whose hook runs at the exit', async t => {
  project.write(
    'hooked.js',
    `import { once } from 'node:events';
    import { createRequire } from 'node:module';
    import { onExit } from 'signal-exit';
    import * as first from 'posthorn';
    const second = createRequire(import.meta.url)('posthorn');
    const work = async () => {
      console.log('began');
      await once(process.stdin, 'data');
      console.log('finished');
    };
    const flow = first.workflow('flow', w => w.step('work', work));
    const idle = await second.serve('idle', [second.actor('idle', { on: { go() {} } })]);
    idle.closed.then(() => console.log('draining'));
    const app = await first.serve('flow', [flow]);
    onExit(() => console.log('hook'));
    await app.start(flow, '1');`,
  );
  const worker = project.start(['hooked.js'], { POSTHORN_URL: (await realNode(t)).url });
  await worker.printed('began');
  worker.child.kill('SIGTERM');
  await worker.printed('draining');
  worker.child.stdin!.write('go on');
  assert.deepEqual([await worker.ended, worker.output()], [0, 'began\ndraining\nfinished\nhook\n']);
});
