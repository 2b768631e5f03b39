// Encodes and decodes values. A browser also uses this module.

import { parseExactly, quoteLongIntegers } from './exact-numbers.js';
import { comesBackEqual, findChange, type Path } from './plain-data.js';
import { typesIn, withTrailer } from './type-trailer.js';
import { restoreTypes, typeNameOf, typesOf } from './value-types.js';

/** Returns a test for the parts of an encoded value that may change. It is called only if one does. */
export type Tolerance = (body: string) => (part: unknown, path: Path) => boolean;

export interface Encoding {
  readonly tolerance?: Tolerance | undefined;
  /** The top-level fields that an error may name. Other keys may be the user's data. */
  readonly fields?: readonly string[];
  /** It is a state or a map's value, which has bytes in the form of `JSON.stringify`. */
  readonly isStored?: boolean;
  /** The reader gets no type trailer. */
  readonly isUntyped?: boolean;
}

/** Every receiver can read this as an empty object. The space tells this SDK that the sender gave none. */
export const missingJson = '{ }';

/** Returns the value's JSON with its type trailer. It calls `refuse` if a part would come back changed. */
export function encodeJson(value: unknown, what: string, encoding: Encoding, refuse: (text: string) => void): string {
  const replacer = encoding.isStored ? storedForm : portableForm;
  let text: string | undefined;
  let isEqual: boolean;
  try {
    text = stringify(value, replacer);
    isEqual = comesBackEqual(value);
    // A replacer is slow, and bytes leave one of these traces without it.
    if (!isEqual && !encoding.isStored && /\{(?:\}|"0":|"type":"Buffer")/.test(text ?? ''))
      text = JSON.stringify(value, replacer);
  } catch (error) {
    throw new TypeError(`${what} is not JSON: ${error instanceof Error ? error.message : error}`);
  }
  if (text === undefined) throw new TypeError(`${what} is not JSON: it is of the type ${typeof value}`);
  const json = wellFormed(text);
  if (json !== text) refuse(`${what} contains half of a surrogate pair, which becomes U+FFFD: use toWellFormed()`);
  if (isEqual) return json;
  // Each lost value leaves one of these two.
  const loss = (text.includes('{}') || text.includes('null')) && findLoss(value);
  if (loss) throw new TypeError(`${what} is not JSON: ${loss.path.join('.') || 'it'} is ${loss.found}`);
  const body = encoding.isUntyped ? json : withTrailer(json, typesOf(value));
  const change = describeChange(value, body, what, encoding);
  if (change) refuse(change);
  return body;
}

/** Replaces each half of a surrogate pair with U+FFFD, as UTF-8 does. `JSON.stringify` escapes it, which the node refuses. */
export function wellFormed(json: string): string {
  if (!json.includes('\\ud')) return json;
  return json.replace(/\\(?:\\|ud[89a-f]..)/g, found => (found === '\\\\' ? found : '\ufffd'));
}

/** Reads a body that an SDK or the node has written. Those write a long integer as a string. */
export function fromJson(body: string | undefined): unknown {
  return body ? restoreTypes(JSON.parse(body), typesIn(body)) : undefined;
}

/** Reads a body of any sender. An integer that a number would round becomes a bigint. */
export function fromExactJson(body: string | undefined): unknown {
  return body ? restoreTypes(parseExactly(body), typesIn(body)) : undefined;
}

/** Returns false if `fromExactJson` may give another value than `JSON.parse`. */
export function isPlainJson(body: string | undefined): boolean {
  return !body || (typesIn(body) === undefined && quoteLongIntegers(body) === body);
}

function describeChange(value: unknown, body: string, what: string, encoding: Encoding): string | undefined {
  let tolerates: ReturnType<Tolerance> | undefined;
  const change = findChange(value, (part, path) => {
    if (!encoding.isUntyped && typeNameOf(part)) return true;
    tolerates ??= encoding.tolerance?.(body);
    return tolerates?.(part, path) ?? false;
  });
  if (!change) return undefined;
  const field = encoding.fields?.find(name => name === change.path[0]);
  const place = field === undefined ? what : `the field '${field}' of ${what}`;
  return `${place} contains ${change.what}, which JSON does not bring back: ${change.advice}`;
}

function stringify(value: unknown, replacer: typeof portableForm): string | undefined {
  try {
    return JSON.stringify(value);
  } catch {
    // Unless a bigint was the cause, the second pass throws again.
    return JSON.stringify(value, replacer);
  }
}

function storedForm(_: string, value: unknown): unknown {
  return typeof value === 'bigint' ? String(value) : value;
}

/** Returns the forms in which the other languages read 64-bit integers and bytes. */
function portableForm(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const original = this[key];
  return original instanceof Uint8Array ? Array.from(original) : storedForm(key, value);
}

/** Finds a part of which JSON keeps nothing. `JSON.stringify` has accepted the value, so it has no cycle. */
function findLoss(value: unknown): { path: string[]; found: string } | undefined {
  if (typeof value === 'number' && !Number.isFinite(value)) return { path: [], found: `${value}: use null` };
  if (typeof value !== 'object' || value === null || 'toJSON' in value || typeNameOf(value)) return undefined;
  const keys = Object.keys(value);
  if (keys.length === 0) {
    const tag = Object.prototype.toString.call(value).slice('[object '.length, -1);
    if (tag !== 'Object' && tag !== 'Array')
      return { path: [], found: `of the type ${tag}: copy its data into an array or a plain object` };
  }
  for (const key of keys) {
    const loss = findLoss((value as Record<string, unknown>)[key]);
    if (loss) return { path: [key, ...loss.path], found: loss.found };
  }
  return undefined;
}
