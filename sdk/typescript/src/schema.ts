import { DetailedError, handled, reject } from './errors.js';
import { fromExactJson } from './json-text.js';
import { hasPromiseHooks, promiseHooks } from './promise-hooks.js';
import { copyDefaults, hasNestedDefault } from './schema-defaults.js';
import { withoutTrailer } from './type-trailer.js';

/** A validator that implements Standard Schema, as those of Zod, Valibot and ArkType do. */
export interface Schema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1;
    readonly validate: (value: unknown) => Validation<Output> | Promise<Validation<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
    readonly jsonSchema?: { readonly input: Describe; readonly output?: Describe };
  };
}

export type InputOf<S> = S extends Schema ? NonNullable<S['~standard']['types']>['input'] : never;
export type OutputOf<S> = S extends Schema ? NonNullable<S['~standard']['types']>['output'] : never;

type Describe = (options: { target: 'draft-2020-12' }) => Record<string, unknown>;
type Validation<T> =
  { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly Issue[]; readonly cause?: unknown };

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

const listedIssuesMax = 10;
const asynchronous = new WeakSet<Schema>();
/** How many more validations of each schema are watched. All are, once it has returned a promise. */
const watchCounts = new WeakMap<Schema, number>();
const watchCountMax = hasPromiseHooks() ? 1000 : 0;
const sharing = new WeakMap<Schema, boolean>();

/**
 * Returns the schema's output, or a promise of it. Throws a `Rejection` if the value is invalid.
 * `body` is the value as it was sent. A schema that rejects its restored types gets their forms in JSON.
 */
export function validate(schema: Schema | undefined, value: unknown, what: string, body?: string): unknown {
  if (!schema) return value;
  const finish = (done: Validation<unknown>) => {
    const json = done.issues && body && withoutTrailer(body);
    if (json && json !== body) return validate(schema, fromExactJson(json), what);
    return mayShareDefault(schema) ? copyDefaults(outputOf(done, what), value) : outputOf(done, what);
  };
  const result = apply(schema, value);
  return result instanceof Promise ? result.then(finish) : finish(result);
}

/** Like `validate`, for workflows, which can wait only for steps. */
export function validateNow(schema: Schema | undefined, value: unknown, what: string, body?: string): unknown {
  const output = validate(schema, value, what, body);
  if (!(output instanceof Promise)) return output;
  handled(output);
  throw new TypeError(`the schema of the ${what} is asynchronous, which a workflow cannot replay`);
}

/** Returns the schema's output. There is none if the value is invalid, or if the schema throws or is asynchronous. */
export function trySchema(schema: Schema, value: unknown): { readonly value: unknown } | undefined {
  try {
    const result = apply(schema, value);
    return result instanceof Promise || result.issues ? undefined : result;
  } catch {
    // The receiver reports this when it validates the message.
    return undefined;
  }
}

/** Returns the required fields that the object lacks. There are none if the schema has any other objection. */
export function lackingFields(schema: Schema, value: unknown): string[] {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return [];
  const result = apply(schema, value);
  const paths = result instanceof Promise ? [] : (result.issues ?? []).map(keysOf);
  return paths.every(path => path.length === 1 && !(path[0]! in value)) ? [...new Set(paths.flat())] : [];
}

/** Returns the JSON Schema for OpenAPI, if the library can make one. */
export function jsonSchemaOf(schema: Schema | undefined, side: 'input' | 'output' = 'input'): object | undefined {
  try {
    return schema?.['~standard'].jsonSchema?.[side]?.({ target: 'draft-2020-12' });
  } catch {
    // Libraries throw for types that JSON Schema cannot express. Such messages are still validated.
    return undefined;
  }
}

/** A transform that throws makes the value invalid. An asynchronous one may have failed for another reason. */
function apply(schema: Schema, value: unknown): Validation<unknown> | Promise<Validation<unknown>> {
  // Zod first tries a synchronous parse, and drops the promise of a transform. Its rejection would end the process.
  const count = watchCounts.get(schema) ?? watchCountMax;
  const made: Promise<unknown>[] = [];
  const stopHook = count > 0 ? promiseHooks.onInit(promise => made.push(promise)) : undefined;
  try {
    if (count > 0) watchCounts.set(schema, count - 1);
    const result = schema['~standard'].validate(value);
    if (result instanceof Promise && watchCountMax > 0) watchCounts.set(schema, Number.POSITIVE_INFINITY);
    return result instanceof Promise ? checkZodException(schema, value, handled(result)) : result;
  } catch (cause) {
    if (cause instanceof DetailedError) throw cause;
    return { issues: [{ message: `its schema threw ${cause}` }], cause };
  } finally {
    stopHook?.();
    made.forEach(handled);
  }
}

/** Zod returns a promise both for an asynchronous schema and after an exception. This throws that exception. */
function checkZodException<T>(schema: Schema & { safeParse?(value: unknown): unknown }, value: unknown, result: T): T {
  try {
    if (!asynchronous.has(schema)) schema.safeParse?.(value);
  } catch (error) {
    if (!/during synchronous parse/.test(String(error))) throw error;
    asynchronous.add(schema);
  }
  return result;
}

/** Returns true if the JSON Schema has a default that contains an object or an array, or if making it fails. */
function mayShareDefault(schema: Schema): boolean {
  let shares = sharing.get(schema);
  if (shares === undefined) {
    const described = jsonSchemaOf(schema);
    shares = described ? hasNestedDefault(described) : schema['~standard'].jsonSchema !== undefined;
    sharing.set(schema, shares);
  }
  return shares;
}

function outputOf(result: Validation<unknown>, what: string): unknown {
  if (!result.issues) return result.value;
  const issues = result.issues.slice(0, listedIssuesMax).map(issueText);
  throw reject(`invalid ${what}: ${issues.join('; ')}`, { cause: result.cause });
}

function keysOf({ path = [] }: Issue): string[] {
  return Array.from(path, part => String(typeof part === 'object' ? part.key : part));
}

function issueText(issue: Issue): string {
  const keys = keysOf(issue);
  return keys.length > 0 ? `${keys.join('.')}: ${issue.message}` : issue.message;
}
