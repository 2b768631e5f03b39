// Encodes the values of handlers, workflows and clients in Node.js.

import { type Encoding, encodeJson, missingJson } from './json-text.js';
import { currentScope } from './scope.js';
import { withDeepStack } from './source-lines.js';

type Json = string | number | boolean | null | undefined | readonly Json[] | { readonly [key: string]: Json };

type Converted<T, Kept> = unknown extends T
  ? T
  : T extends Json | Kept
    ? T
    : T extends bigint
      ? string
      : T extends Uint8Array
        ? number[]
        : T extends { toJSON(): infer J }
          ? J
          : T extends (...args: never) => unknown
            ? undefined
            : { [K in keyof T]: Converted<T[K], Kept> };

/** The type of a value after it was stored or sent. Plain data, dates, bigints and bytes keep their types. */
export type Stored<T> = Converted<T, Date | bigint | Uint8Array>;

/** The type of a value in plain JSON, as in a list's row or over HTTP. For example, a `Date` becomes a string. */
export type JsonOf<T> = Converted<T, never>;

/** For JSON that the node parses, and whose static type has the converted forms. */
export const untyped: Encoding = { isUntyped: true, tolerance: () => () => true };

/** Returns the value's JSON with its type trailer. Throws a `TypeError` if a part would come back changed. */
export function toJson(value: unknown, what: string, encoding: Encoding = {}): string {
  return encodeJson(value, what, encoding, encoding === untyped ? () => {} : refuse);
}

/** Encodes a result, which may be missing. */
export function resultJson(value: unknown, what: string): string | undefined {
  return value === undefined ? undefined : toJson(value, what);
}

/** Encodes a message, which may be missing. */
export function messageJson(message: unknown, encoding?: Encoding): string {
  return message === undefined ? missingJson : toJson(message, 'the message', encoding);
}

/** Throws a `TypeError`, unless a workflow replays the past, in which its code has gone on. */
export function refuse(text: string): void {
  if (!currentScope()?.acceptsChange?.(text)) throw withDeepStack(() => new TypeError(text));
}
