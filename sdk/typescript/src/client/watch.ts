import { checkNoOthers } from '../arguments.js';
import type { Arguments, MessageOf, Outgoing, ReplyOf } from '../kind.js';
import type { Item } from '../wire/items.js';
import { type Poller, Polling, type PollingOptions } from './polling.js';
import { decodeReply } from './replies.js';

export interface WatchOptions extends PollingOptions {
  /** It is called whenever `isStale` changes. */
  onStale?: ((isStale: boolean) => void) | undefined;
}

/** One method for each query. */
export type Watcher<Queries> = {
  readonly [K in keyof Queries]: (
    ...args: Arguments<MessageOf<Queries[K]>, [options?: WatchOptions]>
  ) => Watch<ReplyOf<Queries[K]>>;
};

/** The result of a query, and each change of it. A slow consumer skips results, and never gets an older one. */
export class Watch<T = unknown> extends Polling<T> {
  readonly #item: Item;
  readonly #onStale: WatchOptions['onStale'];
  readonly #convert: (result: unknown) => unknown;
  #isDown = false;
  #isUnanswered = false;

  constructor(
    poller: Poller,
    { to, type, body }: Outgoing,
    { signal, onStale, ...others }: WatchOptions = {},
    convert = (result: unknown) => result,
  ) {
    checkNoOthers(others, 'a watch');
    super(poller, signal);
    this.#item = { t: 'call', do: 'watch', to, type, body: 0, b: [body] };
    this.#onStale = onStale;
    this.#convert = convert;
  }

  /** The last result may be outdated, because the connection is lost, or the actor has no worker or no leader. */
  get isStale(): boolean {
    return this.#isDown || this.#isUnanswered;
  }

  protected async *values(): AsyncGenerator<T> {
    const onOutage = (isDown: boolean) => this.#setStale(isDown, this.#isUnanswered);
    for (let after: unknown; ; ) {
      const reply = await this.poll({ ...this.#item, after }, onOutage);
      const result = reply.stale ? undefined : decodeReply(reply);
      after = reply.cursor;
      this.#setStale(false, reply.stale === true);
      if (!reply.stale) yield this.#convert(result) as T;
      if (reply.ended) return;
    }
  }

  #setStale(isDown: boolean, isUnanswered: boolean): void {
    const wasStale = this.isStale;
    this.#isDown = isDown;
    this.#isUnanswered = isUnanswered;
    if (this.isStale !== wasStale) this.#onStale?.(this.isStale);
  }
}

/** Watches the progress of the run `to`. It is `undefined` before the first report. */
export function watchProgress<T>(poller: Poller, to: string, options: WatchOptions | undefined): Watch<T | undefined> {
  return new Watch(poller, { to, type: 'progress', body: '{}' }, options, progress => progress ?? undefined);
}
