// A worker with a main connection, and a direct one to another node.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type TestContext, test } from 'node:test';
import { activity, serve } from 'posthorn';
import { Pending } from '#internal/pending.js';
import { until } from './real-node.js';
import { type Plain, plain } from './scripted-node.js';
import { listen, push } from './scripted-server.js';

async function recorded(t: TestContext, welcome: Plain) {
  const items: Plain[] = [];
  const hellos: Plain[] = [];
  const server = await listen(
    t,
    0,
    item => items.push(plain(item)),
    hello => {
      hellos.push(hello as Plain);
      return welcome;
    },
  );
  return { ...server, items, hellos, names: () => items.map(item => item.t) };
}

/** Each call waits until the test ends it. */
async function served(t: TestContext, otherWelcome: Plain = { worker: '7' }) {
  const home = await recorded(t, { worker: '7', joinKey: 'k' });
  const other = await recorded(t, otherWelcome);
  const calls: { signal: AbortSignal; end: Pending }[] = [];
  const wait = activity('wait', async ({ signal }, _: object) => {
    const end = new Pending();
    calls.push({ signal, end });
    await end.promise;
  });
  const log: string[] = [];
  const url = [home.url, other.url, other.url];
  const app = await serve('test', [wait], { url, release: '1', handleSignals: false, log: text => log.push(text) });
  t.after(() => {
    for (const { end } of calls) end.resolve();
    return app.close();
  });
  await until(() => other.sockets.length > 0);
  const start = async (node: typeof home, grant: string) => {
    const count = calls.length;
    const task = { t: 'task', do: 'call', actor: 'wait/1', grant, now: 0, key: grant, attempts: 0, body: {} };
    push(node.sockets.at(-1)!, task);
    await until(() => calls.length > count);
    return calls[count]!;
  };
  return { app, home, other, log, start };
}

test('a result goes to the node that has sent the task, and a drain waits for it', async t => {
  const { app, home, other, start } = await served(t);
  const call = await start(other, 'a');
  assert.deepEqual(
    other.hellos.map(({ joins, manifest }) => [joins, manifest]),
    [[{ worker: '7', key: 'k' }, undefined]],
  );
  const closed = app.close();
  await until(() => home.items.length > 0 && other.items.length > 0);
  call.end.resolve();
  await closed;
  assert.deepEqual(home.names(), ['drain']);
  assert.deepEqual(other.names().slice(0, 2), ['drain', 'result']);
});

test('the end of a direct connection aborts only its tasks, and is not logged', async t => {
  const { home, other, log, start } = await served(t);
  const [atHome, direct] = [await start(home, 'a'), await start(other, 'b')];
  other.sockets[0]!.terminate();
  await until(() => other.sockets.length === 2);
  assert.deepEqual([atHome.signal.aborted, direct.signal.aborted, log], [false, true, []]);
});

test('the end of the main connection ends the direct ones without blame', async t => {
  const { home, other, start } = await served(t);
  const direct = await start(other, 'a');
  const closed = once(other.sockets[0]!, 'close');
  home.sockets[0]!.terminate();
  await closed;
  assert.deepEqual([direct.signal.aborted, other.names()], [true, ['drain']]);
});

test('a node that takes a direct connection for a client loses it', async t => {
  const { other } = await served(t, {});
  await until(() => other.server.clients.size === 0);
});
