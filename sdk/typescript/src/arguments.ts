// Checks for what the compiler cannot check, and for programs in plain JavaScript.

import { invalidValue } from './invalid-values.js';

/** Returns `value` if it can be a name or a key, which the node stores as UTF-8. */
export function checkString(value: string, what: string): string {
  if (typeof value !== 'string') throw new TypeError(`${what} must be a string, but is of the type ${typeof value}`);
  if (!value.isWellFormed())
    throw invalidValue(new TypeError(`${what} contains half of a surrogate pair: ${JSON.stringify(value)}`));
  return value;
}

export function checkText(value: string, what: string, sizeMax: number): string {
  const size = Buffer.byteLength(checkString(value, what));
  if (size > sizeMax) throw invalidValue(new RangeError(`${what} has ${size} bytes, but may have at most ${sizeMax}`));
  return value;
}

export function checkFunction<F>(value: F, owner: string): F {
  if (typeof value !== 'function') throw new TypeError(`${owner} needs a function`);
  return value;
}

export function checkInteger(value: number, what: string, min = 1): number {
  if (Number.isSafeInteger(value) && value >= min) return value;
  throw invalidValue(new RangeError(`${what} must be an integer of at least ${min}, but is ${value}`));
}

/** The option states a fact, and does nothing. */
export function checkStrictOption(strict: unknown): void {
  if (strict !== undefined && strict !== true) throw new TypeError('every service is strict: remove the option');
}

/** Throws if an option is left after the known ones were taken out. */
export function checkNoOthers(others: object, owner: string): void {
  for (const name in others) throw new TypeError(`${owner} has no option '${name}'`);
}
