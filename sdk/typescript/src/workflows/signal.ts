import { checkString } from '../arguments.js';
import { sharedByCopies } from '../copies.js';
import type { Schema } from '../schema.js';

/** A message to a run. Its sender gives an `Input`, and the workflow gets a `Value`. */
export interface Signal<Value = unknown, Input = Value> {
  /** Keeps an update from being used as a signal. */
  readonly kind?: 'signal';
  readonly name: string;
  readonly schema?: Schema<Input, Value> | undefined;
}

/** A workflow that does not list its signals accepts all of these. */
export const definedSignals = sharedByCopies('signals', () => new Map<string, Signal>());

/**
 * Defines a signal. Call it before `serve`, at the top level of a module.
 *
 * @example
 * const approve = signal<{ by: string }>('approve');
 * const rate = signal('rate', z.object({ stars: z.int() }));
 */
export function signal<Value = Record<string, never>, Input = Value>(
  name: string,
  schema?: Schema<Input, Value>,
): Signal<Value, Input> {
  if (checkString(name, 'the name of a signal') === 'start' || name === 'progress') {
    throw new TypeError(`a signal cannot have the name '${name}', which every workflow uses`);
  }
  // If two signals share a name, neither schema describes it for all workflows.
  definedSignals.set(name, definedSignals.has(name) ? { name } : { name, schema });
  return { kind: 'signal', name, schema };
}
