// A strict service refuses code that may give a wrong result. Any other service warns of it.

import { lineOfCaller, lineOfFunction, type UserFunction, withLine } from './source-lines.js';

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
  if (site.host.strict) throw new TypeError(text);
  warnAt(site, text);
}

export function warnAt({ host, name, origin }: Site, text: string): void {
  const line = lineOfCaller() ?? (typeof origin === 'function' ? lineOfFunction(origin) : origin);
  host.warn(name.split('/', 1)[0]!, withLine(text, line));
}
