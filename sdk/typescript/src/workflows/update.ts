import { checkString } from '../arguments.js';
import { sharedByCopies } from '../copies.js';
import type { ErrorDetail } from '../error-details.js';
import type { Schema } from '../schema.js';
import type { User } from '../user.js';

/** A request to a run. Its sender gives an `Input`, and the workflow gets a `Value` and answers with a `Reply`. */
export interface Update<Value = unknown, Reply = unknown, Input = Value> {
  readonly kind: 'update';
  readonly name: string;
  readonly schema?: Schema<Input, Value> | undefined;
  /** Carries the type. It does not exist at run time. */
  readonly '~reply'?: { type: Reply };
  /** Gives the reply a type, for an update whose other types are inferred from its schema. */
  returns<R>(): Update<Value, R, Input>;
}

/** An update that the code has taken. Its caller waits for the answer, which may follow further steps. */
export interface UpdateRequest<Value = unknown, Reply = unknown> {
  readonly input: Value;
  /** The caller. An update from a run has none. */
  readonly user: User | undefined;
  reply(value: Reply): void;
  /** Fails the caller's request with `rejected`. The run goes on. */
  refuse(reason: string, detail?: ErrorDetail): void;
}

/** A workflow that does not list its updates accepts all of these. */
export const definedUpdates = sharedByCopies('updates', () => new Map<string, Update>());

/**
 * Defines an update: a signal that has a reply. Call it before `serve`, at the top level of a module.
 *
 * @example
 * const extend = update<{ days: number }, Date>('extend');
 * const add = update('add', z.object({ sku: z.string() })).returns<number>();
 */
export function update<Value = Record<string, never>, Reply = void, Input = Value>(
  name: string,
  schema?: Schema<Input, Value>,
): Update<Value, Reply, Input> {
  if (checkString(name, 'the name of an update') === 'start' || name === 'progress') {
    throw new TypeError(`an update cannot have the name '${name}', which every workflow uses`);
  }
  const defined: Update<Value, never, Input> = { kind: 'update', name, schema, returns: () => defined };
  // If two updates share a name, neither schema describes it for all workflows.
  definedUpdates.set(name, definedUpdates.has(name) ? { ...defined, schema: undefined } : defined);
  return defined;
}
