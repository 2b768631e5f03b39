// Finds the parts of a value that JSON would bring back as something else.

export type Path = readonly (string | number)[];

/** Describes a part without its data, and says what to use instead. */
export interface Change {
  readonly what: string;
  readonly advice: string;
}

/** Returns true for an object or an array that has no class. Test frameworks make those in other realms. */
export function isPlain(value: unknown): value is Record<string | number, unknown> {
  if (typeof value !== 'object' || value === null) return false;
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Object.prototype || prototype === Array.prototype || prototype === null) return true;
  if (Array.isArray(value)) return Array.isArray(prototype);
  return Object.getPrototypeOf(prototype) === null && Object.keys(prototype).length === 0;
}

/** Unlike `instanceof`, it also accepts a date from another realm. */
export function isDate(value: unknown): value is Date {
  return Object.prototype.toString.call(value) === '[object Date]';
}

/**
 * Returns true if the value comes back equal. An `undefined` field equals a missing one, and -0 equals 0.
 * `JSON.stringify` must have accepted the value, so that it has no cycle and its depth is bounded.
 */
export function comesBackEqual(value: unknown): boolean {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return true;
  if (typeof value === 'number') return Number.isFinite(value);
  if (!isPlain(value) || typeof value.toJSON === 'function' || hasHiddenKeys(value)) return false;
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length; index++) if (!comesBackEqual(value[index])) return false;
    return true;
  }
  for (const key in value) {
    const field = value[key];
    if (field !== undefined && !comesBackEqual(field)) return false;
  }
  return true;
}

/** Returns the first part that would change and that `accepts` does not excuse. It is slower than `comesBackEqual`. */
export function findChange(
  value: unknown,
  accepts: (part: unknown, path: Path) => boolean,
  path: Path = [],
): (Change & { path: Path }) | undefined {
  const change = changeOf(value);
  if (change) return accepts(value, path) ? undefined : { ...change, path };
  if (!isPlain(value)) return undefined;
  const isArray = Array.isArray(value);
  for (const key of isArray ? value.keys() : Object.keys(value)) {
    const part = value[key];
    if ((part === undefined && !isArray) || comesBackEqual(part)) continue;
    const found = findChange(part, accepts, [...path, key]);
    if (found) return found;
  }
  return undefined;
}

/** Returns true if an object in the value has a getter, which JSON replaces with its value of that moment. */
export function hasGetter(value: unknown): boolean {
  if (!isPlain(value) || typeof value.toJSON === 'function') return false;
  const fields = Object.values(Object.getOwnPropertyDescriptors(value));
  return fields.some(field => field.enumerable && (field.get || hasGetter(field.value)));
}

/** Returns the value and all objects inside of it. */
export function objectsIn(value: object): Set<object> {
  const objects = new Set([value]);
  // The loop also visits the objects that it adds.
  for (const one of objects)
    if (isPlain(one)) for (const part of Object.values(one)) if (typeof part === 'object' && part) objects.add(part);
  return objects;
}

function changeOf(value: unknown): Change | undefined {
  if (value === undefined) return { what: '`undefined` or a hole in an array', advice: 'use null' };
  if (typeof value === 'bigint') return { what: 'a bigint', advice: 'convert it with String()' };
  if (typeof value === 'function' || typeof value === 'symbol')
    return { what: `a ${typeof value}`, advice: 'leave it out' };
  if (typeof value === 'number' && !Number.isFinite(value))
    return { what: 'a number that is not finite', advice: 'use null' };
  if (typeof value !== 'object' || value === null) return undefined;
  if (isDate(value) && Number.isNaN(+value)) return { what: 'an invalid Date', advice: 'use null' };
  if (isDate(value)) return { what: 'a Date', advice: 'convert it with getTime() or toISOString()' };
  if (Object.prototype.toString.call(value) === '[object Uint8Array]')
    return { what: 'bytes', advice: 'convert them to a string, or with Array.from()' };
  if (!isPlain(value)) return { what: classOf(value), advice: 'copy its data into a plain object' };
  if (typeof value.toJSON === 'function') return { what: 'an object with `toJSON`', advice: 'call that yourself' };
  if (hasHiddenKeys(value))
    return { what: 'a symbol key, or an array with named properties', advice: 'copy the data without them' };
  return undefined;
}

function classOf(value: object): string {
  const made = Object.getPrototypeOf(value).constructor;
  const isNamed = typeof made === 'function' && made.name && made.name !== 'Object';
  return isNamed ? `an instance of ${made.name}` : 'an object with a prototype or a class';
}

function hasHiddenKeys(value: object): boolean {
  if (Array.isArray(value) && Object.values(value).length > value.length) return true;
  return Object.getOwnPropertySymbols(value).some(key => Object.prototype.propertyIsEnumerable.call(value, key));
}
