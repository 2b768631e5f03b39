import { isDate } from '../plain-data.js';

export function sortKeyOf(given: number | Date, what: string): number {
  const key = isDate(given) ? given.getTime() : given;
  if (typeof key !== 'number')
    throw new TypeError(`${what} must be a number or a Date, but is of the type ${typeof key}`);
  if (Math.abs(key) <= 2 ** 53) return key;
  throw new RangeError(`${what} must be a finite number between -2^53 and 2^53, but is ${key}`);
}
