// A strict service refuses code that may give a wrong result. Any other service warns of it.

import { lineOfCaller, lineOfFunction, type UserFunction, withDeepStack, withLine } from './source-lines.js';

/** How a worker or a client treats such code. */
export interface Strictness {
  readonly strict: boolean;
  /** Reports each distinct text once. `kind` is the name of an actor kind. The text must contain none of the user's data. */
  warn(kind: string, text: string): void;
}

/** The user's code that the SDK is working for. */
export interface Site {
  readonly host: Strictness;
  /** The actor or run, `kind/id`. */
  readonly name: string;
  /** The line or function to name if the stack has none of the user's code, as after a handler has returned. */
  readonly origin?: string | UserFunction | undefined;
}

const occurrences = new WeakMap<Strictness, Map<string, number>>();
const countedMax = 256;
const tracedMax = 1000;
const tracedShare = 0.02;

export function isStrictByDefault(): boolean {
  const given = process.env.POSTHORN_STRICT || '0';
  if (given !== '0' && given !== '1') throw new TypeError(`POSTHORN_STRICT is '${given}': use 0 or 1`);
  return given === '1';
}

/** Returns the value of the option `strict`. */
export function isStrict({ strict = isStrictByDefault() }: { strict?: boolean | undefined }): boolean {
  if (typeof strict !== 'boolean') throw new TypeError(`'strict' is '${strict}': use true or false`);
  return strict;
}

/** Throws a `TypeError` if the site is strict, and warns otherwise. */
export function refuseOrWarn(site: Site, text: string): void {
  if (site.host.strict) throw withDeepStack(() => new TypeError(text));
  warnAt(site, text);
}

export function warnAt({ host, name, origin }: Site, text: string): void {
  const kind = name.split('/', 1)[0]!;
  if (!isWorthTracing(host, `${kind} ${text}`)) return;
  const line =
    lineOfCaller(withDeepStack(() => new Error())) ?? (typeof origin === 'function' ? lineOfFunction(origin) : origin);
  host.warn(kind, withLine(text, line));
}

/** A stack trace costs more than a turn. So the line of a frequent warning is looked up only now and then. */
function isWorthTracing(host: Strictness, warning: string): boolean {
  const counts = occurrences.get(host) ?? new Map<string, number>();
  const count = (counts.get(warning) ?? 0) + 1;
  if (count > 1 || counts.size < countedMax) occurrences.set(host, counts.set(warning, count));
  return count <= tracedMax || Math.random() < tracedShare;
}
