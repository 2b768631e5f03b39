import { checkInteger, checkString } from '../arguments.js';
import { handled } from '../errors.js';
import { invalidValue } from '../invalid-values.js';
import { fromExactJson } from '../json-text.js';
import { type Item, textAt } from '../wire/items.js';
import { type MapValues, type MapWriter, mapValueJson } from './map-values.js';
import type { ActorMap, PageOptions } from './maps.js';

interface MapOwner {
  read(fields: object): Promise<Item>;
  record(effect: { do: string; [field: string]: unknown }, body?: string): void;
}

const keySizeMax = 200;
const pageSize = 100;
const readCountMax = 1000;

/** A map as one turn sees it: the node's entries, overlaid with the turn's own writes. */
export class TurnMap implements ActorMap<unknown>, MapWriter {
  /** A deleted key has the value `undefined`. */
  readonly #writes = new Map<string, string | undefined>();
  #isCleared = false;

  constructor(
    private readonly turn: MapOwner,
    readonly name: string,
    /** A query has none, because it stores nothing. */
    private readonly values: MapValues | undefined,
  ) {}

  set(key: string, value: unknown): void {
    const json = mapValueJson(value, this.name);
    this.put(checkKey(key), json);
    this.values?.write(this, key, value, json);
  }

  put(key: string, json: string): void {
    this.turn.record({ do: 'put', map: this.name, key }, json);
    this.#writes.set(key, json);
  }

  delete(key: string): void {
    this.turn.record({ do: 'erase', map: this.name, key: checkKey(key) });
    this.#writes.set(key, undefined);
    this.values?.write(this, key);
  }

  clear(): void {
    this.turn.record({ do: 'clear', map: this.name });
    this.#writes.clear();
    this.#isCleared = true;
    this.values?.clear(this);
  }

  get(key: string): Promise<unknown> {
    this.values?.limitMemory();
    if (this.#writes.has(checkKey(key)) || this.#isCleared)
      return Promise.resolve(this.#valueOf(key, this.#writes.get(key)));
    return handled(
      this.turn.read({ what: 'get', map: this.name, key }).then(value => this.#valueOf(key, textAt(value, value.body))),
    );
  }

  page({ after = '', count = pageSize }: PageOptions = {}): Promise<[string, unknown][]> {
    this.values?.limitMemory();
    return handled(this.#page(checkString(after, "'after'"), checkInteger(count, "'count'")));
  }

  async *[Symbol.asyncIterator](): AsyncIterator<[string, unknown]> {
    for (let after: string | undefined = ''; after !== undefined; ) {
      const entries = await this.page({ after });
      after = entries[pageSize - 1]?.[0];
      yield* entries;
    }
  }

  #valueOf(key: string, json: string | undefined): unknown {
    if (!this.values) return fromExactJson(json);
    const isCurrent = this.#writes.has(key) ? this.#writes.get(key) === json : !this.#isCleared;
    return this.values.read(this, key, json, isCurrent);
  }

  async #page(after: string, count: number): Promise<[string, unknown][]> {
    const own = new Map([...this.#writes].filter(([key]) => compareBytes(key, after) > 0));
    const stored = this.#isCleared ? [] : await this.#storedEntries(after, count, own);
    return [...stored, ...own]
      .filter(([, json]) => json !== undefined)
      .sort(([a], [b]) => compareBytes(a, b))
      .slice(0, count)
      .map(([key, json]) => [key, this.#valueOf(key, json)]);
  }

  /** Returns at least `count` entries that are not hidden, if there are as many. */
  async #storedEntries(start: string, count: number, hidden: Map<string, unknown>) {
    const entries: [string, string | undefined][] = [];
    let after = start || undefined;
    do {
      const wanted = Math.min(count - entries.length + hidden.size, readCountMax);
      const value = await this.turn.read({ what: 'page', map: this.name, after, count: wanted });
      const keys = value.keys as string[];
      for (const [index, key] of keys.entries()) {
        if (!hidden.has(key)) entries.push([key, textAt(value, index)]);
      }
      after = value.more ? keys.at(-1) : undefined;
    } while (after !== undefined && entries.length < count);
    return entries;
  }
}

function checkKey(key: string): string {
  const size = Buffer.byteLength(checkString(key, 'the key'));
  if (size === 0 || size > keySizeMax)
    throw invalidValue(new RangeError(`a key must have 1 to ${keySizeMax} bytes, but has ${size}`));
  return key;
}

// UTF-8 sorts by code point, while `<` compares UTF-16 code units.
function compareBytes(a: string, b: string): number {
  let at = 0;
  while (at < a.length && a[at] === b[at]) at++;
  return (a.codePointAt(at) ?? -1) - (b.codePointAt(at) ?? -1);
}
