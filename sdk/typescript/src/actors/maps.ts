import type { Stored } from '../json.js';

/** The declaration of a map with values of the type `V`. */
export interface MapOf<V> {
  /** Carries the type. It does not exist at run time. */
  readonly '~value'?: [V];
}

/** Declares a map: a collection of an actor that is stored entry by entry, and so may be large. */
export function map<V>(): MapOf<V> {
  return {};
}

export interface PageOptions {
  /** The page starts after this key. */
  after?: string;
  /** Only the last page has fewer entries. Default: 100. */
  count?: number;
}

/** Keys have 1 to 200 bytes, and sort by their bytes in UTF-8. `for await` visits all entries. */
export interface ReadonlyActorMap<V> extends AsyncIterable<[key: string, value: Stored<V>]> {
  /** In a turn, each read of a key returns the same object, and a change to it is stored. */
  get(key: string): Promise<Stored<V> | undefined>;
  page(options?: PageOptions): Promise<[key: string, value: Stored<V>][]>;
}

/** Writes are committed with the turn, and its own reads see them at once. */
export interface ActorMap<V> extends ReadonlyActorMap<V> {
  set(key: string, value: V): void;
  delete(key: string): void;
  clear(): void;
}
