import { wellFormed } from '../json-text.js';
import { contains } from '../plain-data.js';

/** The place of a value in a map, as of a moment in the turn. */
export interface Entry {
  readonly map: string;
  readonly key: string;
  readonly json: string;
  /** The number of effects that the turn had then. */
  readonly effectCount: number;
}

/** A turn may visit all entries of a large map, and must not keep them in memory. */
const countMax = 1000;

/** The objects that a turn has read from its maps or written to them. A later change to one is not stored. */
export class MapCopies {
  readonly #entries = new Map<object, Entry>();

  add(value: unknown, entry: Entry): void {
    if (typeof value !== 'object' || value === null) return;
    if (this.#entries.size < countMax || this.#entries.has(value)) this.#entries.set(value, entry);
  }

  /** Returns the name of a map whose value has changed, without a later write of its key, and is not in the state. */
  findLostChange(effects: readonly Record<string, unknown>[], state: object): string | undefined {
    let lastWrites: Map<string, number> | undefined;
    for (const [value, { map, key, json, effectCount }] of this.#entries) {
      if (!hasChanged(value, json)) continue;
      lastWrites ??= new Map(effects.map((effect, index) => [placeOf(effect.do, effect.map, effect.key), index]));
      const places = [placeOf('put', map, key), placeOf('erase', map, key), placeOf('clear', map), placeOf('forget')];
      if (!places.some(place => (lastWrites!.get(place) ?? -1) >= effectCount) && !contains(state, value)) return map;
    }
    return undefined;
  }
}

function placeOf(action: unknown, map?: unknown, key?: unknown): string {
  return JSON.stringify([action, map, key]);
}

function hasChanged(value: object, json: string): boolean {
  try {
    const now = wellFormed(JSON.stringify(value));
    // Another language may have written the same value in another form.
    return now !== json && now !== wellFormed(JSON.stringify(JSON.parse(json)));
  } catch {
    return true;
  }
}
