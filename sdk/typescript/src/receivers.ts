// Decides which conversions the receiver of a message expects, although they change a value.

import { isDeepStrictEqual, types } from 'node:util';
import { sharedByCopies } from './copies.js';
import type { Path } from './plain-data.js';
import { type Schema, trySchema } from './schema.js';

/** Returns a test for the parts of an encoded value that may change. It is called only if one does. */
export type Tolerance = (json: string) => (part: unknown, path: Path) => boolean;

/** For each kind that this process has defined, the schemas of its messages by their types. */
export const definedKinds = sharedByCopies('kinds', () => new Map<string, (type: string) => Schema | undefined>());

/** Consumers of queues and exchanges read JSON, so they expect the form that `toJSON` gives. */
export const consumerTolerance: Tolerance = () => part =>
  isPortable(part) ||
  (types.isDate(part) ? !Number.isNaN(part.getTime()) : typeof (part as { toJSON?: unknown })?.toJSON === 'function');

/** `given` is the schema of a signal or an update. */
export function toleranceOf(to: string, type: string, given: Schema | undefined): Tolerance {
  if (!to.includes('/')) return consumerTolerance;
  return json => {
    const schemaOf = definedKinds.get(to.split('/', 1)[0]!);
    const schema = given ?? schemaOf?.(type);
    // A kind that is defined elsewhere may be in a language that has 64-bit integers and bytes.
    if (!schema) return part => !schemaOf && isPortable(part);
    const arrived = trySchema(schema, JSON.parse(json));
    // An invalid message is rejected anyway, and an asynchronous schema cannot be asked here.
    if (!arrived) return () => true;
    return (part, path) => isDeepStrictEqual(part, path.reduce(fieldOf, arrived.value));
  };
}

function isPortable(part: unknown): boolean {
  return typeof part === 'bigint' || types.isUint8Array(part);
}

function fieldOf(value: unknown, key: string | number): unknown {
  return (value as Record<string | number, unknown> | undefined)?.[key];
}
