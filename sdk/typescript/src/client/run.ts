import { checkInteger } from '../arguments.js';
import type { Stored } from '../json.js';
import { type Arguments, outgoing } from '../kind.js';
import type { Signal } from '../workflows/signal.js';
import type { Update } from '../workflows/update.js';
import type { CallOptions, Nature, SendOptions, WaitOptions } from './calls.js';
import { exportHistory } from './history-export.js';
import { type Requests, refuseInvalid } from './requests.js';
import { type Watch, type WatchOptions, watchProgress } from './watch.js';

export type RunState = 'running' | 'compensating' | 'completed' | 'failed' | 'cancelled' | 'terminated';

/** A recorded value. Its `body` is null if it is too large to show. */
type Shown = { type: string; body: unknown } | null;

/** A step, with the fields of the HTTP API. Times are milliseconds since 1970. */
export interface StepDescription {
  number: number;
  kind: string;
  name: string;
  state: string;
  started_at: number;
  ended_at: number | null;
  due_at: number | null;
  input: Shown;
  result: Shown;
  failure: string | null;
  late_outcome: string | null;
  /** The last heartbeat of a call or a function. Attempts count from 1. */
  heartbeat?: { at: number; attempt: number; progress: unknown };
}

/** A run, with the fields of the HTTP API. */
export interface RunDescription {
  name: string;
  state: RunState | 'stopped' | 'compensation_failed';
  /** Why the run has stopped, or what needs an operator. */
  problem: string | null;
  started_at: number | null;
  /** When the code of a delayed run begins, while it waits for that. */
  begins_at: number | null;
  ended_at: number | null;
  retries: number;
  resets: number;
  /** The run was cancelled, and its `onCancel` handlers have not ended. */
  cleaning_up: boolean;
  attributes: Record<string, string>;
  execution: string;
  input: Shown;
  result: Shown;
  progress: Shown;
  failure: string | null;
  step_count: number;
  steps: StepDescription[];
  /** The value of `after` for the next page of steps. */
  next: number | null;
  waits_for: StepDescription[];
  failed_compensations: StepDescription[];
  /** The steps that may have had an effect, or may still have one. An example is a lost attempt that nothing has ended. */
  unknown_outcomes: StepDescription[];
  late_successes: StepDescription[];
  queued_signals: number;
  unread_signals: Shown[];
  /** The names of the kind's outputs. It is missing if there are none. */
  outputs?: string[];
}

/** A step that a reset removes from the history. */
export interface ResetStep {
  number: number;
  kind: string;
  name: string;
  type: string | null;
  state: string;
  /** The repetition has the same idempotency key, so the other system can recognise it. */
  same_key: boolean;
}

/** The consequences of a reset, with the fields of the HTTP API. */
export interface ResetPlan {
  step: number;
  token: string;
  /** The first 1,000 of the effects that the code may repeat. */
  repeated: ResetStep[];
  repeated_count: number;
  dropped_compensations: ResetStep[];
  /** The number of signals and updates that the code gets again. */
  redelivered: number;
  /** Callers may already have the old result. */
  result_delivered: boolean;
}

/** The handle that a start returns. */
export interface StartedRun<Result = unknown, Progress = unknown> extends Run<Result, Progress> {
  /** It is false if the start has joined an existing run. */
  readonly started: boolean;
}

/** The handle of one run of a workflow. */
export class Run<Result = unknown, Progress = unknown> {
  readonly #requests: Requests;

  constructor(
    requests: Requests,
    /** `kind/id`. */
    readonly name: string,
    readonly id: string,
  ) {
    this.#requests = requests;
  }

  /** Waits for the run's end, by default without a limit. Fails with `rejected` unless the run completes. */
  result(options?: WaitOptions): Promise<Result> {
    return this.#request('posthorn.join', {}, 'idempotent', {
      ...options,
      timeout: options?.timeout ?? Number.POSITIVE_INFINITY,
    });
  }

  /** Sends a signal, and resolves when it is durable. The run keeps it until its code waits for it. */
  signal<T>(signal: Signal<unknown, T>, ...args: Arguments<NoInfer<T>, [options?: SendOptions]>): Promise<void>;
  signal(signal: Signal, value?: unknown, options?: SendOptions): Promise<void> {
    const message = outgoing(this.name, signal, value);
    return refuseInvalid(signal.schema, message, 'signal') ?? this.#requests.send(message, 'change', options);
  }

  /** Sends an update, and resolves with the code's reply. Fails with `rejected` if it is refused or the run ends. */
  update<I, R>(
    update: Update<unknown, R, I>,
    ...args: Arguments<NoInfer<I>, [options?: CallOptions]>
  ): Promise<Stored<R>>;
  update(update: Update, input?: unknown, options?: CallOptions): Promise<unknown> {
    const message = outgoing(this.name, update, input);
    return refuseInvalid(update.schema, message, 'update') ?? this.#requests.request(message, 'change', options);
  }

  /** Aborts the open steps, and starts the clean-up code and the compensations. `result` waits for their end. */
  cancel(reason?: string, options?: CallOptions): Promise<void> {
    return this.#request('posthorn.cancel', { reason }, 'change', options);
  }

  /** Continues a failed or cancelled run, or repeats its failed compensations. */
  retry(options?: CallOptions): Promise<void> {
    return this.#request('posthorn.retry', {}, 'change', options);
  }

  /** Counts a compensation as done. The default is the step that holds up the run. */
  skip(step?: number, options?: CallOptions): Promise<void> {
    return this.#request('posthorn.skip', { step }, 'change', options);
  }

  /** Ends the run without its compensations. */
  terminate(reason?: string, options?: CallOptions): Promise<void> {
    return this.#request('posthorn.terminate', { reason }, 'change', options);
  }

  /** Returns the effects that a reset to just before `step` would repeat. It changes nothing. */
  planReset(step: number, options?: WaitOptions): Promise<ResetPlan> {
    return this.#request('posthorn.reset', { step: checkInteger(step, 'the step') }, 'idempotent', options);
  }

  /** Cuts the history as planned, and continues under the current release. Fails if the run has changed since. */
  reset({ step, token }: Pick<ResetPlan, 'step' | 'token'>, options?: WaitOptions): Promise<void> {
    if (!token) throw new TypeError('a reset needs the plan that `planReset` returns');
    return this.#request('posthorn.reset', { step, confirm: token }, 'idempotent', options).then(() => {});
  }

  /** Returns the run's state, with `count` steps (100) after the step `after`. It needs no worker. */
  describe({
    after,
    count,
    ...options
  }: { after?: number; count?: number } & WaitOptions = {}): Promise<RunDescription> {
    return this.#request('posthorn.steps', { after, count }, 'query', options);
  }

  /** Returns the whole history, as `posthorn workflows export` does. `checkRuns` replays it. */
  export(options?: WaitOptions): Promise<string> {
    return exportHistory(fields => this.#request('posthorn.history', fields, 'query', options));
  }

  /** Returns the value of the last `w.report`, if there was one. */
  async progress(options?: WaitOptions): Promise<Progress | undefined> {
    return (await this.#request<Progress | null>('progress', {}, 'query', options)) ?? undefined;
  }

  /** Follows the value of the last `w.report`. The loop ends with the run, however that ends. */
  watchProgress(options?: WatchOptions): Watch<Progress | undefined> {
    return watchProgress(this.#requests.poller(), this.name, options);
  }

  #request<T>(type: string, message: object, nature: Nature, options: CallOptions | undefined): Promise<T> {
    return this.#requests.request(outgoing(this.name, type, message), nature, options);
  }
}
