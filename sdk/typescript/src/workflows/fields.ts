// Compares and merges values field by field. A path names a field, as in `lines.0.sku`.

import { isPlain } from '../plain-data.js';

export interface Difference {
  readonly changed: string[];
  readonly missing: string[];
  readonly added: string[];
}

type Fields = Record<string, unknown>;

/** Returns any value as JSON, also the maps and big integers that a schema can make. Returns `undefined` for a cycle. */
export function comparableJson(value: unknown): string | undefined {
  try {
    return JSON.stringify(value, comparableForm) ?? 'null';
  } catch {
    return undefined;
  }
}

/** Lists the paths at which the JSON value `after` differs from `before`. */
export function compare(before: unknown, after: unknown): Difference {
  const difference: Difference = { changed: [], missing: [], added: [] };
  const visit = (old: unknown, young: unknown, path: string): void => {
    if (!isAlike(old, young)) {
      if (old !== young) difference.changed.push(path);
      return;
    }
    for (const key of Object.keys(old)) {
      if (Object.hasOwn(young as Fields, key)) visit(old[key], fieldOf(young, key), pathTo(path, key));
      else difference.missing.push(pathTo(path, key));
    }
    for (const key of Object.keys(young as Fields))
      if (!Object.hasOwn(old, key)) difference.added.push(pathTo(path, key));
  };
  visit(before, after, '');
  return difference;
}

/** Returns `value` without the fields at these paths. */
export function omit(value: unknown, paths: ReadonlySet<string>, path = ''): unknown {
  if (paths.size === 0 || !isAlike(value, value)) return value;
  const kept = Object.entries(value).filter(([key]) => !paths.has(pathTo(path, key)));
  return rebuild(
    value,
    kept.map(([key, field]) => [key, omit(field, paths, pathTo(path, key))]),
  );
}

/** Returns `value` with the fields that only `defaults` has. */
export function fill(value: unknown, defaults: unknown): unknown {
  if (value === undefined) return defaults;
  if (!isAlike(value, defaults)) return value;
  const keys = new Set([...Object.keys(value), ...Object.keys(defaults as Fields)]);
  return rebuild(
    value,
    [...keys].map(key => [key, fill(fieldOf(value, key), fieldOf(defaults, key))]),
  );
}

/** Returns a schema's `output` with the `recorded` values in the fields that are missing or null in its `input`, if their types agree. */
export function restore(output: unknown, input: unknown, recorded: unknown): unknown {
  if (isAlike(output, recorded)) {
    const restored = (key: string) => restore(output[key], fieldOf(input, key), fieldOf(recorded, key));
    return rebuild(
      output,
      Object.keys(output).map(key => [key, restored(key)]),
    );
  }
  if (input !== undefined && input !== null) return output;
  if (output instanceof Date && typeof recorded === 'string') return new Date(recorded);
  return typeof output === typeof recorded && typeof output !== 'object' ? recorded : output;
}

function comparableForm(_: string, value: unknown): unknown {
  if (value instanceof Map || value instanceof Set) return [...value];
  if (typeof value === 'object' && value !== null && !isPlain(value) && Object.keys(value).length === 0)
    return gettersOf(value);
  return typeof value === 'bigint' ? String(value) : value;
}

/** Only its getters show the data of an instance whose fields are all private. One that returns an object may never end. */
function gettersOf(instance: object): object {
  const fields: Fields = {};
  for (let one = Object.getPrototypeOf(instance); one && Object.getPrototypeOf(one); one = Object.getPrototypeOf(one)) {
    for (const [name, { get }] of Object.entries(Object.getOwnPropertyDescriptors(one))) {
      try {
        const value = get?.call(instance);
        if (value !== undefined && typeof value !== 'object') fields[name] ??= value;
      } catch {
        // A getter may refuse some values of its class.
      }
    }
  }
  return fields;
}

/** Returns true for two plain objects, and for two arrays of one length. */
function isAlike(one: unknown, other: unknown): one is Fields {
  if (Array.isArray(one)) return Array.isArray(other) && one.length === other.length;
  return isPlain(one) && isPlain(other) && !Array.isArray(other);
}

function fieldOf(value: unknown, key: string): unknown {
  return typeof value === 'object' && value !== null && Object.hasOwn(value, key) ? (value as Fields)[key] : undefined;
}

function rebuild(like: object, entries: [string, unknown][]): unknown {
  return Array.isArray(like) ? entries.map(([, element]) => element) : Object.fromEntries(entries);
}

function pathTo(path: string, key: string): string {
  return path ? `${path}.${key}` : key;
}
