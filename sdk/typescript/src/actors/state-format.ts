import { checkInteger } from '../arguments.js';
import { toJson } from '../json.js';

/** Reads and writes the states of one kind, with their defaults and migrations. */
export class StateFormat {
  readonly #initial: string;
  readonly #defaults: [field: string, json: string][];

  constructor(
    initial: object = {},
    readonly version = 0,
    private readonly migrations: Record<number, (old: unknown) => object> = {},
  ) {
    checkInteger(version, 'the version', 0);
    this.#initial = this.stringify(initial);
    this.#defaults = Object.entries(JSON.parse(this.#initial)).map(([field, value]) => [field, JSON.stringify(value)]);
    for (const target of Object.keys(migrations)) {
      if (checkInteger(Number(target), 'the version of a migration') <= version) continue;
      throw new RangeError(`there is a migration to version ${target}, but the kind has version ${version}`);
    }
  }

  /** Returns a new object in the current version. It keeps the fields that this program does not know. */
  parse(json: string | undefined, version: number): object {
    if (json === undefined) return JSON.parse(this.#initial);
    if (version > this.version)
      throw new Error(`the state has version ${version}, but the code has only ${this.version}`);
    let state = JSON.parse(json);
    for (let next = version + 1; next <= this.version; next++) {
      const migrate = this.migrations[next];
      if (!migrate) throw new Error(`the state has version ${version}: add a migration to version ${next}`);
      state = JSON.parse(this.stringify(migrate(state), `the result of the migration to version ${next}`));
    }
    for (const [field, value] of this.#defaults) {
      if (!Object.hasOwn(state, field)) state[field] = JSON.parse(value);
    }
    return state;
  }

  stringify(state: unknown, what = 'the state'): string {
    const json = toJson(state, what);
    if (!json.startsWith('{')) throw new TypeError(`${what} must be an object`);
    return json;
  }
}
