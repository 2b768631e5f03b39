import { checkInteger, checkString } from '../arguments.js';
import { captureContext } from '../async-context.js';
import type { DelayOptions } from '../delay.js';
import { type Duration, timeoutOf } from '../duration.js';
import type { Environment } from '../environment.js';
import { handled, PosthornError } from '../errors.js';
import { type HookOptions, Hooks } from '../hooks.js';
import { type Log, logToStderr } from '../log.js';
import { Pending } from '../pending.js';
import { sleep } from '../sleep.js';
import { features } from '../wire/handshake.js';
import { checkSize, type Item, type Welcome } from '../wire/items.js';
import type { Transport } from '../wire/transport.js';
import { hookInfoOf } from './call-hooks.js';
import { Deduplication } from './deduplication.js';
import type { Poller } from './polling.js';
import { RepeatedCalls, type Repetition } from './repeated-calls.js';
import { Account, repeatedCallError, userChangedError } from './repetition-errors.js';
import { decodeReply } from './replies.js';

export interface WaitOptions {
  /** How long to wait, across all reconnects. `Infinity` sets no limit. The message may still be handled later. */
  timeout?: Duration;
  /** Ends the wait. The message may still be handled. */
  signal?: AbortSignal;
  /** The W3C trace context that the turn continues. */
  traceparent?: string;
}

export interface CallOptions extends WaitOptions {
  /** An idempotency key. For 7 days, the actor answers repetitions with its first reply. */
  key?: string;
}

export interface SendOptions extends CallOptions, DelayOptions {}

export interface RequestOptions extends CallOptions {
  /**
   * The actor drops the call unless its turn begins within this time. The call then fails with `dropped`.
   * Make it shorter than `timeout` by the duration of the handler. `Infinity` sets none. Default: that of the client.
   */
  deadline?: Duration;
}

export interface ClientOptions extends HookOptions {
  /** Every client is strict, so this does nothing. `false` is an error. */
  strict?: boolean;
  /** The default timeout of a call. Default: 60 s. */
  timeout?: Duration;
  /** The default deadline of each `call` that gets a turn of an actor. Default: none, so no call is dropped. */
  deadline?: Duration;
  /** Further calls fail with `overloaded`. Default: 100,000. */
  openCallsMax?: number;
  /** The same for the total size of their messages. Default: 64 MiB. */
  openBytesMax?: number;
}

/** What a repeated call does: a `query` changes nothing, and only a `change` needs a key or a number to happen once. */
export type Nature = 'query' | 'idempotent' | 'change';

/** The deadline of one call, or that of its client. */
export type Deadline = Duration | 'default';

interface OpenCall {
  readonly nature: Nature;
  readonly item: Item;
  readonly size: number;
  readonly timeout: number;
  /** The end of the timeout. */
  readonly endsAt: number;
  /** The end of the deadline. */
  readonly beginBy: number;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: unknown) => void;
  /** The node has the call, and owes a reply. */
  isSent: boolean;
  /** An earlier copy of the call may have reached the actor. */
  wasRepeated: boolean;
  /** The caller has stopped waiting. The call still counts until its reply, since a socket's buffer may hold it. */
  isAbandoned: boolean;
  lastFailure: string | undefined;
}

const sweepPeriod = 100;
/** A run's result is not recorded under a key, and may be lost with a leader. So it is requested again after this time. */
const resultPeriod = 30_000;

/** The open calls of a client. Each is repeated until it has a reply or its time is over. */
export class Calls implements Poller {
  readonly #open = new Map<unknown, OpenCall>();
  readonly #deduplication: Deduplication;
  readonly #account = new Account();
  /** The open polls of watches and reads. They have no timeout, and count against no limit. */
  readonly #polls: RepeatedCalls;
  readonly #timeout: number;
  readonly #deadline: number;
  readonly #countMax: number;
  readonly #sizeMax: number;
  readonly #hooks: Hooks | undefined;
  /** The connection must not belong to the trace or the context of the call that opens it. */
  readonly #context = captureContext();
  #disconnectsWhenIdle = false;
  #size = 0;
  #lastId = 0;
  #ready: Pending | undefined;
  #welcome: Welcome | undefined;
  #outage: string | undefined = 'no node has answered yet';
  #end: PosthornError | undefined;
  /** One timer serves all calls. */
  #sweeper: NodeJS.Timeout | undefined;

  constructor(
    private readonly transport: Transport,
    options: ClientOptions & { log?: Log },
    readonly environment: Environment,
    /** The calls are those of a worker, and so pass a memory alarm. */
    private readonly isOfWorker = false,
  ) {
    this.#deduplication = new Deduplication(environment.uuid().replaceAll('-', ''));
    this.#polls = new RepeatedCalls(transport, () => ++this.#lastId);
    this.#hooks = Hooks.of(options, options.log ?? logToStderr);
    this.#timeout = timeoutOf(options.timeout ?? '60s');
    this.#deadline = timeoutOf(options.deadline ?? Number.POSITIVE_INFINITY);
    this.#countMax = checkInteger(options.openCallsMax ?? 100_000, "'openCallsMax'");
    this.#sizeMax = checkInteger(options.openBytesMax ?? 64 << 20, "'openBytesMax'");
  }

  ready(): Promise<void> {
    if (this.#end) return Promise.reject(this.#end);
    if (!this.#ready) {
      this.#ready = new Pending();
      handled(this.#ready.promise);
      this.#context(() =>
        this.transport.open(
          { t: 'hello', features },
          { receive: item => this.#receive(item), lost: (error, isFinal) => this.#lost(error, isFinal) },
        ),
      );
    }
    return this.#ready.promise;
  }

  /** Takes over `item`, and resolves with the decoded reply. */
  make(item: Item, nature: Nature, options: CallOptions, deadline?: Deadline): Promise<unknown> {
    const info = this.#hooks && hookInfoOf(item);
    if (!info) return this.#make(item, nature, options, deadline);
    return this.#hooks!.around(info, () => {
      item.traceparent = info.traceparent === undefined ? undefined : checkString(info.traceparent, "'traceparent'");
      return this.#make(item, nature, options, deadline);
    });
  }

  #make(item: Item, nature: Nature, { timeout: given, signal }: CallOptions, deadline?: Deadline): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const timeout = given === undefined ? this.#timeout : timeoutOf(given);
      const beginWithin = deadline === 'default' ? this.#deadline : timeoutOf(deadline ?? Number.POSITIVE_INFINITY);
      const size = item.b?.[0]?.length ?? 0;
      signal?.throwIfAborted();
      this.#admit(size);
      if (item.key !== undefined) this.#deduplication.markKeyed(item);
      else if (nature === 'change') this.#deduplication.mark(item, Number.isFinite(timeout));
      item.id = ++this.#lastId;
      if (deadline === 'default' && Number.isFinite(beginWithin)) item.defaultDeadline = true;
      if (this.isOfWorker) item.fromWorker = true;
      const now = this.environment.now();
      const call = {
        nature,
        item,
        size,
        timeout,
        endsAt: now + timeout,
        beginBy: now + beginWithin,
        resolve,
        reject,
        isSent: false,
        wasRepeated: false,
        isAbandoned: false,
        lastFailure: undefined,
      };
      this.#start(signal ? this.#abortable(call, signal) : call);
    });
  }

  poll(item: Item, repetition: Repetition): Promise<Item> {
    if (!this.#ready && !this.#end) void this.ready();
    return this.#polls
      .make(() => item, repetition)
      .finally(() => {
        if (this.#disconnectsWhenIdle) this.#startSweeper();
      });
  }

  /** The default timeout of a wait that polls. */
  get pollTimeout(): number {
    return Number.POSITIVE_INFINITY;
  }

  /** Returns the timeout of a call with these options, in milliseconds. */
  timeoutOf({ timeout }: WaitOptions): number {
    return timeout === undefined ? this.#timeout : timeoutOf(timeout);
  }

  /** Waits between two polls. */
  pause(time: number, signal?: AbortSignal): Promise<void> {
    return sleep(time, signal);
  }

  close(): Promise<void> {
    this.#lost(new PosthornError('closed', 'the client is closed'), true);
    return this.transport.close();
  }

  /** From now on, the client has a connection only while a call is open. So it does not keep the process alive. */
  disconnectWhenIdle(): void {
    this.#disconnectsWhenIdle = true;
    this.sweep();
  }

  /** Ends the calls whose time is over, and repeats those that the node could not make. */
  sweep(): void {
    const now = this.environment.now();
    for (const call of this.#open.values()) {
      if (call.isAbandoned) continue;
      if (now >= call.endsAt) this.#abandon(call, timeoutError(call, this.#outage ?? call.lastFailure));
      else if (!call.isSent) this.#send(call, call.endsAt - now);
    }
    const mayDisconnect = this.#disconnectsWhenIdle && this.#polls.size === 0;
    if (mayDisconnect && this.#ready && [...this.#open.values()].every(call => call.isAbandoned)) {
      const error = new PosthornError('closed', 'the worker has stopped');
      this.#lost(error, false);
      this.#ready.reject(error);
      this.#ready = undefined;
      void this.transport.close();
    }
    if (this.#open.size > 0) return;
    clearInterval(this.#sweeper);
    this.#sweeper = undefined;
  }

  #admit(size: number): void {
    if (this.#end) throw new PosthornError(this.#end.code, this.#end.message);
    const count = this.#open.size;
    if (count >= this.#countMax || (count > 0 && this.#size + size > this.#sizeMax)) {
      throw new PosthornError(
        'overloaded',
        `${count} calls with ${this.#size} bytes are open: await some of them first`,
      );
    }
    if (!this.#ready) void this.ready();
  }

  #start(call: OpenCall): void {
    this.#open.set(call.item.id, call);
    this.#size += call.size;
    this.#startSweeper();
    this.#send(call, call.timeout);
  }

  #startSweeper(): void {
    if (this.environment.isRealTime) this.#sweeper ??= setInterval(() => this.sweep(), sweepPeriod).unref();
  }

  #abortable(plain: OpenCall, signal: AbortSignal): OpenCall {
    const onAbort = () => this.#abandon(call, signal.reason);
    const detaching = (settle: (value: unknown) => void) => (value: unknown) => {
      signal.removeEventListener('abort', onAbort);
      settle(value);
    };
    const call: OpenCall = { ...plain, resolve: detaching(plain.resolve), reject: detaching(plain.reject) };
    signal.addEventListener('abort', onAbort);
    return call;
  }

  #send(call: OpenCall, timeLeft: number): void {
    if (!this.#welcome) return;
    const { item } = call;
    const within =
      call.nature === 'idempotent' && this.environment.isRealTime ? Math.min(timeLeft, resultPeriod) : timeLeft;
    if (item.do === 'request') item.within = Number.isFinite(within) ? Math.ceil(within) : 0;
    try {
      if (Number.isFinite(call.beginBy)) item.deadline = Math.max(Math.ceil(call.beginBy - this.environment.now()), 0);
      if (item.b) checkSize(item.b[0] as string, this.#welcome.bodyMax, 'the message');
      call.isSent = true;
      this.transport.send(item);
    } catch (error) {
      this.#remove(call);
      fail(call, error instanceof PosthornError ? error : new PosthornError('invalid', (error as Error).message));
    }
  }

  #receive(item: Item): void {
    if (item.t === 'reply') {
      this.#onReply(item);
    } else if (item.t === 'waiting') {
      const call = this.#open.get(item.id);
      if (call) call.lastFailure = String(item.text);
    } else if (item.t === 'blocked') {
      this.#outage = item.text as string | undefined;
    } else if (item.t === 'welcome') {
      if (this.#account.update(item as Welcome))
        for (const call of this.#open.values()) this.#abandon(call, userChangedError(call.wasRepeated));
      this.#welcome = item as Welcome;
      this.#outage = undefined;
      this.#ready?.resolve();
      this.sweep();
      if (this.#welcome) this.#polls.onWelcome();
    }
  }

  #onReply(reply: Item): void {
    const call = this.#open.get(reply.id);
    if (!call) {
      this.#polls.onReply(reply);
      return;
    }
    const isEarly = reply.error === 'timeout' && call.nature === 'idempotent' && this.environment.now() < call.endsAt;
    if ((reply.error === 'unavailable' || isEarly) && !call.isAbandoned) {
      this.#markUnsent(call);
      call.lastFailure = isEarly ? undefined : String(reply.text);
      return;
    }
    this.#remove(call);
    try {
      if (reply.type === 'posthorn.dropped') throw droppedError(call);
      call.resolve(decodeReply(reply));
    } catch (error) {
      fail(call, error);
    }
  }

  #lost(error: PosthornError, isFinal: boolean): void {
    this.#welcome = undefined;
    this.#outage = error.message;
    if (isFinal) {
      this.#end ??= error;
      this.#ready?.reject(error);
    }
    for (const call of this.#open.values()) {
      this.#markUnsent(call);
      if (isFinal || call.isAbandoned) this.#abandon(call, error);
    }
    this.#polls.onLost(error, isFinal);
  }

  #markUnsent(call: OpenCall): void {
    if (call.isSent) this.#deduplication.onRepeated(call.item);
    call.wasRepeated ||= call.isSent;
    call.isSent = false;
  }

  #abandon(call: OpenCall, error: unknown): void {
    call.isAbandoned = true;
    if (!call.isSent) this.#remove(call);
    call.reject(error);
  }

  #remove(call: OpenCall): void {
    if (this.#open.delete(call.item.id)) this.#size -= call.size;
    this.#deduplication.onEnded(call.item);
  }
}

function fail(call: OpenCall, error: unknown): void {
  call.reject(call.wasRepeated ? repeatedCallError(error, call.item, call.nature === 'query') : error);
}

function timeoutError({ item, timeout }: OpenCall, cause: string | undefined): PosthornError {
  const text = `no reply from '${item.to ?? item.exchange ?? item.kind ?? item.op}' within ${timeout} ms`;
  return new PosthornError('timeout', cause ? `${text}: ${cause}` : text);
}

function droppedError({ item, wasRepeated }: OpenCall): PosthornError {
  const text = `the call to '${item.to}' had not begun by its deadline`;
  return wasRepeated
    ? new PosthornError('timeout', `${text}, but it was sent twice, and the first copy may still be handled`)
    : new PosthornError('dropped', `${text}, so it was dropped and not handled`);
}
