import WebSocket from 'ws';
import { PosthornError } from '../errors.js';
import { FrameWriter, parseFrame } from './frames.js';
import { checkNodeVersion } from './handshake.js';
import type { Item, Welcome } from './items.js';
import { Silence } from './silence.js';

const upgradeTimeout = 5000;
const welcomeTimeout = 30_000;
const closeTimeout = 2000;

/** One WebSocket, from `hello` to its end, with its frames and heartbeats. */
export class Connection {
  /** Resolves with the reason for the end. Its code is `refused` if the same `hello` would fail again. */
  readonly ended: Promise<PosthornError>;
  readonly #socket: WebSocket;
  readonly #writer = new FrameWriter(frame => {
    this.#silence.onSent();
    this.#socket.send(frame);
  });
  readonly #silence: Silence;
  #reason: PosthornError | undefined;
  readonly #timer: NodeJS.Timeout;
  #flush: NodeJS.Immediate | undefined;

  constructor(
    url: URL,
    socketOptions: object | undefined,
    hello: Item,
    private readonly receive: (item: Item) => void,
  ) {
    this.#socket = new WebSocket(url.origin + url.pathname + url.search, 'posthorn.v1', {
      ...socketOptions,
      perMessageDeflate: false,
      handshakeTimeout: upgradeTimeout,
      maxPayload: 2 ** 31 - 1,
      // Masks protect caching proxies, and loopback has none. `ws` skips its loop over the bytes for a mask of zeros.
      generateMask: /^(127\.[\d.]+|localhost|\[::1\])$/.test(url.hostname) ? mask => mask.fill(0) : undefined,
    });
    this.#timer = setTimeout(() => this.#fail('the node did not answer the login'), welcomeTimeout);
    this.#silence = new Silence((hello.manifest ?? hello.joins) !== undefined, {
      heartbeat: () => {
        if (this.#socket.bufferedAmount === 0) this.#writer.flush();
      },
      expired: reason => this.#fail(reason),
    });
    this.#socket.on('upgrade', ({ socket }) =>
      this.#socket.once('open', () => {
        // A large frame on a slow link is not silence. This listener comes first, because the input may be outdated.
        socket.prependListener('data', () => this.#silence.onReceived());
        this.send({ ...hello, uptime: Math.round(process.uptime() * 1000) });
      }),
    );
    this.#socket.on('message', frame => this.#onFrame(frame as Buffer));
    this.#socket.on('error', (error: NodeJS.ErrnoException) => this.#fail(error.message || String(error.code)));
    this.ended = new Promise(resolve => {
      this.#socket.on('close', (_, text) => {
        clearTimeout(this.#timer);
        this.#silence.close();
        resolve(this.#reason ?? new PosthornError('unavailable', String(text) || 'the connection was closed'));
      });
    });
  }

  /** All items of one pass of the event loop leave together. */
  send(item: Item): void {
    this.#writer.add(item);
    this.#flush ??= setImmediate(this.#flushNow);
  }

  isWithinSilenceLimit(): boolean {
    return this.#silence.isWithinLimit() && !this.#reason && this.#socket.readyState === WebSocket.OPEN;
  }

  async close(): Promise<void> {
    this.#reason ??= new PosthornError('closed', 'the connection was closed');
    if (this.#flush) this.#flushNow();
    this.#socket.close(1000);
    const timer = setTimeout(() => this.#socket.terminate(), closeTimeout);
    await this.ended;
    clearTimeout(timer);
  }

  readonly #flushNow = (): void => {
    this.#flush = undefined;
    this.#writer.flush();
  };

  #onFrame(frame: Buffer): void {
    let items: Item[] = [];
    try {
      items = parseFrame(frame);
    } catch (error) {
      this.#fail(`the node sent a malformed frame: ${(error as Error).message}`);
    }
    for (const item of items.map(checkNodeVersion)) {
      if (item.t === 'error') this.#fail(String(item.text), item.retry === false ? 'refused' : 'unavailable');
      else if (item.t === 'welcome') this.#onWelcome(item as Welcome);
      else if (item.t === 'task') this.#silence.lower(item.silenceMax);
      if (this.#reason) return;
      this.receive(item);
    }
  }

  #onWelcome({ frameMax, bodyMax, silenceMax }: Welcome): void {
    this.#writer.jsonMax = bodyMax;
    this.#writer.frameMax = frameMax;
    clearTimeout(this.#timer);
    this.#silence.begin(silenceMax);
  }

  #fail(text: string, code: 'unavailable' | 'refused' = 'unavailable'): void {
    this.#reason ??= new PosthornError(code, text);
    this.#socket.terminate();
  }
}
