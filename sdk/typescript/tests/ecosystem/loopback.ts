import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import type { TestContext } from 'node:test';
import { RealNode } from '../real-node.js';

/** Starts an HTTP server that answers with 200 once `handle` has resolved. Returns its URL. */
export async function httpServer(
  t: TestContext,
  handle: (request: IncomingMessage, body: Buffer) => unknown,
): Promise<string> {
  const server = createServer(async (request, response) => {
    await handle(request, await buffer(request));
    response.end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

export async function realNode(t: TestContext, ...options: string[]): Promise<RealNode> {
  const node = new RealNode();
  t.after(() => node.remove());
  await node.start(...options);
  return node;
}
