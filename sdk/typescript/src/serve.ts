import { setImmediate } from 'node:timers';
import { checkInsteadOfServing, checkVariable } from './check/checked-program.js';
import { Calls } from './client/calls.js';
import { Client, type ClientOptions } from './client/client.js';
import { checkCode } from './code-check/check-code.js';
import type { ConnectOptions } from './connect.js';
import { realEnvironment } from './environment.js';
import type { Kind } from './kind.js';
import { logToStderr } from './log.js';
import { SocketTransport } from './wire/socket-transport.js';
import type { Transport } from './wire/transport.js';
import { drainOnSignal } from './worker/shutdown.js';
import { Worker, type WorkerOptions } from './worker/worker.js';

export interface ServeOptions extends ConnectOptions, WorkerOptions {
  /**
   * Whether SIGTERM and SIGINT let open web requests finish, and then drain the worker. Default: true.
   * The process then exits, unless it listens for them too. In that case, the client stays usable.
   */
  handleSignals?: boolean;
}

/** A running worker, which is also a client. */
export class App extends Client {
  /** Resolves after `close`. Rejects if the node refuses the worker later, which ends the process unless it is caught. */
  readonly closed: Promise<void>;
  readonly #worker: Worker;
  #keepsClient = false;

  constructor(worker: Worker, transport: Transport, options: ClientOptions, handleSignals: boolean) {
    super(new Calls(transport, options, realEnvironment, true), options);
    const unregister = handleSignals
      ? drainOnSignal({ timeout: worker.drainTimeout, drain: (timeout, exits) => this.#drain(timeout, exits) })
      : undefined;
    this.#worker = worker;
    this.closed = worker.closed.finally(() => {
      unregister?.();
      return this.#keepsClient ? this.calls.disconnectWhenIdle() : super.close();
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

  async #drain(timeout: number, exits: boolean): Promise<void> {
    this.#keepsClient = !exits;
    await this.#worker.close(timeout);
    if (exits) await super.close();
  }
}

/**
 * Runs the handlers of `kinds` for a node, and reconnects by itself. Resolves when the node has accepted the service.
 * Rejects before it connects if the code has a mistake that would give a wrong result.
 *
 * @example
 * const app = await serve('shop', [stock, order]);
 * await app.call(stock, 'lamp').add({ count: 5 });
 */
export async function serve(service: string, kinds: readonly Kind[], options: ServeOptions = {}): Promise<App> {
  const { release, shards, replicas, tokenIssuers, ...tuning } = options;
  const { concurrency, cache, checkReplay, drainTimeout, exitOnHang, ...client } = tuning;
  const { handleSignals = true, strict, hooks, timeout, deadline, openCallsMax, openBytesMax, ...connection } = client;
  const worker = new Worker(service, kinds, new SocketTransport(connection), options);
  if (process.env[checkVariable]) return checkInsteadOfServing(service, kinds, { ...connection, timeout, hooks });
  const refusals = checkCode(kinds, options.log ?? logToStderr);
  if (refusals.size > 0) throw new TypeError([...refusals.values()].join('\n'));
  // Results must not wait behind calls during an alarm. So the first call opens a second connection.
  const callTransport = new SocketTransport({ ...connection, connectTimeout: undefined }, true);
  const app = new App(worker, callTransport, client, handleSignals);
  const releaseTasks = worker.holdTasks();
  try {
    await worker.start();
  } catch (error) {
    releaseTasks();
    await app.close();
    throw error;
  }
  // Handlers may use the variable to which the caller assigns the app.
  setImmediate(releaseTasks);
  return app;
}
