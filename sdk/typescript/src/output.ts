import { checkInteger, checkNoOthers, checkString } from './arguments.js';
import { type Duration, timeLimit } from './duration.js';
import { Rejection } from './errors.js';
import { invalidValue } from './invalid-values.js';
import { toJson } from './json.js';
import { jsonSchemaOf, type Schema, validateNow } from './schema.js';
import { checkSize } from './wire/items.js';

export interface OutputOptions<Value = unknown, Input = Value> {
  /** A value is removed after this time. Default: it stays as long as its actor or run. */
  readonly keep?: Duration | undefined;
  /** The oldest values are removed above this size, from 1 KiB to 256 MiB. Default: 8 MiB. */
  readonly sizeMax?: number | undefined;
  /** Validates each value before it is written. The output stores the schema's result. */
  readonly schema?: Schema<Input, Value> | undefined;
}

/** A log that each actor or run of a kind has. Its writer gives an `Input`, and its readers get a `Value`. */
export interface Output<Value = unknown, Input = Value> extends OutputOptions<Value, Input> {
  /** Keeps a signal or an update from being used as an output. */
  readonly kind?: 'output';
  readonly name: string;
}

const valueSizeMax = 256 << 10;
const valueDepthMax = 32;

/**
 * Defines an output. An actor or a workflow lists it in `outputs`, and `client.read` follows it.
 *
 * @example
 * const text = output<string>('text', { keep: '1h' });
 * const log = output('log', { schema: z.object({ line: z.string() }) });
 */
export function output<Value = unknown, Input = Value>(
  name: string,
  { keep, sizeMax, schema, ...others }: OutputOptions<Value, Input> = {},
): Output<Value, Input> {
  const what = `the output '${checkString(name, 'the name of an output')}'`;
  checkNoOthers(others, what);
  timeLimit(keep);
  if (sizeMax !== undefined) checkInteger(sizeMax, "'sizeMax'", 1024);
  if (schema && !schema['~standard']) throw new TypeError(`the schema of ${what} does not implement Standard Schema`);
  return { kind: 'output', name, keep, sizeMax, schema };
}

/** The outputs that a kind lists. */
export class DeclaredOutputs {
  readonly #byName = new Map<string, Output>();

  constructor(
    private readonly kind: string,
    outputs: readonly Output[] = [],
  ) {
    if (!Array.isArray(outputs)) throw new TypeError(`the 'outputs' of the kind '${kind}' must be an array`);
    for (const one of outputs) {
      if (this.#byName.has(nameOfOutput(one))) throw new TypeError(`the kind '${kind}' has two outputs '${one.name}'`);
      this.#byName.set(one.name, one);
    }
  }

  /** Returns `undefined` if there are none. */
  manifest(): object | undefined {
    const rules = [...this.#byName].map(([name, { keep, sizeMax, schema }]) => [
      name,
      { keep: timeLimit(keep), sizeMax, schema: jsonSchemaOf(schema, 'output') },
    ]);
    return rules.length === 0 ? undefined : Object.fromEntries(rules);
  }

  /** Is like `encodeOutputValue`, but uses the kind's own definition of the output. */
  encode(output: Output, value: unknown): string {
    const declared = this.#byName.get(nameOfOutput(output));
    if (!declared) throw new TypeError(`the kind '${this.kind}' has no output '${output.name}': list it in 'outputs'`);
    return encodeOutputValue(declared, value);
  }
}

/** Returns the JSON that the node stores. Throws if the value is invalid. */
export function encodeOutputValue(output: Output, value: unknown): string {
  const noun = `value of the output '${nameOfOutput(output)}'`;
  const what = `the ${noun}`;
  let valid: unknown;
  try {
    valid = validateNow(output.schema, value, noun);
  } catch (error) {
    // The mistake is in this program. A rejection would blame the caller, or fail the run.
    throw error instanceof Rejection ? new TypeError(error.message) : error;
  }
  const json = checkSize(toJson(valid, what), valueSizeMax, what);
  if (isTooDeep(json)) throw invalidValue(new RangeError(`${what} has more than ${valueDepthMax} levels`));
  return json;
}

function nameOfOutput(output: Output): string {
  if (typeof output?.name !== 'string') throw new TypeError('an output must be the result of output()');
  return output.name;
}

function isTooDeep(json: string): boolean {
  if (json.length <= 2 * valueDepthMax || json.startsWith('"')) return false;
  let depth = 0;
  let isInString = false;
  for (const [token] of json.matchAll(/\\.|["[\]{}]/g)) {
    if (token === '"') isInString = !isInString;
    else if (!isInString) depth += token === '[' || token === '{' ? 1 : -1;
    if (depth > valueDepthMax) return true;
  }
  return false;
}
