import { isDeepStrictEqual } from 'node:util';
import { checkInteger } from '../arguments.js';
import { toJson } from '../json.js';
import { fromJson } from '../json-text.js';
import { hasGetter, isPlain } from '../plain-data.js';
import { withoutTrailer } from '../type-trailer.js';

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

type Fields = Record<string, unknown>;

const none: readonly string[] = [];

/** Reads and writes the states of one kind, with their defaults and migrations. */
export class StateFormat {
  readonly #initial: string;
  readonly #fields: readonly string[];

  constructor(
    readonly given: object = {},
    readonly version = 0,
    private readonly migrations: Record<number, (old: unknown) => object> = {},
  ) {
    checkInteger(version, 'the version', 0);
    this.#fields = Object.keys(given).filter(field => hasValue(given, field));
    this.#initial = this.#encode(given, 'the initial state');
    if (hasGetter(given))
      throw new TypeError('the initial state has a getter, which becomes a constant: use a function instead');
    for (const target of Object.keys(migrations)) {
      if (checkInteger(Number(target), 'the version of a migration') <= version) continue;
      throw new RangeError(`there is a migration to version ${target}, but the kind has version ${version}`);
    }
  }

  /** Returns a new object in the current version. It keeps the fields that this program does not know. */
  parse(json: string | undefined, version: number, onMigrated?: (made: object) => void): ParsedState {
    if (json === undefined) return { state: fromJson(this.#initial) as Fields, cleared: none };
    if (version > this.version)
      throw new Error(`the state has version ${version}, but the code has only ${this.version}`);
    let state = fromJson(json) as Fields;
    let cleared = none;
    if (Array.isArray(state[clearedField]))
      ({ [clearedField]: cleared, ...state } = state as Fields & { [clearedField]: string[] });
    for (let next = version + 1; next <= this.version; next++) {
      const migrate = this.migrations[next];
      if (!migrate) throw new Error(`the state has version ${version}: add a migration to version ${next}`);
      const made = migrate(state) as Fields;
      state = fromJson(this.#encode(made, `the result of the migration to version ${next}`)) as Fields;
      onMigrated?.(made);
      // The migration may have renamed a cleared field.
      if (cleared.length > 0) cleared = [...cleared, ...Object.keys(made).filter(field => made[field] === undefined)];
    }
    let initial: Fields | undefined;
    for (const field of this.#fields) {
      if (Object.hasOwn(state, field) || cleared.includes(field)) continue;
      initial ??= fromJson(this.#initial) as Fields;
      state = { ...state, [field]: initial[field] };
    }
    return { state, cleared };
  }

  /** Is like `parse`, but also finds the fields that get their defaults only because the migrations lose them. */
  examine(json: string, version: number): ParsedState & { lost: Loss[] } {
    const unset = new Set<string>();
    let result: object | undefined;
    const parsed = this.parse(json, version, made => {
      result = { ...made };
      for (const [field, value] of Object.entries(made)) {
        if (value === undefined) unset.add(field);
        else unset.delete(field);
      }
    });
    if (!result) return { ...parsed, lost: [] };
    const [stored, initial] = [fromJson(json), fromJson(this.#initial)] as [Fields, Fields];
    const lost = Object.keys(this.given).flatMap((field): Loss[] => {
      if (hasValue(result!, field) || parsed.cleared.includes(field)) return [];
      if (!hasValue(stored, field))
        return unset.has(field) && hasValue(initial, field) ? [{ field, cause: 'undefined' }] : [];
      const isOnPurpose = unset.has(field) && !hasValue(initial, field);
      return isOnPurpose || isDeepStrictEqual(stored[field], initial[field]) ? [] : [{ field, cause: 'dropped' }];
    });
    return { ...parsed, lost };
  }

  /** `cleared` is what `parse` has returned. It may name fields that only another release has. */
  stringify(state: object, cleared: readonly string[]): string {
    const body = this.#encode(state, 'the state');
    if (cleared.length === 0 && this.#fields.every(field => hasValue(state, field))) return body;
    const missing = [...new Set([...this.#fields, ...cleared])].filter(field => !hasValue(state, field));
    if (missing.length === 0) return body;
    const json = withoutTrailer(body);
    const list = `"${clearedField}":${JSON.stringify(missing.sort())}`;
    return `${json.slice(0, -1)}${json === '{}' ? '' : ','}${list}}${body.slice(json.length)}`;
  }

  #encode(state: object, what: string): string {
    const json = toJson(state, what, { fields: this.#fields, isStored: true });
    if (!isPlain(state) || Array.isArray(state)) throw new TypeError(`${what} must be an object`);
    if (clearedField in state) throw new TypeError(`${what} has the field '${clearedField}', which is reserved`);
    return json;
  }
}

function hasValue(state: object, field: string): boolean {
  return (state as Fields)[field] !== undefined && Object.hasOwn(state, field);
}
