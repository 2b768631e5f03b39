import { Client, type ClientOptions } from './client/client.js';
import type { ConnectionOptions } from './wire/settings.js';
import { SocketTransport } from './wire/socket-transport.js';

export interface ConnectOptions extends ConnectionOptions, ClientOptions {}

/**
 * Connects a client, which reconnects by itself and keeps the process alive until its `close`.
 *
 * @example
 * const client = await connect({ url: 'wss://posthorn.example:5671' });
 * const left = await client.query(stock, 'lamp').left();
 */
export async function connect(options: ConnectOptions = {}): Promise<Client> {
  const {
    strict,
    hooks,
    timeout,
    deadline,
    openCallsMax,
    openBytesMax,
    connectTimeout = '10s',
    ...connection
  } = options;
  const client = new Client(new SocketTransport({ ...connection, connectTimeout }), options);
  await client.ready();
  return client;
}
