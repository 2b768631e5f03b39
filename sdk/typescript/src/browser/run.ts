import { checkString } from '../arguments.js';
import type { Nature } from '../client/calls.js';
import { type Watch, type WatchOptions, watchProgress } from '../client/watch.js';
import type { Stored } from '../json.js';
import type { Arguments, Outgoing } from '../kind.js';
import type { Signal } from '../workflows/signal.js';
import type { Update } from '../workflows/update.js';
import { type BrowserCalls, type CallOptions, messageJson, type WaitOptions } from './calls.js';

/** The handle that a start returns. */
export interface StartedRun<Result = unknown, Progress = unknown> extends Run<Result, Progress> {
  /** It is false if the start has joined an existing run. */
  readonly started: boolean;
}

/** The handle of one run of a workflow. */
export class Run<Result = unknown, Progress = unknown> {
  readonly #calls: BrowserCalls;

  constructor(
    calls: BrowserCalls,
    /** `kind/id`. */
    readonly name: string,
    readonly id: string,
  ) {
    this.#calls = calls;
  }

  /** Waits for the run's end, by default without a limit. Fails with `rejected` unless the run completes. */
  result(options?: WaitOptions): Promise<Result> {
    const timeout = options?.timeout ?? Number.POSITIVE_INFINITY;
    return this.#request('posthorn.join', {}, 'idempotent', { ...options, timeout });
  }

  /** Sends a signal, and resolves when it is durable. The run keeps it until its code waits for it. */
  signal<T>(signal: Signal<unknown, T>, ...args: Arguments<NoInfer<T>, [options?: CallOptions]>): Promise<void>;
  signal(signal: Signal, value?: unknown, options?: CallOptions): Promise<void> {
    return this.#calls.send(this.#encode(signal.name, value), options);
  }

  /** Sends an update, and resolves with the code's reply. Fails with `rejected` if it is refused or the run ends. */
  update<I, R>(
    update: Update<unknown, R, I>,
    ...args: Arguments<NoInfer<I>, [options?: CallOptions]>
  ): Promise<Stored<R>>;
  update(update: Update, input?: unknown, options?: CallOptions): Promise<unknown> {
    return this.#request(update.name, input, 'change', options);
  }

  /** Aborts the open steps, and starts the clean-up code and the compensations. `result` waits for their end. */
  cancel(reason?: string, options?: CallOptions): Promise<void> {
    return this.#request('posthorn.cancel', { reason }, 'change', options);
  }

  /** Returns the value of the last `w.report`, if there was one. */
  async progress(options?: WaitOptions): Promise<Progress | undefined> {
    return (await this.#request<Progress | null>('progress', {}, 'query', options)) ?? undefined;
  }

  /** Follows the value of the last `w.report`. The loop ends with the run, however that ends. */
  watchProgress(options?: WatchOptions): Watch<Progress | undefined> {
    return watchProgress(this.#calls, this.name, options);
  }

  #request<T>(type: string, message: unknown, nature: Nature, options: CallOptions | undefined): Promise<T> {
    return this.#calls.request(this.#encode(type, message), nature, options);
  }

  #encode(type: string, message: unknown): Outgoing {
    return { to: this.name, type: checkString(type, 'the type of a message'), body: messageJson(message) };
  }
}
