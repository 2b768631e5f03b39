import type { PosthornError } from '../errors.js';
import type { Item } from './items.js';

/** Carries the items of one worker or one client, over one connection after another. */
export interface Transport {
  /** Starts to connect. Each connection begins with `hello`, to which the transport adds the login. */
  open(hello: Item, receiver: Receiver): void;
  /** Is called only between `welcome` and `lost`. Throws a `RangeError` if the item fits no frame. */
  send(item: Item): void;
  /** Returns false if either side may have been silent for too long. An item or `lost` then follows. */
  isWithinSilenceLimit?(): boolean;
  /** Returns a new transport for each URL but the current one. They log nothing, and try again less often. */
  toOtherNodes?(): Transport[];
  /** Sends what is queued, and disconnects. The receiver is not called again. */
  close(): Promise<void>;
}

export interface Receiver {
  /** The first item of each connection is `welcome`. */
  receive(item: Item): void;
  /** The connection has ended, or could not be made. Another one follows unless `isFinal`. */
  lost(error: PosthornError, isFinal: boolean): void;
}
