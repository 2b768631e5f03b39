import { checkNoOthers, checkString } from '../arguments.js';
import type { Nature } from '../client/calls.js';
import type { Poller } from '../client/polling.js';
import { RepeatedCalls, type Repetition } from '../client/repeated-calls.js';
import { Account, repeatedCallError, userChangedError } from '../client/repetition-errors.js';
import { decodeReply } from '../client/replies.js';
import { type Duration, timeoutOf } from '../duration.js';
import { PosthornError } from '../errors.js';
import { encodeJson, missingJson } from '../json-text.js';
import type { Outgoing } from '../kind.js';
import { Pending } from '../pending.js';
import { sleep } from '../sleep.js';
import type { Item, Welcome } from '../wire/items.js';
import type { Transport } from '../wire/transport.js';

export interface WaitOptions {
  /** How long to wait, across all reconnects. `Infinity` sets no limit. The message may still be handled later. */
  timeout?: Duration;
  /** Ends the wait. The message may still be handled. */
  signal?: AbortSignal;
}

export interface CallOptions extends WaitOptions {
  /** An idempotency key. For 7 days, the actor answers repetitions with its first reply. Default: a random one. */
  key?: string;
}

export interface ClientOptions {
  /** The default timeout of a call. Default: 60 s. */
  timeout?: Duration;
  /** It is called after each login, and after the loss of its connection. */
  onConnection?: (isConnected: boolean) => void;
}

const retryDelay = 200;
/** A run's result is not recorded under a key, and may be lost with a leader. So it is requested again after this time. */
const resultPeriod = 30_000;

/** The open calls of a browser. Each is repeated until it has a reply or its time is over. */
export class BrowserCalls implements Poller {
  readonly #ready = new Pending();
  readonly #open: RepeatedCalls;
  readonly #account = new Account();
  /** Has one function for each open call that is not a watch or a read. */
  readonly #onUserChange = new Set<() => void>();
  /** The sends that name it keep their order to each actor. */
  readonly #session = randomKey();
  readonly #timeout: number;
  readonly #onConnection: ClientOptions['onConnection'];
  #isConnected = false;
  /** Why there is no connection. */
  #outage: string | undefined;
  #lastId = 0;

  constructor(
    private readonly transport: Transport,
    { timeout = '60s', onConnection }: ClientOptions,
  ) {
    this.#open = new RepeatedCalls(transport, () => ++this.#lastId);
    this.#timeout = timeoutOf(timeout);
    this.#onConnection = onConnection;
  }

  /** Resolves after the first login. */
  open(): Promise<void> {
    this.transport.open(
      { t: 'hello', sdk: 'browser' },
      { receive: item => this.#receive(item), lost: (error, isFinal) => this.#lost(error, isFinal) },
    );
    return this.#ready.promise;
  }

  close(): Promise<void> {
    this.#lost(new PosthornError('closed', 'the client is closed'), true);
    return this.transport.close();
  }

  request<T>({ to, type, body }: Outgoing, nature: Nature, options?: CallOptions): Promise<T> {
    return this.#make({ t: 'call', do: 'request', to, type, body: 0, b: [body] }, nature, options);
  }

  send({ to, type, body }: Outgoing, options?: CallOptions): Promise<void> {
    const item = { t: 'call', do: 'send', to, type, session: this.#session, body: 0, b: [body] };
    return this.#make(item, 'change', options);
  }

  control<T>(op: string, args: object, nature: Nature, options?: WaitOptions): Promise<T> {
    return this.#make({ t: 'call', do: 'control', op, body: 0, b: [messageJson(args)] }, nature, options);
  }

  poll(item: Item, repetition: Repetition): Promise<Item> {
    return this.#open.make(() => item, repetition);
  }

  pause(time: number, signal: AbortSignal): Promise<void> {
    return sleep(time, signal);
  }

  #make<T>(item: Item, nature: Nature, { key, timeout: given, signal, ...others }: CallOptions = {}): Promise<T> {
    checkNoOthers(others, 'a call');
    const timeout = given === undefined ? this.#timeout : timeoutOf(given);
    if (key !== undefined) {
      if (checkString(key, 'the key') === '') throw new TypeError('the key must not be empty');
      item.key = key;
    } else if (nature === 'change') {
      // An actor remembers only a few senders, so the many browsers use keys instead of numbered sends.
      item.key = randomKey();
      if (item.do === 'request' && Number.isFinite(timeout)) item.generated = true;
    }
    return this.#repeat(item, nature, timeout, signal) as Promise<T>;
  }

  async #repeat(item: Item, nature: Nature, timeout: number, signal: AbortSignal | undefined): Promise<unknown> {
    signal?.throwIfAborted();
    const endsAt = performance.now() + timeout;
    const stop = new AbortController();
    const onAbort = () => stop.abort(signal!.reason);
    let lastFailure: unknown;
    const onTimeout = () => {
      const cause = this.#outage ?? lastFailure;
      const text = `no reply from '${item.to ?? item.op}' within ${timeout} ms`;
      stop.abort(new PosthornError('timeout', cause ? `${text}: ${cause}` : text));
    };
    // The node knows a refused send by its id, and refuses the later ones until it has come again.
    const id = item.do === 'send' ? ++this.#lastId : undefined;
    let copies = 0;
    const itemOf = () => {
      copies++;
      const left = Math.min(endsAt - performance.now(), nature === 'idempotent' ? resultPeriod : timeout);
      return item.do === 'request'
        ? { ...item, within: Number.isFinite(left) ? Math.max(Math.ceil(left), 1) : 0 }
        : item;
    };
    const timer = timeout < 2 ** 31 ? setTimeout(onTimeout, timeout) : undefined;
    const onUserChange = () => stop.abort(userChangedError(copies > 0));
    this.#onUserChange.add(onUserChange);
    signal?.addEventListener('abort', onAbort);
    try {
      for (;;) {
        const reply = await this.#open.make(itemOf, { signal: stop.signal }, id);
        const isEarly = reply.error === 'timeout' && nature === 'idempotent';
        // The caller must not take a call for undone if an earlier copy may have been handled.
        const isPassing = reply.error === 'unavailable' || (reply.error === 'overloaded' && copies > 1);
        if (!isEarly && !isPassing) return decodeReply(reply);
        lastFailure = isEarly ? undefined : reply.text;
        await sleep(retryDelay, stop.signal);
      }
    } catch (error) {
      throw copies > 1 && !stop.signal.aborted ? repeatedCallError(error, item, nature === 'query') : error;
    } finally {
      clearTimeout(timer);
      this.#onUserChange.delete(onUserChange);
      signal?.removeEventListener('abort', onAbort);
    }
  }

  #receive(item: Item): void {
    if (item.t === 'reply') {
      this.#open.onReply(item);
    } else if (item.t === 'welcome') {
      this.#outage = undefined;
      if (this.#account.update(item as Welcome)) for (const fail of this.#onUserChange) fail();
      this.#open.onWelcome();
      this.#ready.resolve();
      this.#report(true);
    }
  }

  #lost(error: PosthornError, isFinal: boolean): void {
    this.#outage = error.message;
    this.#open.onLost(error, isFinal);
    if (isFinal) this.#ready.reject(error);
    this.#report(false);
  }

  #report(isConnected: boolean): void {
    // An exception in the application's function must not end the reconnects.
    if (isConnected !== this.#isConnected) queueMicrotask(() => this.#onConnection?.(isConnected));
    this.#isConnected = isConnected;
  }
}

/** Encodes a message as the client in Node.js does. Throws if a part of it would come back changed. */
export function messageJson(message: unknown): string {
  if (message === undefined) return missingJson;
  return encodeJson(message, 'the message', {}, text => {
    throw new TypeError(text);
  });
}

/** A page on plain HTTP has no `crypto.randomUUID`. */
function randomKey(): string {
  return Array.from(crypto.getRandomValues(new Uint32Array(4)), part => part.toString(36).padStart(7, '0')).join('');
}
