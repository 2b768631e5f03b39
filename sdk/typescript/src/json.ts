import { checkNoLoss, missingJson, portableForm, wellFormed } from './json-text.js';
import { comesBackEqual, findChange } from './plain-data.js';
import type { Tolerance } from './receivers.js';
import { currentScope } from './scope.js';
import { refuseOrWarn, type Site } from './strict.js';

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

interface Encoding {
  /** Refuses or warns of a value that would come back changed. Without it, such a value passes. */
  readonly site?: Site | undefined;
  readonly tolerance?: Tolerance | undefined;
  /** The top-level fields that a report may name. Other keys may be the user's data. */
  readonly fields?: readonly string[] | undefined;
  readonly isPortable?: boolean;
}

/** Like `JSON.stringify`, but throws for values that it would lose, such as a `Map` or `NaN`. */
export function toJson(value: unknown, what: string, encoding: Encoding = {}): string {
  const { site, isPortable } = encoding;
  let text: string | undefined;
  let isEqual: boolean;
  try {
    text = isPortable ? stringifyWithBigints(value) : JSON.stringify(value);
    isEqual = comesBackEqual(value, site?.host.strict ?? false);
    // A replacer is slow, and bytes leave one of these traces without it.
    if (!isEqual && isPortable && /\{(?:\}|"0":|"type":"Buffer")/.test(text ?? ''))
      text = JSON.stringify(value, portableForm);
  } catch (error) {
    throw new TypeError(`${what} is not JSON: ${error instanceof Error ? error.message : error}`);
  }
  if (text === undefined) throw new TypeError(`${what} is not JSON: it is of the type ${typeof value}`);
  if (!isEqual) checkNoLoss(value, text, what);
  const json = wellFormed(text);
  const change = site && !isEqual && describeChange(value, json, what, encoding);
  if (change) refuseOrWarn(site, change);
  if (site && json !== text)
    refuseOrWarn(site, `${what} contains half of a surrogate pair, which becomes U+FFFD: use toWellFormed()`);
  return json;
}

/** Says which part of `value` its encoding `json` does not bring back. */
export function describeChange(
  value: unknown,
  json: string,
  what: string,
  { tolerance, fields }: Encoding,
): string | undefined {
  const change = findChange(value, tolerance?.(json) ?? (() => false));
  if (!change) return undefined;
  const field = fields?.find(name => name === change.path[0]);
  const place = field === undefined ? what : `the field '${field}' of ${what}`;
  return `${place} contains ${change.what}, which JSON does not bring back: ${change.advice}`;
}

/** Like `toJson`, but writes a bigint as a string of digits, and bytes as an array of numbers. */
export function portableJson(
  value: unknown,
  what: string,
  site: Site | undefined = currentScope(),
  tolerance?: Tolerance,
): string {
  return toJson(value, what, { site, tolerance, isPortable: true });
}

/** Encodes a result, which may be missing. */
export function resultJson(value: unknown, what: string, site?: Site): string | undefined {
  if (value === undefined) return undefined;
  return portableJson(isVoidArray(value) ? value.map(() => null) : value, what, site);
}

/** Returns true for the result of `Promise.all` over functions that return nothing. */
function isVoidArray(value: unknown): value is undefined[] {
  return Array.isArray(value) && 0 in value && value.every(element => element === undefined);
}

/** Encodes a message, which may be missing. */
export function messageJson(message: unknown, site?: Site, tolerance?: Tolerance): string {
  return message === undefined ? missingJson : portableJson(message, 'the message', site, tolerance);
}

// A state does not get these forms, because its next turn would read another type than its code declares.
function stringifyWithBigints(value: unknown): string | undefined {
  try {
    return JSON.stringify(value);
  } catch {
    // Unless a bigint was the cause, the second pass throws again.
    return JSON.stringify(value, portableForm);
  }
}
