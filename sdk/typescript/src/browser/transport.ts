import { checkNoOthers, checkString } from '../arguments.js';
import { type Duration, milliseconds } from '../duration.js';
import { PosthornError } from '../errors.js';
import { sleep } from '../sleep.js';
import { isRefusedLogin } from '../wire/handshake.js';
import type { Item } from '../wire/items.js';
import { type TokenSource, tokenOf } from '../wire/token-source.js';
import type { Receiver, Transport } from '../wire/transport.js';
import { Connection, type SocketClass } from './connection.js';

export interface ConnectionOptions {
  /** One or more nodes, which are tried in turn. A path such as `/ws` is on the host of the page. */
  url: string | readonly string[];
  /** A call token. A function is called for each connection. With a string, the client ends when the token expires. */
  token: string | TokenSource;
  /** How long to try the first connection. Default: 10 s. */
  connectTimeout?: Duration;
  /** Default: the global class. Node.js 20 has none. */
  WebSocket?: SocketClass;
}

const retryMin = 100;
const retryMax = 5000;

/** Keeps a WebSocket to one of the nodes, and moves to the next when it ends. */
export class BrowserTransport implements Transport {
  readonly #urls: string[];
  readonly #token: ConnectionOptions['token'];
  readonly #connectTimeout: number;
  readonly #socketClass: SocketClass;
  readonly #closing = new AbortController();
  #connection: Connection | undefined;
  #connectTimer: ReturnType<typeof setTimeout> | undefined;
  #hasLoggedIn = false;
  #lastFailure = 'no answer';

  constructor({ url, token, connectTimeout = '10s', WebSocket, ...others }: ConnectionOptions) {
    checkNoOthers(others, 'a connection');
    this.#urls = [url].flat().map(socketUrlOf);
    if (this.#urls.length === 0) throw new TypeError('the list of URLs is empty');
    this.#token = typeof token === 'function' ? token : checkString(token, "'token'");
    this.#connectTimeout = Math.min(milliseconds(connectTimeout), 2 ** 31 - 1);
    this.#socketClass = WebSocket ?? Reflect.get(globalThis, 'WebSocket');
    if (!this.#socketClass) throw new TypeError("this runtime has no WebSocket: pass the option 'WebSocket'");
  }

  open(hello: Item, receiver: Receiver): void {
    this.#connectTimer = setTimeout(() => {
      void this.close();
      const text = `cannot connect to ${this.#urls.join(' or ')}: ${this.#lastFailure}`;
      receiver.lost(new PosthornError('unavailable', text), true);
    }, this.#connectTimeout);
    void this.#stayConnected(hello, receiver);
  }

  send(item: Item): void {
    this.#connection?.send(item);
  }

  async close(): Promise<void> {
    clearTimeout(this.#connectTimer);
    this.#closing.abort();
    this.#connection?.end('the client is closed');
  }

  async #stayConnected(hello: Item, receiver: Receiver): Promise<void> {
    const { signal } = this.#closing;
    for (let attempt = 0, delay = retryMin; !signal.aborted; attempt++) {
      let welcomedAt = Number.POSITIVE_INFINITY;
      const error = await this.#connect(this.#urls[attempt % this.#urls.length]!, hello, item => {
        if (item.t === 'welcome') {
          clearTimeout(this.#connectTimer);
          this.#hasLoggedIn = true;
          welcomedAt = performance.now();
        }
        receiver.receive(item);
      }).catch(cause => new PosthornError('unavailable', String(cause)));
      if (signal.aborted) return;
      // The function has returned a valid token before, so its next one may be valid again.
      const mayRenew = typeof this.#token === 'function' && this.#hasLoggedIn && isRefusedLogin(error);
      const isFinal = error.code === 'refused' && !mayRenew;
      this.#lastFailure = error.message;
      if (isFinal) void this.close();
      receiver.lost(error, isFinal);
      // A token may last only a second, so a short connection also counts as a success.
      delay = performance.now() - welcomedAt > 5 * retryMin ? retryMin : Math.min(delay * 1.5, retryMax);
      await sleep(delay * (0.5 + Math.random() / 2), signal).catch(() => {});
    }
  }

  /** Returns when the connection has ended. */
  async #connect(url: string, hello: Item, receive: (item: Item) => void): Promise<PosthornError> {
    // Without a token, the node might log the client in as its anonymous user.
    const token = checkString(await tokenOf(this.#token, this.#closing.signal), 'the token');
    if (!token) throw new TypeError('the token is empty');
    this.#closing.signal.throwIfAborted();
    this.#connection = new Connection(this.#socketClass, url, { ...hello, token }, receive);
    return this.#connection.ended;
  }
}

function socketUrlOf(given: string): string {
  const text = checkString(given, "'url'");
  const page = (globalThis as { location?: { href: string; protocol: string } }).location;
  const scheme = page?.protocol === 'https:' ? 'wss://' : 'ws://';
  const url = new URL(text.startsWith('/') || text.includes('://') ? text : scheme + text, page?.href);
  const origin = url.origin.replace(/^http/, 'ws');
  if (!/^wss?:/.test(origin)) throw new TypeError(`invalid URL '${text}': use ws://HOST:PORT or wss://HOST:PORT`);
  return origin + (url.pathname === '/' ? '/ws' : url.pathname) + url.search;
}
