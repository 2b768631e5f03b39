import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { checkNoOthers } from '../arguments.js';
import { milliseconds } from '../duration.js';
import { PosthornError } from '../errors.js';
import { type Log, logToStderr } from '../log.js';
import { addressOptions } from './addresses.js';
import { Connection } from './connection.js';
import { isRefusedLogin } from './handshake.js';
import type { Item } from './items.js';
import { type ConnectionOptions, firstAttemptOf, hasTokenSource, loginOf, tlsOf, urlsOf } from './settings.js';
import { TokenRenewal } from './token-renewal.js';
import type { Receiver, Transport } from './transport.js';

const retryMin = 25;
const mainRetries = { growth: 1.5, max: 2000 };
/** Nothing waits for a direct connection, and its URL may never accept one. */
const directRetries = { growth: 4, max: 30_000 };

/** Keeps a WebSocket to one of the nodes, and moves to the next when it ends. */
export class SocketTransport implements Transport {
  readonly #options: ConnectionOptions;
  readonly #urls: URL[];
  readonly #log: Log;
  #closing = new AbortController();
  /** The failures since the last `welcome`, so that each is logged once. */
  readonly #failures = new Map<URL, string>();
  #connection: Connection | undefined;
  #url: URL | undefined;
  #connectTimer: NodeJS.Timeout | undefined;

  /** @param hasLoggedIn says that another connection has shown these options to be right. */
  constructor(
    options: ConnectionOptions,
    private hasLoggedIn = false,
    private readonly retries = mainRetries,
  ) {
    const { url, spread, user, password, token, tls, name, connectTimeout, log, ...others } = options;
    checkNoOthers(others, 'a connection');
    this.#options = options;
    this.#urls = urlsOf(options);
    this.#log = log ?? logToStderr;
    if (tls && this.#urls.some(one => one.protocol !== 'wss:'))
      throw new TypeError("the option 'tls' needs wss:// URLs");
  }

  open(hello: Item, receiver: Receiver): void {
    const { name = process.env.POSTHORN_PROCESS || `${hostname()}:${process.pid}`, connectTimeout } = this.#options;
    // A client may open its transport again after `close`.
    this.#closing = new AbortController();
    if (connectTimeout !== undefined) {
      this.#connectTimer = setTimeout(
        () => {
          const reasons = this.#urls.map(url => `${url.origin} (${this.#failures.get(url) ?? 'no answer'})`);
          void this.close();
          receiver.lost(new PosthornError('unavailable', `cannot connect to ${reasons.join(' or ')}`), true);
        },
        Math.min(milliseconds(connectTimeout), 2 ** 31 - 1),
      );
    }
    void this.#stayConnected({ ...hello, name, sdk: 'typescript' }, receiver);
  }

  send(item: Item): void {
    this.#connection?.send(item);
  }

  isWithinSilenceLimit(): boolean {
    return this.#connection?.isWithinSilenceLimit() ?? false;
  }

  toOtherNodes(): Transport[] {
    const others = new Set(this.#urls.map(url => url.href).filter(href => href !== this.#url?.href));
    const options = { ...this.#options, connectTimeout: undefined, log() {} };
    return [...others].map(url => new SocketTransport({ ...options, url: [url] }, true, directRetries));
  }

  async close(): Promise<void> {
    clearTimeout(this.#connectTimer);
    this.#closing.abort();
    await this.#connection?.close();
  }

  async #stayConnected(hello: Item, receiver: Receiver): Promise<void> {
    const { signal } = this.#closing;
    for (let attempt = firstAttemptOf(this.#options), delay = retryMin; !signal.aborted; attempt++) {
      const url = this.#urls[attempt % this.#urls.length]!;
      const startedAt = performance.now();
      const error = await this.#connect(url, Math.floor(attempt / this.#urls.length), hello, receiver).catch(
        cause => new PosthornError('unavailable', String(cause)),
      );
      if (signal.aborted) return;
      receiver.lost(error, error.code === 'refused');
      if (error.code === 'refused' || signal.aborted) return this.close();
      if (this.#failures.get(url) !== error.message)
        this.#log(`no connection to ${url.origin}: ${error.message}; trying again`);
      this.#failures.set(url, error.message);
      const { growth, max } = this.retries;
      delay = performance.now() - startedAt > max ? retryMin : Math.min(delay * growth, max);
      await sleep(delay * (0.5 + Math.random() / 2), undefined, { signal }).catch(() => {});
    }
  }

  /** Returns when the connection has ended. */
  async #connect(url: URL, firstAddress: number, hello: Item, receiver: Receiver): Promise<PosthornError> {
    const { signal } = this.#closing;
    const login = await loginOf(this.#options, url, signal);
    signal.throwIfAborted();
    const socketOptions = { ...tlsOf(this.#options, url), ...addressOptions(firstAddress) };
    const source = async () => (await loginOf(this.#options, url, signal)).token;
    const renewal = hasTokenSource(this.#options, url)
      ? new TokenRenewal(login.token, source, item => this.send(item), this.#log)
      : undefined;
    this.#connection = new Connection(url, socketOptions, { ...hello, ...login }, item => {
      if (item.t === 'welcome') this.#onWelcome(url);
      renewal?.receive(item);
      receiver.receive(item);
    });
    const error = await this.#connection.ended;
    renewal?.close();
    // The source has had a valid token before, so its next one may be valid again.
    const isStaleToken = renewal && this.hasLoggedIn && isRefusedLogin(error);
    return isStaleToken ? new PosthornError('unavailable', error.message) : error;
  }

  #onWelcome(url: URL): void {
    clearTimeout(this.#connectTimer);
    this.hasLoggedIn = true;
    this.#url = url;
    if (this.#failures.size > 0) this.#log(`connected to ${url.origin}`);
    this.#failures.clear();
  }
}
