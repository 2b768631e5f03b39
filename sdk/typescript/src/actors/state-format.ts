import { isDeepStrictEqual } from 'node:util';
import { checkInteger } from '../arguments.js';
import { describeChange, toJson } from '../json.js';
import { hasGetter } from '../plain-data.js';
import type { Site } from '../strict.js';

/** This field of a stored state lists the fields that a turn has cleared, so that they do not get their defaults again. */
export const clearedField = 'posthorn.cleared';

/** A state as the code sees it. */
export interface ParsedState {
  readonly state: object;
  readonly cleared: readonly string[];
}

/** A declared field that the migrations drop, or to which they give `undefined` in place of a value. */
export interface Loss {
  readonly field: string;
  readonly cause: 'dropped' | 'undefined';
}

const none: readonly string[] = [];

/** Reads and writes the states of one kind, with their defaults and migrations. */
export class StateFormat {
  readonly #initial: string;
  readonly #defaults: [field: string, json: string][];
  readonly #fields: readonly string[];

  constructor(
    readonly given: object = {},
    readonly version = 0,
    private readonly migrations: Record<number, (old: unknown) => object> = {},
  ) {
    checkInteger(version, 'the version', 0);
    this.#initial = this.#encode(given, 'the state');
    this.#defaults = Object.entries(JSON.parse(this.#initial)).map(([field, value]) => [field, JSON.stringify(value)]);
    this.#fields = this.#defaults.map(([field]) => field);
    for (const target of Object.keys(migrations)) {
      if (checkInteger(Number(target), 'the version of a migration') <= version) continue;
      throw new RangeError(`there is a migration to version ${target}, but the kind has version ${version}`);
    }
  }

  get hasDefaults(): boolean {
    return this.#fields.length > 0;
  }

  /** Says why the first turn would not get the initial state as it is written. */
  flawOfInitial(): string | undefined {
    if (hasGetter(this.given))
      return 'the initial state has a getter, which becomes a constant: use a function instead';
    return describeChange(this.given, this.#initial, 'the initial state', { fields: this.#fields });
  }

  /** Returns a new object in the current version. It keeps the fields that this program does not know. */
  parse(json: string | undefined, version: number, site?: Site, onMigrated?: (made: object) => void): ParsedState {
    if (json === undefined) return { state: JSON.parse(this.#initial), cleared: none };
    if (version > this.version)
      throw new Error(`the state has version ${version}, but the code has only ${this.version}`);
    let state = JSON.parse(json);
    let cleared = none;
    if (Array.isArray(state[clearedField])) ({ [clearedField]: cleared, ...state } = state);
    for (let next = version + 1; next <= this.version; next++) {
      const migrate = this.migrations[next];
      if (!migrate) throw new Error(`the state has version ${version}: add a migration to version ${next}`);
      const made = migrate(state) as Record<string, unknown>;
      const place = site && { host: site.host, name: site.name, origin: migrate };
      state = JSON.parse(this.#encode(made, `the result of the migration to version ${next}`, place));
      onMigrated?.(made);
      // The migration may have renamed a cleared field.
      if (cleared.length > 0) cleared = [...cleared, ...Object.keys(made).filter(field => made[field] === undefined)];
    }
    for (const [field, value] of this.#defaults) {
      if (!Object.hasOwn(state, field) && !cleared.includes(field)) state = { ...state, [field]: JSON.parse(value) };
    }
    return { state, cleared };
  }

  /** Is like `parse`, but also finds the fields that get their defaults only because the migrations lose them. */
  examine(json: string, version: number, site: Site): ParsedState & { lost: Loss[] } {
    const unset = new Set<string>();
    let result: object | undefined;
    const parsed = this.parse(json, version, site, made => {
      result = JSON.parse(JSON.stringify(made));
      for (const [field, value] of Object.entries(made)) {
        if (value === undefined) unset.add(field);
        else unset.delete(field);
      }
    });
    if (!result) return { ...parsed, lost: [] };
    const [stored, initial] = [JSON.parse(json), JSON.parse(this.#initial)];
    const lost = Object.keys(this.given).flatMap((field): Loss[] => {
      if (hasValue(result!, field) || parsed.cleared.includes(field)) return [];
      if (!hasValue(stored, field))
        return unset.has(field) && hasValue(initial, field) ? [{ field, cause: 'undefined' }] : [];
      const isOnPurpose = unset.has(field) && !hasValue(initial, field);
      return isOnPurpose || isDeepStrictEqual(stored[field], initial[field]) ? [] : [{ field, cause: 'dropped' }];
    });
    return { ...parsed, lost };
  }

  /** `cleared` is what `parse` has returned. It may name fields that only another release has. Without it, no field is cleared. */
  stringify(state: object, cleared: readonly string[] | undefined, site: Site): string {
    const json = this.#encode(state, 'the state', site);
    if (!cleared || (cleared.length === 0 && this.#fields.every(field => hasValue(state, field)))) return json;
    // Only the JSON shows what `toJSON` has kept.
    const stored = typeof (state as { toJSON?: unknown }).toJSON === 'function' ? JSON.parse(json) : state;
    const missing = [...new Set([...this.#fields, ...cleared])].filter(field => !hasValue(stored, field));
    if (missing.length === 0) return json;
    return `${json.slice(0, -1)}${json === '{}' ? '' : ','}"${clearedField}":${JSON.stringify(missing.sort())}}`;
  }

  #encode(state: object, what: string, site?: Site): string {
    const json = toJson(state, what, { site, fields: this.#fields });
    if (!json.startsWith('{')) throw new TypeError(`${what} must be an object`);
    if (clearedField in state) throw new TypeError(`${what} has the field '${clearedField}', which is reserved`);
    return json;
  }
}

function hasValue(state: object, field: string): boolean {
  return (state as Record<string, unknown>)[field] !== undefined && Object.hasOwn(state, field);
}
