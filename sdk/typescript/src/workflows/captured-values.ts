// Copies and compares the data that the function of a step has captured. It runs none of the user's code.

import { types } from 'node:util';
import { isPlain } from '../plain-data.js';
import type { UserFunction } from '../source-lines.js';
import { variablesOf } from './closure-scopes.js';
import { type NamedPath, namedPaths } from './named-paths.js';

/** The contents of an object at one time. */
class Copy {
  size = 0;
  readonly parts = new Map<string | number, unknown>();

  constructor(readonly original: object) {}
}

/** Stands for a value that is not data, or is beyond the limits. It equals every value. */
const unknown = Symbol();
const partsMax = 10_000;
const depthMax = 32;

/** The values of the paths that a function names, at one time. */
export class CapturedValues {
  readonly #values = new Map<string, { path: NamedPath; value: unknown }>();
  readonly #objects = new Set<object>();
  #partsLeft = 0;

  constructor(code: UserFunction, workflow: UserFunction) {
    const named = namedPaths(code);
    if (named.length === 0) return;
    const variables = variablesOf(code, workflow);
    if (!variables) return;
    const paths = named.filter(({ variable }) => variables.has(variable));
    for (const path of paths) {
      this.#partsLeft = partsMax / paths.length;
      const value = this.#copy(variables.get(path.variable), path.fields, 0);
      if (value !== unknown) this.#values.set(JSON.stringify(path), { path, value });
    }
  }

  get isEmpty(): boolean {
    return this.#values.size === 0;
  }

  /** Returns true if the variable is `undefined`, which includes one whose declaration has not run yet. */
  lacks(path: NamedPath): boolean {
    return this.#values.get(JSON.stringify(path))?.value === undefined;
  }

  get hasBlank(): boolean {
    return [...this.#values.values()].some(({ path }) => this.isBlank(path));
  }

  /** Returns true if the path ends in `undefined`, `null`, `false`, or an empty string or container. */
  isBlank(path: NamedPath): boolean {
    let value = this.#values.get(JSON.stringify(path))?.value;
    for (const field of path.fields)
      if (value instanceof Copy && value.parts.has(field)) value = value.parts.get(field);
    return value instanceof Copy ? value.size === 0 : !value && value !== 0;
  }

  /**
   * Returns the paths that have another value in `other`. `twin` is from another execution than `this`.
   * An object that both executions have belongs to the program, and may change.
   */
  differences(other: CapturedValues, twin?: CapturedValues): NamedPath[] {
    const differs = (one: unknown, two: unknown): boolean => {
      if (one === unknown || two === unknown) return false;
      if (!(one instanceof Copy && two instanceof Copy)) return !Object.is(one, two);
      if (twin && one.original === two.original && twin.#objects.has(one.original)) return false;
      if (one.size !== two.size) return true;
      const isWhole = two.parts.size === two.size;
      return [...one.parts].some(([key, part]) => (two.parts.has(key) ? differs(part, two.parts.get(key)) : isWhole));
    };
    return [...this.#values]
      .filter(([key, { value }]) => other.#values.has(key) && differs(value, other.#values.get(key)!.value))
      .map(([, { path }]) => path);
  }

  #copy(value: unknown, fields: readonly string[], depth: number): unknown {
    if (typeof value === 'function' || typeof value === 'symbol') return unknown;
    if (typeof value !== 'object' || value === null) return value;
    const contents = depth < depthMax && !types.isProxy(value) && contentsOf(value, fields[0]);
    if (!contents) return unknown;
    const copy = new Copy(value);
    const rest = isPlain(value) ? fields.slice(1) : [];
    this.#objects.add(value);
    copy.size = contents.size;
    for (const [key, part] of contents.parts) {
      if (this.#partsLeft-- <= 0) break;
      copy.parts.set(key, this.#copy(part, rest, depth + 1));
    }
    return copy;
  }
}

interface Contents {
  readonly size: number;
  readonly parts: Iterable<[string | number, unknown]>;
}

/** Returns `undefined` for an object that is not data. Of a plain object, it takes only `field`, if there is one. */
function contentsOf(value: object, field: string | undefined): Contents | undefined {
  if (types.isDate(value)) return { size: 1, parts: [[0, Date.prototype.getTime.call(value)]] };
  if (types.isMap(value)) return { size: value.size, parts: numbered(Map.prototype.entries.call(value)) };
  if (types.isSet(value)) return { size: value.size, parts: numbered(Set.prototype.values.call(value)) };
  if (!isPlain(value)) return undefined;
  if (field !== undefined) return { size: 1, parts: ownFields(value, [field]) };
  if (Array.isArray(value)) return { size: value.length, parts: ownFields(value, value.keys()) };
  const keys = Object.keys(value);
  return { size: keys.length, parts: ownFields(value, keys) };
}

function* numbered(parts: Iterable<unknown>): Contents['parts'] {
  let index = 0;
  for (const part of parts) yield [index++, part];
}

function* ownFields(value: object, keys: Iterable<string | number>): Contents['parts'] {
  for (const key of keys) {
    const field = Object.getOwnPropertyDescriptor(value, key);
    yield [key, field?.get ? unknown : field?.value];
  }
}
