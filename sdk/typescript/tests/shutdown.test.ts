import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, before, type TestContext, test } from 'node:test';
import { actor, connect, serve } from 'posthorn';
import { RealNode, until } from './real-node.js';

const node = new RealNode();
before(() => node.start());
after(() => node.remove());

/** Starts a web server whose request calls an actor of its own worker, once the test has sent a message. */
async function startServer(t: TestContext, name: string, drainTimeout: string, lines = '') {
  const child = await node.spawn(
    t,
    `import { once } from 'node:events';
    import { createServer } from 'node:http';
    import { actor, serve } from 'posthorn';
    const box = actor('${name}', { on: { add: () => 'added' } });
    const app = await serve('${name}', [box], { drainTimeout: '${drainTimeout}' });
    const server = createServer(async (request, response) => {
      process.send('open');
      await once(process, 'message');
      response.setHeader('connection', 'close');
      response.end(await (request.url === '/call' ? app.call(box, 'a').add() : app.send(box, 'a').add().then(() => 'sent')));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    process.once('message', () => process.send(server.address().port));
    ${lines}`,
  );
  child.send('port');
  const [port] = await once(child, 'message');
  const open = async (path: string) => {
    const text = fetch(`http://127.0.0.1:${port}${path}`).then(
      response => response.text(),
      () => 'cut',
    );
    await once(child, 'message');
    return { text };
  };
  return { child, open, exit: once(child, 'exit') };
}

test('no handler runs before `serve` has resolved', async t => {
  let hasResolved = false;
  const seen: boolean[] = [];
  const box = actor('early', { on: { add: () => void seen.push(hasResolved) } });
  await (await node.serve(t, [box])).close();
  await using client = await connect({ url: node.url });
  await Promise.all([...'abcdefgh'].map(id => client.send(box, id).add()));
  await using app = await serve('early', [box], { url: node.url, release: '1', handleSignals: false });
  hasResolved = Boolean(app);
  await until(() => seen.length === 8);
  assert.deepEqual(seen, Array(8).fill(true));
});

test('after SIGTERM, an open web request can still call its own worker', async t => {
  const listener = "process.on('SIGTERM', () => server.close() && process.send('closing'));";
  const { child, open, exit } = await startServer(t, 'own', '1m', listener);
  const { text } = await open('/call');
  child.kill('SIGTERM');
  await once(child, 'message');
  child.send('go on');
  assert.deepEqual([await text, await exit], ['added', [0, null]]);
});

test('the client outlives the drain if the program has a listener, and does not keep the process alive', async t => {
  const lines = `process.on('SIGTERM', () => server.close());
    app.closed.then(() => process.send('drained'));`;
  const { child, open, exit } = await startServer(t, 'late', '200ms', lines);
  const { text } = await open('/send');
  child.kill('SIGTERM');
  await once(child, 'message');
  child.send('go on');
  assert.deepEqual([await text, await exit], ['sent', [0, null]]);
});

test('a web request that never ends delays the exit only until the timeout', async t => {
  const { child, open, exit } = await startServer(t, 'endless', '200ms');
  const { text } = await open('/call');
  child.kill('SIGTERM');
  assert.deepEqual([await text, await exit], ['cut', [0, null]]);
});

test('a second signal ends the process at once', async t => {
  const { child, open, exit } = await startServer(t, 'twice', '1h');
  await open('/call');
  // The kernel merges two equal signals that are pending, so the second one is another.
  child.kill('SIGTERM');
  child.kill('SIGINT');
  assert.match(String((await exit)[1]), /^SIG(INT|TERM)$/);
});
