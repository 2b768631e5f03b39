// Describes where a value has dates, bigints and bytes, and restores them from their forms in JSON.

import { isDate, isPlain } from './plain-data.js';

/** The name of a type, or the trees of a container's parts: `.KEY` for one part, and `*` for all others. */
type Tree = string | { readonly [key: string]: Tree };

/** The contents of a type trailer. */
export interface ValueTypes {
  readonly ts?: Tree;
}

/** Parsing a longer integer would block the process. */
export const digitsMax = 10_000;
/** An object with more typed fields counts as a dictionary, as do the objects of a list with more different ones. */
const listedMax = 8;
const mergedMax = 32;
/** The node accepts no deeper trailer in an import. */
const depthMax = 498;
const isoTime = /^[+-]?\d{4,6}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d)$/;
const integer = new RegExp(`^-?\\d{1,${digitsMax}}$`);
const bigintEnd = 10n ** BigInt(digitsMax);

/** Each function returns its argument if that lacks the type's form. A browser has only `Uint8Array`. */
const readers = new Map<unknown, (json: unknown) => unknown>([
  ['Date', json => (matches(isoTime, json) && !Number.isNaN(Date.parse(json)) ? new Date(json) : json)],
  ['bigint', json => (matches(integer, json) ? BigInt(json) : json)],
  ['Uint8Array', json => bytesOf(json, Uint8Array)],
  ['Buffer', json => bytesOf(json, globalThis.Buffer ?? Uint8Array)],
  ['undefined', json => json ?? undefined],
]);

/** Returns the name of the value's type, if a trailer can restore it. */
export function typeNameOf(value: unknown): string | undefined {
  if (value === undefined) return 'undefined';
  if (typeof value === 'bigint') return -bigintEnd < value && value < bigintEnd ? 'bigint' : undefined;
  if (typeof value !== 'object' || value === null) return undefined;
  const name = value.constructor?.name;
  if (name === 'Date') return isDate(value) && !Number.isNaN(+value) && !Object.keys(value).length ? name : undefined;
  return (name === 'Uint8Array' || name === 'Buffer') && ArrayBuffer.isView(value) ? name : undefined;
}

/** Returns `undefined` if the value needs no trailer. It must have no cycle. */
export function typesOf(value: unknown): ValueTypes | undefined {
  const ts = value === undefined ? undefined : treeOf(value, 0);
  return ts ? { ts } : undefined;
}

/** Converts the parts of a parsed value in place. Any sender can choose `types`, which may have any form. */
export function restoreTypes(value: unknown, types: unknown): unknown {
  return types ? restore(value, (types as ValueTypes).ts, 0) : value;
}

function restore(value: unknown, tree: Tree | undefined, depth: number): unknown {
  if (typeof tree === 'string') return readers.has(tree) ? readers.get(tree)!(value) : value;
  if (!tree || depth > depthMax || !isContainer(value)) return value;
  for (const key of keysOf(value)) value[key] = restore(value[key], subtree(tree, key), depth + 1);
  return value;
}

function treeOf(value: unknown, depth: number): Tree | undefined {
  if (!isContainer(value)) return typeNameOf(value);
  const keys = keysOf(value);
  const parts: Record<string, Tree> = {};
  for (const key of keys) {
    const tree = treeOf(value[key], depth + 1);
    if (tree) parts[`.${key}`] = tree;
  }
  const trees = Object.values(parts);
  if (trees.length === 0) return undefined;
  if (depth > depthMax) throw new RangeError(`a Date, a bigint or bytes may be at most ${depthMax} levels deep`);
  if (trees.length <= listedMax && !Array.isArray(value)) return parts;
  const all = trees.reduce(merge);
  const others = keys.filter(key => !fits(all, value[key])).map(key => [`.${key}`, parts[`.${key}`] ?? {}]);
  return others.length < trees.length ? { '*': all, ...Object.fromEntries(others) } : parts;
}

/** Proposes one tree for two values. It need not fit them. */
function merge(a: Tree, b: Tree): Tree {
  if (typeof a === 'string' || typeof b === 'string') return a;
  let merged = a;
  for (const [key, tree] of Object.entries(b)) {
    const part = a[key] ? merge(a[key], tree) : tree;
    if (part !== (a[key] ?? a['*'])) merged = { ...merged, [key]: part };
  }
  return merged !== a && Object.keys(merged).length > mergedMax ? { '*': Object.values(merged).reduce(merge) } : merged;
}

/** Returns true if the tree would restore each typed part of the value, and would convert no other part. */
function fits(tree: Tree | undefined, value: unknown): boolean {
  if (isContainer(value))
    return typeof tree !== 'string' && keysOf(value).every(key => fits(tree && subtree(tree, key), value[key]));
  const name = typeNameOf(value);
  return name ? tree === name : restore(value, tree, 0) === value;
}

function subtree(tree: Exclude<Tree, string>, key: string | number): Tree | undefined {
  return tree[`.${key}`] ?? tree['*'];
}

function isContainer(value: unknown): value is Record<string | number, unknown> {
  return isPlain(value) && typeof value.toJSON !== 'function';
}

/** Returns the keys that the container has in JSON. */
function keysOf(value: Record<string | number, unknown>): (string | number)[] {
  return Array.isArray(value) ? [...value.keys()] : Object.keys(value).filter(key => value[key] !== undefined);
}

function matches(form: RegExp, json: unknown): json is string {
  return typeof json === 'string' && form.test(json);
}

/** A message has bytes as an array. A state and a map have the objects that `JSON.stringify` writes. */
function bytesOf(json: unknown, type: { from(bytes: number[]): Uint8Array }): unknown {
  if (!isPlain(json)) return json;
  const isNumbered = () => Object.keys(json).every((key, index) => key === String(index));
  const bytes = Array.isArray(json) ? json : json.type === 'Buffer' ? json.data : isNumbered() && Object.values(json);
  return Array.isArray(bytes) && bytes.every(one => typeof one === 'number' && one === (one & 255))
    ? type.from(bytes)
    : json;
}
