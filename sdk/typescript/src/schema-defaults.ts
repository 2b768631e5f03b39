// Zod copies only the top level of a default. A handler that changed a deeper part would leak one actor's data to the next.

import { isPlain } from './plain-data.js';

export function hasNestedDefault(jsonSchema: unknown): boolean {
  if (!isPlain(jsonSchema)) return false;
  const given = jsonSchema.default;
  return (isPlain(given) && Object.values(given).some(isPlain)) || Object.values(jsonSchema).some(hasNestedDefault);
}

/** Returns a schema's output with copies of the objects that its input has not had. */
export function copyDefaults(output: unknown, input: unknown): unknown {
  if (input === undefined) return copyOf(output, new Map());
  if (output === input || !isPlain(output) || !isPlain(input)) return output;
  for (const [key, part] of Object.entries(output)) {
    if (isPlain(part)) Reflect.set(output, key, copyDefaults(part, Object.hasOwn(input, key) ? input[key] : undefined));
  }
  return output;
}

/** `copies` keeps cycles and repeated parts as they are. */
function copyOf(value: unknown, copies: Map<object, object>): unknown {
  if (!isPlain(value)) return value;
  if (copies.has(value)) return copies.get(value);
  const copy = Array.isArray(value) ? [] : Object.create(Object.getPrototypeOf(value));
  copies.set(value, copy);
  const fields = Object.getOwnPropertyDescriptors(value);
  for (const field of Object.values(fields)) if ('value' in field) field.value = copyOf(field.value, copies);
  return Object.defineProperties(copy, fields);
}
