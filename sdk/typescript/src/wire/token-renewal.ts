import type { Log } from '../log.js';
import type { Item } from './items.js';

const delayMin = 100;
const retryMin = 1000;
const retryMax = 60_000;
const sourceTimeout = 30_000;

/** Replaces the token of one connection when half of its time has passed, and tries again until it expires. */
export class TokenRenewal {
  /** The token in force. */
  #token: string | undefined;
  /** The token that the node has not answered yet. */
  #offered: string | undefined;
  #expiresAt = Number.POSITIVE_INFINITY;
  #retryDelay = retryMin;
  #lastFailure: string | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(
    token: string | undefined,
    private readonly source: () => Promise<string | undefined>,
    private readonly send: (item: Item) => void,
    private readonly log: Log,
  ) {
    this.#token = token;
  }

  /** Takes each item of the connection. */
  receive(item: Item): void {
    if (item.t === 'welcome') this.#onAccepted(item.tokenExpiresIn);
    if (item.t !== 'token' || this.#offered === undefined) return;
    if (item.error === undefined) {
      this.#token = this.#offered;
      this.#onAccepted(item.expiresIn);
    } else {
      this.#onFailure(`the node refused it: ${item.error}`);
      this.#retry();
    }
    this.#offered = undefined;
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
  }

  #onAccepted(expiresIn: unknown): void {
    if (this.#lastFailure) this.log('the token was renewed');
    this.#lastFailure = undefined;
    this.#retryDelay = retryMin;
    if (typeof expiresIn !== 'number') return;
    this.#expiresAt = performance.now() + expiresIn;
    this.#askAfter(expiresIn / 2);
  }

  #onFailure(reason: string): void {
    if (reason !== this.#lastFailure) this.log(`cannot renew the token: ${reason}; trying again`);
    this.#lastFailure = reason;
  }

  #retry(): void {
    this.#askAfter(this.#retryDelay);
    this.#retryDelay = Math.min(this.#retryDelay * 2, retryMax);
  }

  /** The delays shrink towards the expiry, because a source may have a new token only shortly before it. */
  #askAfter(delay: number): void {
    const halfOfRest = (this.#expiresAt - performance.now()) / 2;
    const time = Math.max(Math.min(delay, halfOfRest > 0 ? halfOfRest : delay, 2 ** 31 - 1), delayMin);
    clearTimeout(this.#timer);
    if (!this.#isClosed) this.#timer = setTimeout(() => void this.#ask(), time).unref();
  }

  async #ask(): Promise<void> {
    // A source that does not answer is asked again. Its late answer still counts, unless another one was faster.
    this.#askAfter(sourceTimeout);
    const replaced = this.#token;
    const isOutdated = () => this.#isClosed || this.#offered !== undefined || this.#token !== replaced;
    try {
      const token = await this.source();
      if (isOutdated()) return;
      if (typeof token !== 'string' || token === '') throw new TypeError('the new token is empty or not a string');
      if (token === this.#token) return this.#retry();
      this.send({ t: 'token', token });
      this.#offered = token;
      clearTimeout(this.#timer);
    } catch (error) {
      if (isOutdated()) return;
      this.#onFailure(String(error));
      this.#retry();
    }
  }
}
