// Types do not exist at run time, so the initial state stands for the type of a kind's states.

import { isPlain } from '../plain-data.js';
import { typeNameOf } from '../value-types.js';

type Fields = Record<string, unknown>;

export const ignoredMax = 20;
const fieldOfState = /\bstate((?:\??\.[\w$]+)+)/g;

/** Compares stored states with the fields that a kind declares. */
export class DeclaredFields {
  /** The dotted paths that the code names, as in `turn.state.note`. An optional field may appear only there. */
  readonly #named = new Set<string>();

  constructor(
    private readonly initial: object,
    functions: readonly unknown[],
  ) {
    for (const code of functions) {
      for (const [, path] of String(code).matchAll(fieldOfState)) {
        const keys = path!.split(/\??\./).slice(1);
        for (const at of keys.keys()) this.#named.add(keys.slice(0, at + 1).join('.'));
      }
    }
  }

  /** Returns the paths of up to 20 fields that the code would never read. Throws if a field has another type. */
  ignoredIn(state: object): string[] {
    return this.#compare(this.initial as Fields, state as Fields, '').slice(0, ignoredMax);
  }

  #compare(declared: Fields, stored: Fields, prefix: string): string[] {
    const names = Object.keys(declared);
    // A nested object with all its declared fields may be a dictionary, or another member of a union.
    const lacksField = names.some(name => declared[name] !== undefined && !Object.hasOwn(stored, name));
    const allowsOthers = names.length === 0 || (prefix !== '' && !lacksField);
    return Object.entries(stored).flatMap(([name, value]) => {
      const path = prefix + name;
      if (!Object.hasOwn(declared, name)) return allowsOthers || this.#named.has(path) ? [] : [path];
      const [expected, found] = [typeOf(declared[name]), typeOf(value)];
      if (expected === undefined || found === undefined) return [];
      if (expected !== found) throw new TypeError(`the field '${path}' is ${found}, but the kind declares ${expected}`);
      return found === 'an object' ? this.#compare(declared[name] as Fields, value as Fields, `${path}.`) : [];
    });
  }
}

/** Returns undefined for a value that does not show its field's type, such as null. */
function typeOf(value: unknown): string | undefined {
  if (Array.isArray(value)) return 'an array';
  if (isPlain(value)) return 'an object';
  if (ArrayBuffer.isView(value)) return 'bytes';
  if (value !== undefined && typeNameOf(value)) return `a ${typeNameOf(value)}`;
  return ['string', 'number', 'boolean'].includes(typeof value) ? `a ${typeof value}` : undefined;
}
