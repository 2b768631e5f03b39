// Drains all workers of the process on SIGTERM or SIGINT.

import { sharedByCopies } from '../copies.js';
import { OpenRequests } from './open-requests.js';

export interface Drainable {
  /** The time from the signal until running handlers are aborted. */
  readonly timeout: number;
  /** `exits` says that the process then ends. */
  drain(timeout: number, exits: boolean): Promise<void>;
}

const signals = ['SIGTERM', 'SIGINT'] as const;

class Shutdown {
  readonly #workers = new Set<Drainable>();
  #requests: OpenRequests | undefined;
  #isDraining = false;

  add(worker: Drainable): () => void {
    if (!this.#requests) {
      this.#requests = new OpenRequests();
      this.#isDraining = false;
      for (const signal of signals) process.prependListener(signal, this.#onSignal);
    }
    this.#workers.add(worker);
    return () => {
      this.#workers.delete(worker);
      if (this.#workers.size === 0) this.#stopListening();
    };
  }

  #stopListening(): void {
    for (const signal of signals) process.off(signal, this.#onSignal);
    this.#requests?.close();
    this.#requests = undefined;
  }

  // The listener stays during the drain, because an exit hook ends the process as soon as it finds no other listener.
  readonly #onSignal = (signal: NodeJS.Signals): void => {
    if (!this.#isDraining) {
      // A program with a listener of its own decides when to exit.
      void this.#drain(process.listenerCount(signal) - exitHookCount() <= 1);
      return;
    }
    // The second signal has the effect that it would have without a worker.
    this.#stopListening();
    if (process.listenerCount(signal) === 0) process.kill(process.pid, signal);
  };

  async #drain(exits: boolean): Promise<void> {
    this.#isDraining = true;
    const startedAt = performance.now();
    const workers = [...this.#workers];
    // A web request may need these workers. It gets half of the time, since one that streams may never end.
    await this.#requests?.ended(Math.min(...workers.map(({ timeout }) => timeout)) / 2);
    const spent = performance.now() - startedAt;
    await Promise.allSettled(workers.map(worker => worker.drain(Math.max(worker.timeout - spent, 0), exits)));
    if (exits) process.exit();
  }
}

/** Returns the number of listeners that versions 4 and 3 of the package `signal-exit` have for each signal. */
function exitHookCount(): number {
  const emitters = [
    Reflect.get(globalThis, Symbol.for('signal-exit emitter')),
    Reflect.get(process, '__signal_exit_emitter__'),
  ];
  return emitters.reduce((sum, emitter) => sum + (emitter?.count ?? 0), 0);
}

/** Returns a function that ends the registration. */
export function drainOnSignal(worker: Drainable): () => void {
  return sharedByCopies('shutdown', () => new Shutdown()).add(worker);
}
