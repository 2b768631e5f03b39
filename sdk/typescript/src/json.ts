import type { Site } from './strict.js';

type Json = string | number | boolean | null | undefined | readonly Json[] | { readonly [key: string]: Json };

/** The type of a value after it was stored as JSON. For example, a `Date` becomes a string. */
export type Stored<T> = unknown extends T
  ? T
  : T extends Json
    ? T
    : T extends bigint
      ? string
      : T extends Uint8Array
        ? number[]
        : T extends { toJSON(): infer J }
          ? J
          : T extends (...args: never) => unknown
            ? undefined
            : { [K in keyof T]: Stored<T[K]> };

/** Like `JSON.stringify`, but throws for values that it would lose, such as a `Map` or `NaN`. */
export function toJson(
  value: unknown,
  what: string,
  stringify: (value: unknown) => string | undefined = JSON.stringify,
): string {
  let text: string | undefined;
  try {
    text = stringify(value);
  } catch (error) {
    throw new TypeError(`${what} is not JSON: ${error instanceof Error ? error.message : error}`);
  }
  if (text === undefined) throw new TypeError(`${what} is not JSON: it is of the type ${typeof value}`);
  // Each lost value leaves one of these two, so most values need no second pass.
  const loss = text.includes('{}') || text.includes('null') ? findLoss(value) : undefined;
  if (loss) throw new TypeError(`${what} is not JSON: ${loss.path.join('.') || 'it'} is ${loss.found}`);
  return wellFormed(text);
}

/** Replaces each half of a surrogate pair with U+FFFD, as UTF-8 does. `JSON.stringify` escapes it, which the node refuses. */
export function wellFormed(json: string): string {
  if (!json.includes('\\ud')) return json;
  return json.replace(/\\(?:\\|ud[89a-f]..)/g, found => (found === '\\\\' ? found : '\ufffd'));
}

/** Like `toJson`, but writes a bigint as a string of digits, and bytes as an array of numbers. */
export function portableJson(value: unknown, what: string): string {
  return toJson(value, what, stringifyPortably);
}

/** Encodes a result, which may be missing. */
export function resultJson(value: unknown, what: string, _site?: Site): string | undefined {
  return value === undefined ? undefined : portableJson(value, what);
}

/** Encodes a message. A missing one is an empty object. */
export function messageJson(message: unknown): string {
  return message === undefined ? '{}' : portableJson(message, 'the message');
}

export function fromJson(text: string | undefined): unknown {
  return text ? JSON.parse(text) : undefined;
}

// A state does not get these forms, because its next turn would read another type than its code declares.
function stringifyPortably(value: unknown): string | undefined {
  try {
    // A replacer is slow, and bytes leave one of these traces without it.
    const text = JSON.stringify(value);
    if (!/\{(?:\}|"0":|"type":"Buffer")/.test(text)) return text;
  } catch {
    // Unless a bigint was the cause, the second pass throws again.
  }
  return JSON.stringify(value, portableForm);
}

/** Returns the forms in which the other languages read 64-bit integers and bytes. */
function portableForm(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const original = this[key];
  if (original instanceof Uint8Array) return Array.from(original);
  return typeof value === 'bigint' ? String(value) : value;
}

// `JSON.stringify` has accepted the value, so it has no cycle and its depth is bounded.
function findLoss(value: unknown): { path: string[]; found: string } | undefined {
  if (typeof value === 'number' && !Number.isFinite(value)) return { path: [], found: String(value) };
  if (typeof value !== 'object' || value === null || 'toJSON' in value || value instanceof Uint8Array) return undefined;
  const keys = Object.keys(value);
  if (keys.length === 0) {
    const tag = Object.prototype.toString.call(value).slice('[object '.length, -1);
    if (tag !== 'Object' && tag !== 'Array') return { path: [], found: `of the type ${tag}` };
  }
  for (const key of keys) {
    const loss = findLoss((value as Record<string, unknown>)[key]);
    if (loss) return { path: [key, ...loss.path], found: loss.found };
  }
  return undefined;
}
