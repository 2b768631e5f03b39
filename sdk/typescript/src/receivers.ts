// Decides which conversions the receiver of a message expects, although they change a value.

import { isDeepStrictEqual, types } from 'node:util';
import { sharedByCopies } from './copies.js';
import { fromJson, type Tolerance } from './json-text.js';
import { type Schema, trySchema } from './schema.js';

/** For each kind that this process has defined, the schemas of its messages by their types. */
export const definedKinds = sharedByCopies('kinds', () => new Map<string, (type: string) => Schema | undefined>());

/** Consumers of queues and exchanges read JSON, so they expect the form that `toJSON` gives. */
export const consumerTolerance: Tolerance = () => part =>
  isPortable(part) ||
  (types.isDate(part) ? !Number.isNaN(part.getTime()) : typeof (part as { toJSON?: unknown })?.toJSON === 'function');

/** Accepts the parts that the receiver's schema restores. `given` is the schema of a signal or an update. */
export function toleranceOf(to: string, type: string, given: Schema | undefined, message: unknown): Tolerance {
  return body => {
    const schemaOf = definedKinds.get(to.split('/', 1)[0]!);
    const schema = given ?? schemaOf?.(type);
    // A kind that is defined elsewhere may be in a language that has 64-bit integers and bytes.
    if (!schema) return part => !schemaOf && isPortable(part);
    const arrived = trySchema(schema, fromJson(body)) ?? trySchema(schema, JSON.parse(body));
    // A message that is invalid as it is gets rejected anyway, and an asynchronous schema cannot be asked here.
    if (!arrived && !trySchema(schema, message)) return () => true;
    return (part, path) => arrived !== undefined && isDeepStrictEqual(part, path.reduce(fieldOf, arrived.value));
  };
}

function isPortable(part: unknown): boolean {
  return typeof part === 'bigint' || types.isUint8Array(part);
}

function fieldOf(value: unknown, key: string | number): unknown {
  return (value as Record<string | number, unknown> | undefined)?.[key];
}
