import { checkInsteadOfServing, checkVariable } from './check/checked-program.js';
import { Calls } from './client/calls.js';
import { Client, type ClientOptions } from './client/client.js';
import type { ConnectOptions } from './connect.js';
import { realEnvironment } from './environment.js';
import type { Kind } from './kind.js';
import { SocketTransport } from './wire/socket-transport.js';
import type { Transport } from './wire/transport.js';
import { drainOnSignal } from './worker/shutdown.js';
import { Worker, type WorkerOptions } from './worker/worker.js';

export interface ServeOptions extends ConnectOptions, WorkerOptions {
  /** Whether SIGTERM and SIGINT close the worker. The process then exits, unless it listens for them too. Default: true. */
  handleSignals?: boolean;
}

/** A running worker, which is also a client. */
export class App extends Client {
  /** Resolves after `close`. Rejects if the node refuses the worker later, which ends the process unless it is caught. */
  readonly closed: Promise<void>;
  readonly #worker: Worker;

  constructor(worker: Worker, transport: Transport, options: ClientOptions, handleSignals: boolean) {
    super(new Calls(transport, options, realEnvironment, true), options, realEnvironment, worker);
    const unregister = handleSignals ? drainOnSignal(() => this.close()) : undefined;
    this.#worker = worker;
    this.closed = worker.closed.finally(() => {
      unregister?.();
      return super.close();
    });
  }

  /** The name of this version of the code. */
  get release(): string {
    return this.#worker.service.release;
  }

  /** The waiting runs that are in memory now, and the size of their histories. */
  get cache(): { runs: number; bytes: number } {
    return this.#worker.cache.usage;
  }

  /** Takes no new work, waits up to `drainTimeout` for running handlers, and disconnects. */
  override async close(): Promise<void> {
    await this.#worker.close();
    await super.close();
  }
}

/**
 * Runs the handlers of `kinds` for a node, and reconnects by itself. Resolves when the node has accepted the service.
 *
 * @example
 * const app = await serve('shop', [stock, order]);
 * await app.call(stock, 'lamp').add({ count: 5 });
 */
export async function serve(service: string, kinds: readonly Kind[], options: ServeOptions = {}): Promise<App> {
  const { release, shards, replicas, concurrency, cache, checkReplay, drainTimeout, exitOnHang, ...client } = options;
  const { handleSignals = true, strict, timeout, deadline, openCallsMax, openBytesMax, ...connection } = client;
  const worker = new Worker(service, kinds, new SocketTransport(connection), options);
  if (process.env[checkVariable])
    return checkInsteadOfServing(service, kinds, { ...connection, timeout }, worker.strict);
  // Results must not wait behind calls during an alarm. So the first call opens a second connection.
  const callTransport = new SocketTransport({ ...connection, connectTimeout: undefined }, true);
  const app = new App(worker, callTransport, client, handleSignals);
  try {
    await worker.start();
  } catch (error) {
    await app.close();
    throw error;
  }
  return app;
}
