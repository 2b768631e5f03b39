// The objects that a turn has read from its maps, or has passed to `set`. The turn stores later changes to them.

import { createHash } from 'node:crypto';
import { toJson } from '../json.js';
import { fromExactJson } from '../json-text.js';
import { isDate, isPlain, objectsIn } from '../plain-data.js';

export interface MapWriter {
  readonly name: string;
  put(key: string, json: string): void;
}

interface Entry {
  readonly map: MapWriter;
  readonly key: string;
  readonly value: object;
  /** The node's JSON, if the value was made from it. A read that is still open may bring it again. */
  readonly source: string | undefined;
  /** The value as the map has it at present. */
  json: string;
  /** False if the code has only passed the object to `set`. */
  isRead: boolean;
}

/** A turn may visit all entries of a large map, and must not keep them in memory. */
const readSizeMax = 8 << 20;
const entrySize = 100;
const storedEarly =
  'a value of a map is read only, because its turn has since read more than 8 MiB: change it earlier, or get it again';
const refuseChange = () => {
  throw new TypeError(storedEarly);
};
/** `Object.freeze` does not keep these methods from changing a date. */
const dateSetters = Object.fromEntries(
  Object.getOwnPropertyNames(Date.prototype)
    .filter(name => name.startsWith('set'))
    .map(name => [name, { value: refuseChange }]),
);

export function mapValueJson(value: unknown, map: string): string {
  return toJson(value, `the value for the map '${map}'`, { isStored: true });
}

export class MapValues {
  readonly #entries = new Map<string, Entry>();
  /** The last entry for which each object was passed to `set`. */
  readonly #given = new Map<object, Entry>();
  /** Walks through the entries from the oldest, and sees those that are added later. */
  readonly #oldest = this.#entries.values();
  #readSize = 0;
  /** The hashes of the bytes in frozen values. Bytes cannot be frozen. */
  #frozenBytes: Map<Uint8Array, string> | undefined;

  constructor(private readonly turn: { readonly state: object }) {}

  get all(): object[] {
    return Array.from(this.#entries.values(), ({ value }) => value);
  }

  /** Returns the value of `json`. `isCurrent` is false if the turn has written the key since it began this read. */
  read(map: MapWriter, key: string, json: string | undefined, isCurrent: boolean): unknown {
    const known = this.#entries.get(placeOf(map, key));
    if (known && json !== undefined && (known.json === json || known.source === json)) {
      known.isRead = true;
      return known.value;
    }
    const value = fromExactJson(json);
    if (!isCurrent || typeof value !== 'object' || value === null) return value;
    this.#entries.set(placeOf(map, key), { map, key, value, source: json, json: json!, isRead: true });
    this.#readSize += json!.length + entrySize;
    return value;
  }

  /** Follows a `set`, or a `delete` if there is no value. */
  write(map: MapWriter, key: string, value?: unknown, json?: string): void {
    const known = this.#entries.get(placeOf(map, key));
    if (known && known.value === value) return void Object.assign(known, { json });
    this.#remove(known);
    if (typeof value !== 'object' || value === null) return;
    // Code may fill one object again for each key.
    const earlier = this.#given.get(value);
    if (!earlier?.isRead) this.#remove(earlier);
    const entry = { map, key, value, source: undefined, json: json!, isRead: false };
    this.#entries.set(placeOf(map, key), entry);
    this.#given.set(value, entry);
  }

  clear(map: MapWriter): void {
    for (const entry of this.#entries.values()) if (entry.map === map) this.#remove(entry);
  }

  /** Stores the oldest values that were read, and freezes them, so that a later change throws. Call it before a read. */
  limitMemory(): void {
    while (this.#readSize > readSizeMax) {
      const entry: Entry = this.#oldest.next().value!;
      if (entry.source === undefined) continue;
      const json = changedJson(entry);
      if (json) entry.map.put(entry.key, json);
      this.#remove(entry);
      for (const part of objectsIn(entry.value)) this.#freeze(part);
    }
  }

  storeChanges(): void {
    for (const [bytes, hash] of this.#frozenBytes ?? []) if (hashOf(bytes) !== hash) refuseChange();
    let inState: Set<object> | undefined;
    for (const entry of this.#entries.values()) {
      const json = changedJson(entry);
      if (!json) continue;
      if (entry.source === undefined) {
        // A map may keep earlier versions of the state, which must not change with it.
        inState ??= objectsIn(this.turn.state);
        if (inState.has(entry.value) && !entry.isRead) continue;
        if ([...objectsIn(entry.value)].some(part => inState!.has(part))) {
          const text = `a value of the map '${entry.map.name}' shares an object with the state, and has changed since \`set\``;
          throw new TypeError(`${text}: pass a copy from structuredClone(), or call \`set\` after the change`);
        }
      }
      entry.map.put(entry.key, json);
      entry.json = json;
    }
  }

  #freeze(part: object): void {
    if (isPlain(part)) Object.freeze(part);
    else if (isDate(part)) Object.defineProperties(part, dateSetters);
    else if (part instanceof Uint8Array) this.#frozenBytes = (this.#frozenBytes ?? new Map()).set(part, hashOf(part));
  }

  #remove(entry: Entry | undefined): void {
    if (!entry) return;
    this.#entries.delete(placeOf(entry.map, entry.key));
    if (this.#given.get(entry.value) === entry) this.#given.delete(entry.value);
    if (entry.source !== undefined) this.#readSize -= entry.source.length + entrySize;
  }
}

function hashOf(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('base64');
}

function placeOf(map: MapWriter, key: string): string {
  return `${map.name}\0${key}`;
}

function changedJson({ map, value, json }: Entry): string | undefined {
  const now = mapValueJson(value, map.name);
  // Another language may have written the same value in another form.
  return now === json || now === mapValueJson(fromExactJson(json), map.name) ? undefined : now;
}
