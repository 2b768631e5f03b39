import { PosthornError } from '../errors.js';
import { Pending } from '../pending.js';
import { checkNodeVersion } from '../wire/handshake.js';
import type { Item, Welcome } from '../wire/items.js';
import { decodeFrame, encodeFrame } from './frames.js';

/** The class `WebSocket` of a browser, or one that is like it. */
export type SocketClass = new (url: string, protocol: string) => object;

interface Socket {
  binaryType: string;
  onopen: (() => void) | null;
  onmessage: ((event: { data: ArrayBuffer }) => void) | null;
  onerror: (() => void) | null;
  onclose: (() => void) | null;
  send(frame: Uint8Array): void;
  close(): void;
}

const openTimeout = 5000;
const welcomeTimeout = 30_000;
/** The share of the silence limit after which a heartbeat is due. */
const heartbeatShare = 0.2;

/** One WebSocket, from `hello` to its end, with its heartbeats. */
export class Connection {
  readonly #ended = new Pending<PosthornError>();
  readonly #socket: Socket;
  #hasEnded = false;
  #frameMax = Number.POSITIVE_INFINITY;
  #silenceMax = Number.POSITIVE_INFINITY;
  #sentAt = 0;
  #receivedAt = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(
    socketClass: SocketClass,
    url: string,
    hello: Item,
    private readonly receive: (item: Item) => void,
  ) {
    const socket = new socketClass(url, 'posthorn.v1') as Socket;
    this.#socket = socket;
    socket.binaryType = 'arraybuffer';
    socket.onopen = () => {
      this.#setTimer(welcomeTimeout, () => this.end('the node did not answer the login'));
      this.send(hello);
    };
    socket.onmessage = ({ data }) => this.#onFrame(data);
    // A browser does not tell a page why a connection has failed.
    socket.onerror = socket.onclose = () => this.end('the connection has failed or was closed');
    this.#setTimer(openTimeout, () => this.end('no answer'));
  }

  /** Resolves with the reason for the end. Its code is `refused` if the same `hello` would fail again. */
  get ended(): Promise<PosthornError> {
    return this.#ended.promise;
  }

  /** Sends a heartbeat if there is no item. Throws a `RangeError` if the node would close the connection for its size. */
  send(item?: Item): void {
    const frame = encodeFrame(item);
    if (frame.length > this.#frameMax)
      throw new RangeError(`the call has ${frame.length} bytes, but the node accepts at most ${this.#frameMax}`);
    if (this.#hasEnded) return;
    this.#sentAt = performance.now();
    this.#socket.send(frame);
  }

  /** It does not wait for the closing handshake, which takes long on a dead link. */
  end(text: string, code: 'unavailable' | 'refused' = 'unavailable'): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    clearTimeout(this.#timer);
    this.#socket.onopen = this.#socket.onmessage = null;
    this.#socket.close();
    this.#ended.resolve(new PosthornError(code, text));
  }

  #onFrame(frame: ArrayBuffer): void {
    this.#receivedAt = performance.now();
    // A background tab runs its timers only once a minute, but gets its messages at once.
    this.#sendDueHeartbeat();
    let items: Item[] = [];
    try {
      items = decodeFrame(frame);
    } catch {
      this.end('the node sent a malformed frame');
    }
    for (const item of items.map(checkNodeVersion)) {
      if (item.t === 'error') this.end(String(item.text), item.retry === false ? 'refused' : 'unavailable');
      if (this.#hasEnded) return;
      if (item.t === 'welcome') this.#onWelcome(item as Welcome);
      this.receive(item);
    }
  }

  #onWelcome({ frameMax, silenceMax }: Welcome): void {
    this.#frameMax = frameMax;
    clearTimeout(this.#timer);
    if (!silenceMax) return;
    this.#silenceMax = silenceMax;
    this.#tick();
  }

  #tick(): void {
    if (performance.now() - this.#receivedAt > this.#silenceMax) {
      this.end(`the node was silent for ${this.#silenceMax} ms`);
    } else {
      this.#sendDueHeartbeat();
      this.#setTimer((this.#silenceMax * heartbeatShare) / 2, () => this.#tick());
    }
  }

  #sendDueHeartbeat(): void {
    if (performance.now() - this.#sentAt >= this.#silenceMax * heartbeatShare) this.send();
  }

  #setTimer(time: number, run: () => void): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(run, time);
  }
}
