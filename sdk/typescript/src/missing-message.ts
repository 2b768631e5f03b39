// Decides what the code gets for a message that its sender has left out.

import { isDeepStrictEqual } from 'node:util';
import { missingJson } from './json-text.js';
import { type Schema, trySchema } from './schema.js';
import type { UserFunction } from './source-lines.js';
import { refuseOrWarn, type Site, warnAt } from './strict.js';

/** The code that gets a message. A signal has no function. */
export interface Reader {
  /** Its second parameter is the message. */
  readonly code?: UserFunction | undefined;
  readonly schema?: Schema | undefined;
}

/** How a function declares its message. An `object` is one that `undefined` would break, or whose default is `{}`. */
type Parameter = 'object' | 'scalar default' | 'other default' | 'plain';

const parameters = new WeakMap<UserFunction, Parameter>();
const lostDefault =
  'the message is missing, and arrives as {} instead of its default: pass the message, or make the service strict';

export function isMissing(json: string | undefined): boolean {
  return !json || json === missingJson;
}

/** Other languages, schedules and version 0.4 send `{}` for a missing message. It cannot be meant for a number or a string. */
export function standsForMissing(json: string | undefined, { code, schema }: Reader): boolean {
  return json === '{}' && !schema && code !== undefined && parameterOf(code) === 'scalar default';
}

/** Returns the value of a missing message, before its schema. It is `undefined` only in a strict service. */
export function missingValue({ code, schema }: Reader, site: Site): unknown {
  if (schema) {
    const accepted = trySchema(schema, undefined);
    if (!accepted) return {};
    // For a signal, `undefined` means that its time is over.
    if (site.host.strict && (code || accepted.value !== undefined)) return undefined;
    if (accepted.value !== undefined) {
      const given = trySchema(schema, {});
      if (given && !isDeepStrictEqual(given.value, accepted.value)) warnAt(site, lostDefault);
      return {};
    }
  }
  const parameter = code && parameterOf(code);
  if (parameter === 'object') return {};
  if (parameter && site.host.strict) return undefined;
  if (!parameter || parameter === 'plain') return guardedObject(site);
  warnAt(site, lostDefault);
  return {};
}

/** Returns an empty object that reports its use as a number or a string. */
function guardedObject(site: Site): object {
  const convert = () => {
    refuseOrWarn(site, 'the message is missing, and the code uses {} as a number or a string: pass the message');
    return '[object Object]';
  };
  return Object.defineProperty({}, Symbol.toPrimitive, { value: convert });
}

function parameterOf(code: UserFunction): Parameter {
  if (!parameters.has(code)) parameters.set(code, parseParameter(String(code)));
  return parameters.get(code)!;
}

// Types do not exist at run time, and the compiler allows a missing message for both `by?: number` and `m: { by?: number }`.
function parseParameter(source: string): Parameter {
  const rest = afterFirstParameter(source.replace(/\/\*.*?\*\/|(?<=^|\s)\/\/[^\n]*/gs, ' '));
  const [, name, initial, body = ''] = /^\s*([\w$]+)\s*(?:=\s*(\{\s*\}|.))?(.*)/s.exec(rest) ?? [];
  if (!name) return parsePattern(rest);
  if (initial) return initial.endsWith('}') ? 'object' : isScalar(initial + body) ? 'scalar default' : 'other default';
  const firstUse = new RegExp(`(\\}\\s*=\\s*)?(?<![\\w$.])${name.replaceAll('$', '\\$&')}(?![\\w$])\\s*(.?)`).exec(
    body,
  );
  const next = firstUse?.[2] ?? '';
  return next === '.' || next === '[' || (firstUse?.[1] && !'?|'.includes(next)) ? 'object' : 'plain';
}

/** `rest` begins with a parameter that has no name, if there is any. */
function parsePattern(rest: string): Parameter {
  const start = rest.search(/\S/);
  if (rest[start] !== '{') return 'plain';
  const after = rest.slice(findOutside(rest, start + 1, '}') + 1);
  return /^\s*=(?!\s*\{\s*\})/.test(after) ? 'other default' : 'object';
}

function isScalar(expression: string): boolean {
  return /^(?:[-\d.'"`!]|true\b|false\b)/.test(expression);
}

/** Returns the source after the comma that ends the first parameter, or '' if there is no second one. */
function afterFirstParameter(source: string): string {
  if (/^(?:async\s+)?[\w$]+\s*=>/.test(source)) return '';
  const end = findOutside(source, source.indexOf('(') + 1, ',)');
  return source[end] === ',' ? source.slice(end + 1) : '';
}

/** Returns the position of the first of `characters` that is outside of brackets, or the length of the source. */
function findOutside(source: string, start: number, characters: string): number {
  let at = start;
  for (let depth = 0; at < source.length && (depth > 0 || !characters.includes(source[at]!)); at++) {
    if ('([{'.includes(source[at]!)) depth++;
    else if (')]}'.includes(source[at]!)) depth--;
  }
  return at;
}
