// A WebSocket server on loopback whose answers come from the test.

import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import type { TestContext } from 'node:test';
import { type Kind, type ServeOptions, serve } from 'posthorn';
import { type WebSocket, WebSocketServer } from 'ws';
import { FrameWriter, parseFrame } from '#internal/wire/frames.js';
import type { Item } from '#internal/wire/items.js';
import { until } from './real-node.js';
import { limits, type Plain, packed, plain } from './scripted-node.js';

const welcome = { t: 'welcome', features: ['release-0.5'], ...limits };

export function framesOf(items: Item[], settings = {}): Buffer[] {
  const frames: Buffer[] = [];
  const writer = Object.assign(new FrameWriter(frame => frames.push(Buffer.from(frame))), settings);
  for (const item of items) writer.add(item);
  writer.flush();
  return frames;
}

export function push(socket: WebSocket, ...items: Plain[]): void {
  socket.send(framesOf(items.map(packed))[0]!);
}

/** A server that records the frames that it gets. It welcomes every client, unless `onHello` returns another item. */
export async function listen(
  t: TestContext,
  silenceMax: number,
  onItem: (item: Item, socket: WebSocket) => void,
  onHello: (hello: Item) => Plain = () => ({}),
) {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  const frames: Item[][] = [];
  const sockets: WebSocket[] = [];
  server.on('connection', socket =>
    socket.on('message', (frame: Buffer) => {
      frames.push(parseFrame(frame));
      for (const item of frames.at(-1)!) {
        if (item.t !== 'hello') onItem(item, socket);
        else push(sockets[sockets.push(socket) - 1]!, { ...welcome, silenceMax, ...onHello(item) });
      }
    }),
  );
  t.after(() => server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  return { server, frames, sockets, port, url: `ws://anna:s%40cret@127.0.0.1:${port}` };
}

/** Serves a kind over a socket. The worker's clock stands still, unless the test sets `clock.now`. */
export async function servedOverSocket(t: TestContext, kind: Kind, silenceMax: number, options: ServeOptions = {}) {
  const clock = { now: 0 };
  t.mock.method(performance, 'now', () => clock.now);
  const results: Plain[] = [];
  const log: string[] = [];
  const node = await listen(t, silenceMax, item => item.t === 'result' && results.push(plain(item)));
  const settings = { release: '1', drainTimeout: 0, handleSignals: false, log: (text: string) => log.push(text) };
  const app = await serve('test', [kind], { url: node.url, ...settings, ...options });
  t.after(() => app.close());
  const resultOf = async (grant: string) => {
    await until(() => results.some(result => result.grant === grant));
    return results.find(result => result.grant === grant)!;
  };
  const send = (...tasks: Plain[]) =>
    push(node.sockets.at(-1)!, ...tasks.map(task => ({ t: 'task', actor: `${kind.name}/1`, now: 1000, ...task })));
  return { ...node, clock, log, send, resultOf };
}
