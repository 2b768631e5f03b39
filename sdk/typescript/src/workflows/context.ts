import type { DelayOptions } from '../delay.js';
import type { Duration, Instant } from '../duration.js';
import type { Stored } from '../json.js';
import type { Arguments, Kind, MessageOf, Outgoing, PublishOptions, ReplyOf, Sender } from '../kind.js';
import type { Output } from '../output.js';
import type { User } from '../user.js';
import type { Activity } from './activity-types.js';
import type { Attributes } from './attributes.js';
import type { IdReuse } from './id-reuse.js';
import type { Signal } from './signal.js';
import type { SignalStep, Step } from './step.js';
import type { Update, UpdateRequest } from './update.js';
import type { Workflow } from './workflow-types.js';

/** How the node repeats a function that throws anything but `reject`. */
export interface RetryPolicy {
  /**
   * Default: 10. An attempt that is lost with its worker does not count, so even 1 may run twice.
   * A function that has ended four workers fails as `poison_message`.
   */
  attempts?: number;
  /** The delay after the first failure. It doubles with each further one. Default: 100 ms. */
  retryMin?: Duration;
  /** The longest delay. Default: 1 minute. */
  retryMax?: Duration;
  /** One attempt fails after this time. Default: no limit. */
  timeout?: Duration;
}

export interface AttemptOptions extends RetryPolicy {
  /** An attempt fails if it sends no heartbeat for this long. Default: no limit. */
  heartbeatTimeout?: Duration;
  /** The cluster-wide limit that each attempt waits for, if it is set. Default: the name of the step. */
  limit?: string;
  /** The key within that limit, such as a tenant. Keys take turns. */
  limitKey?: string;
}

export interface StepContext {
  /** An idempotency key for the other system. It is the same in every attempt. */
  readonly key: string;
  /** How many attempts have failed or were lost before. */
  readonly attempts: number;
  /**
   * Aborts at a timeout, when the run is cancelled, and when the connection is lost.
   * If a function has taken it, what the function returns after a lost connection is discarded.
   */
  readonly signal: AbortSignal;
  /** Says that the attempt is alive, with up to 4 KiB of JSON for the next one. Throws once `signal` has aborted. */
  readonly heartbeat: (progress?: unknown) => void;
  /** The last progress that earlier attempts have stored. */
  readonly progress: unknown;
  /**
   * Appends a value to an output of the run. The values of an attempt are retracted unless it succeeds.
   * It waits only while more than 256 KiB are not yet durable. It never rejects: once `signal` has aborted,
   * it drops the value.
   */
  readonly write: <T>(output: Output<unknown, T>, value: NoInfer<T>) => Promise<void>;
  readonly traceparent: string | undefined;
}

export interface UndoContext<T = unknown> extends StepContext {
  /** The `key` of the step that is undone. */
  readonly stepKey: string;
  /** The step's result. It is missing if the step has not reported one, although it may have had its effect. */
  readonly result: T | undefined;
}

export interface Deadline {
  /** The step times out after this long in total. Default: no limit. */
  within?: Duration;
}

/** An option that is missing keeps the activity's own setting. */
export interface ActivityOptions extends AttemptOptions, Deadline {}

export interface ChildOptions extends Deadline {
  /** Applies if the id already has a run. Default: the policy of the child's workflow. */
  reuse?: IdReuse;
  /** The child is never cancelled for its parent's sake, and need not be awaited. Default: false. */
  detached?: boolean;
}

/** `Args` are the arguments of the step, which its `undo` gets too. */
export interface StepOptions<T = unknown, Args extends readonly unknown[] = []> extends AttemptOptions, Deadline {
  /**
   * Runs if the step fails, times out or is withdrawn, or if the run fails or is cancelled. The code sees a failure only
   * after it. It does not run if no attempt has started, or if the only one threw `reject`.
   */
  undo?: (...args: [...Args, context: UndoContext<T>]) => unknown;
  /** The policy of `undo`, which does not inherit that of the step. */
  undoPolicy?: AttemptOptions;
  /** The code finds out by itself whether a failed step had its effect. `undo` runs only if the run fails or is cancelled. */
  reconciles?: boolean;
}

export interface CallStepOptions<Messages> extends Deadline {
  /**
   * Returns the message that the same actor gets if it has handled the call, but the code does not get the reply,
   * or the run fails or is cancelled.
   */
  undo?: (actor: Sender<Messages, Outgoing>) => Outgoing;
  /** The code finds out by itself whether a failed call had its effect. `undo` runs only if the run fails or is cancelled. */
  reconciles?: boolean;
}

type StepCaller<All, Messages> = {
  readonly [K in keyof All]: (
    ...args: Arguments<MessageOf<All[K]>, [options?: CallStepOptions<Messages>]>
  ) => Step<ReplyOf<All[K]>>;
};

/** The copies that a function gets of its arguments. */
type Copies<Args extends readonly unknown[]> = { -readonly [K in keyof Args]: Stored<Args[K]> };

type First<Steps> = { [K in keyof Steps]: { key: K; value: Awaited<Steps[K]> } }[keyof Steps];

/** The steps of a workflow. A step starts when it is called, and throws a `StepError` from `await` if it fails. */
export interface WorkflowContext<Progress = unknown> {
  /** The run's id. */
  readonly id: string;
  /** The run's name, `kind/id`. */
  readonly self: string;
  /** The user that has started the run through an SDK or HTTP. It stays after `continueAsNew`. */
  readonly user: User | undefined;
  /** It is true while the code repeats what it has done before. Use it only for logs and metrics. */
  readonly isReplaying: boolean;

  /** Writes a line to the worker's `log`, unless the run is replaying. */
  log(text: string): void;

  /**
   * Runs a function that may do I/O, retries it, and records its result. The function must not use `w`.
   * A result that cannot be stored, or is too large, fails the step at once.
   */
  step<T>(
    name: string,
    run: (context: StepContext) => T,
    options?: StepOptions<Stored<Awaited<NoInfer<T>>>>,
  ): Step<Stored<Awaited<T>>>;
  /**
   * The same with arguments, which are copied now and compared in each replay. Give them to each step in a loop.
   *
   * @example
   * for (const supplier of suppliers) await w.step('pay', [supplier], (to, { key }) => bank.pay(to, key));
   */
  step<Args extends unknown[], T>(
    name: string,
    args: readonly [...Args],
    run: (...args: [...Copies<Args>, context: StepContext]) => T,
    options?: StepOptions<Stored<Awaited<NoInfer<T>>>, Copies<Args>>,
  ): Step<Stored<Awaited<T>>>;

  /** Calls an actor once: `w.call(stock, 'lamp').take({ count: 1 }, { undo: s => s.add({ count: 1 }) })`. */
  call<M, Q>(kind: Kind<M, Q>, id: string): StepCaller<M & Q, M>;
  /** Sends an update to the run `kind/id`. */
  call<I, R>(
    to: string,
    update: Update<unknown, R, I>,
    ...args: Arguments<NoInfer<I>, [options?: Deadline]>
  ): Step<Stored<R>>;
  /** Sends a request to a queue's consumer or to an actor by its name. */
  call<T = unknown>(to: string, type: string, message?: unknown, options?: Deadline): Step<T>;

  /** Calls an activity, which may be in another service or language. */
  activity<I, R>(
    activity: Activity<I, R>,
    ...args: Arguments<NoInfer<I>, [options?: ActivityOptions]>
  ): Step<Stored<R>>;
  /** Calls an activity by its name, with a request of this type. */
  activity<T = unknown>(name: string, type: string, message?: unknown, options?: ActivityOptions): Step<T>;

  /** Runs another workflow. It is cancelled if this run ends first, unless it is `detached`. */
  child<I, R>(
    workflow: Workflow<I, R>,
    id: string,
    ...args: Arguments<NoInfer<I>, [options?: ChildOptions]>
  ): Step<Stored<R>>;
  /** Runs another workflow under a unique id. The input cannot be a string, which would be taken for an id. */
  child<I, R>(
    workflow: Workflow<I, R>,
    ...args: Arguments<Exclude<NoInfer<I>, string>, [options?: Omit<ChildOptions, 'reuse'>]>
  ): Step<Stored<R>>;

  /** Waits for the next such signal. Signals that came earlier are kept in order. */
  signal<T>(signal: Signal<T, unknown>): SignalStep<T>;
  /** Waits for the next such signal, and returns `undefined` if none comes in time. */
  signal<T>(signal: Signal<T, unknown>, options: Deadline): SignalStep<T | undefined>;

  /**
   * Calls the handler for each such signal in order, also for those that came earlier. The handler cannot wait.
   * Returns a function that removes it.
   *
   * @example
   * w.onSignal(vote, ({ by }) => voters.add(by));
   */
  onSignal<T, R>(
    signal: Signal<T, unknown>,
    handler: (value: T, user: User | undefined) => R extends PromiseLike<unknown> ? never : R,
  ): () => void;

  /**
   * Waits until the predicate holds, and returns true. Returns false if it does not hold in time.
   * The predicate is evaluated whenever the code has run. It may only read variables of the workflow.
   *
   * @example
   * const hasQuorum = await w.condition(() => voters.size >= 3, { within: '7d' });
   */
  condition(predicate: () => boolean, options?: Deadline): Promise<boolean>;

  /** Waits for the next such update, which the code must answer once. Updates that came earlier are kept in order. */
  update<T, R>(update: Update<T, R, unknown>): Step<UpdateRequest<T, R>>;
  /** Waits for the next such update, and returns `undefined` if none comes in time. */
  update<T, R>(update: Update<T, R, unknown>, options: Deadline): Step<UpdateRequest<T, R> | undefined>;

  /**
   * Answers all such updates from now on, one at a time, while the other code goes on. The handler may use steps.
   * It refuses the update if it throws `reject` or a `StepError`. The run completes or continues only after it has answered.
   *
   * @example
   * w.onUpdate(add, item => items.push(item));
   */
  onUpdate<T, R>(
    update: Update<T, R, unknown>,
    handler: (input: T, user: User | undefined) => NoInfer<R | PromiseLike<R>>,
  ): void;

  /** Waits durably, without holding a worker. */
  sleep(duration: Duration): Step<void>;
  /** Waits durably until a date. A past date ends the wait at once. */
  sleepUntil(date: Instant): Step<void>;

  /**
   * Waits for the first step to end, and withdraws the others, unless other code awaits them.
   * A withdrawn sleep, signal or update can be awaited again, and keeps its deadline.
   *
   * @example
   * const first = await w.any({ bid: w.signal(bid), closed: w.sleep('1h') });
   * if (first.key === 'bid') best = first.value;
   */
  any<Steps extends Record<string, Step<unknown>>>(steps: Steps): Promise<First<Steps>>;
  /** The same for an array. The `key` is the position of the step. */
  any<S extends readonly Step<unknown>[]>(steps: S): Promise<{ key: number; value: Awaited<S[number]> }>;

  /** Sends to an actor once, or starts an independent run, and does not wait. */
  send<M>(kind: Kind<M>, id: string, options?: DelayOptions): Sender<M>;
  /** Sends a signal to the run `kind/id`. */
  send<T>(to: string, signal: Signal<unknown, T>, ...args: Arguments<NoInfer<T>, [options?: DelayOptions]>): void;
  /** Sends to a queue or an actor by its name. */
  send(to: string, type: string, message?: unknown, options?: DelayOptions): void;

  /** Publishes JSON to an exchange once. */
  publish(exchange: string, routingKey: string, message: unknown, options?: PublishOptions): void;

  /** Appends a value to one of the workflow's `outputs` once, and does not wait. Each call counts as a step. */
  write<T>(output: Output<unknown, T>, value: NoInfer<T>): void;

  /** Registers a message that is sent if the run fails or is cancelled. Compensations run in reverse order. */
  onFailure<M>(kind: Kind<M>, id: string): Sender<M>;
  /** Registers a function as a compensation. */
  onFailure(name: string, run: (context: StepContext) => unknown, policy?: AttemptOptions): void;
  /** The same with arguments, which are copied now and compared in each replay. */
  onFailure<Args extends unknown[]>(
    name: string,
    args: readonly [...Args],
    run: (...args: [...Copies<Args>, context: StepContext]) => unknown,
    policy?: AttemptOptions,
  ): void;
  /** Registers a message to a queue, an activity or an actor by its name. */
  onFailure(to: string, type: string, message?: unknown): void;

  /**
   * Registers clean-up code, which may use any step, and returns a function that removes it.
   * A cancelled run abandons its other code, runs these handlers in reverse order, and then its compensations.
   *
   * @example
   * w.onCancel(reason => w.step('notify', () => mail.send(customer, reason)));
   */
  onCancel(handler: (reason: string) => unknown): () => void;

  /** Records the result of a synchronous function without effects, such as one that reads a setting. */
  run<T>(name: string, make: () => T extends PromiseLike<unknown> ? never : T): Stored<T>;
  /** Returns a recorded random number, at least 0 and less than 1. */
  random(): number;
  /** Returns a recorded random UUID. */
  uuid(): string;
  /** Returns the time of the run's last event, in milliseconds since 1970. So does `Date.now()` in the workflow's code. */
  now(): number;
  /** Returns the same time as a date. */
  time(): Date;
  /** Returns 0 in a run that passed this line before it existed. Other runs get `newest` as of their first pass. */
  version(change: string, newest: number): number;
  /** Sets up to 16 values by which the run can be searched. Others stay, also after `continueAsNew`. */
  setAttributes(attributes: Attributes): void;
  /** Sets what `run.progress()` returns. */
  report(progress: Progress): void;
  /**
   * Starts again with an empty history: `return w.continueAsNew(input)`. Compensations are dropped.
   * It takes effect at the call, so no later step runs, not even in a `finally` block. Only a busy handler of an update delays it.
   */
  continueAsNew(input?: unknown): Promise<never>;
}
