import { PosthornError } from '../errors.js';
import type { Item } from '../wire/items.js';
import type { Transport } from '../wire/transport.js';

export interface Repetition {
  /** Ends the wait. */
  readonly signal: AbortSignal;
  /** Reports the loss of the connection, and its return. */
  readonly onOutage?: (isDown: boolean) => void;
}

interface OpenCall extends Repetition {
  readonly itemOf: () => Item;
  readonly settle: (reply: Item | undefined, error?: unknown) => void;
  /** The node has the call as a watch or a read, which it keeps until a `cancel`. */
  isPolling: boolean;
}

/** Sends each call again after a reconnect, until it has a reply. It has no timers, and a browser also uses it. */
export class RepeatedCalls {
  readonly #open = new Map<number, OpenCall>();
  #isConnected = false;
  #isDown = false;
  #end: PosthornError | undefined;

  constructor(
    private readonly transport: Pick<Transport, 'send'>,
    private readonly nextId: () => number,
  ) {}

  get size(): number {
    return this.#open.size;
  }

  /** Resolves with the `reply` item. `itemOf` is called for each copy of the call. An earlier `id` keeps its place. */
  make(itemOf: () => Item, { signal, onOutage }: Repetition, id = this.nextId()): Promise<Item> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      if (this.#end) throw new PosthornError(this.#end.code, this.#end.message);
      const onAbort = () => {
        if (call.isPolling) this.transport.send({ t: 'cancel', id });
        settle(undefined, signal.reason);
      };
      const settle: OpenCall['settle'] = (reply, error) => {
        this.#open.delete(id);
        signal.removeEventListener('abort', onAbort);
        if (reply) resolve(reply);
        else reject(error);
      };
      const call = { itemOf, signal, onOutage, settle, isPolling: false };
      this.#open.set(id, call);
      signal.addEventListener('abort', onAbort);
      if (this.#isConnected || this.#isDown) this.#send(id, call);
    });
  }

  onWelcome(): void {
    this.#isConnected = true;
    this.#isDown = false;
    for (const [id, call] of [...this.#open].sort(([a], [b]) => a - b)) if (this.#open.has(id)) this.#send(id, call);
  }

  onReply(reply: Item): void {
    this.#open.get(reply.id as number)?.settle(reply);
  }

  onLost(error: PosthornError, isFinal: boolean): void {
    this.#isConnected = false;
    this.#isDown = true;
    if (isFinal) this.#end ??= error;
    for (const call of this.#open.values()) call.isPolling = false;
    for (const [id, call] of [...this.#open]) {
      if (isFinal) call.settle(undefined, error);
      else if (this.#open.has(id)) this.#send(id, call);
    }
  }

  /** Without a connection, it only reports the outage. */
  #send(id: number, call: OpenCall): void {
    try {
      if (this.#isConnected) {
        const item = call.itemOf();
        this.transport.send({ ...item, id });
        call.isPolling = item.do === 'watch' || item.do === 'read';
      }
      call.onOutage?.(this.#isDown);
    } catch (error) {
      call.settle(undefined, error instanceof RangeError ? new PosthornError('invalid', error.message) : error);
    }
  }
}
