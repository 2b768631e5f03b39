// Makes a message out of what somebody typed into the form of its schema. Pure, tested without a browser.

import { parseInput } from './exact-json';

export interface Field {
  name: string;
  /** The schema calls it so: "Int64", "List(Text)". */
  type: string;
  in_union?: boolean;
  /** An enum has these values, and a struct these fields. */
  values?: string[];
  fields?: Field[];
  /** It comes from a worker's JSON Schema. Only such a field has the keys below. */
  json?: boolean;
  required?: boolean;
  nullable?: boolean;
  default?: string;
  description?: string;
}

/** The texts stand under the paths of their fields, "price.cents"; the chosen member of a union under "price.". */
export type Typed = Record<string, string>;

export const isWrittenAsJson = (field: Field): boolean =>
  !field.values && !field.fields && !/^(Void|Bool|Text|(U?Int|Float)\d+)$/.test(field.type);

/** A field that was left empty is left out, so it has the default of its schema. A required text may be empty. */
export function messageOf(fields: Field[], typed: Typed, prefix = ''): Record<string, unknown> {
  const message: Record<string, unknown> = {};
  for (const field of fields) {
    if (field.in_union && typed[prefix] !== field.name) continue;
    const path = prefix + field.name;
    const isEmpty = field.fields
      ? !Object.keys(typed).some(inner => inner.startsWith(`${path}.`) && typed[inner])
      : !typed[path];
    if (isEmpty && !field.in_union && !field.required) continue;
    if (isEmpty && field.nullable) message[field.name] = null;
    else if (field.fields) message[field.name] = messageOf(field.fields, typed, `${path}.`);
    else if (isEmpty && field.required && (field.type !== 'Text' || field.values))
      throw new Error(`${path} is required`);
    else message[field.name] = readField(field, typed[path] ?? '', path);
  }
  return message;
}

function readField({ type, values, json }: Field, text: string, path: string): unknown {
  if (type === 'Void') return null;
  if (type === 'Bool') return text === 'true';
  if (values) return text || values[0];
  if (type === 'Text') return text;
  const [, unsigned, bits] = /^(U?)Int(\d+)$/.exec(type) ?? [];
  if (bits) {
    const span = 1n << BigInt(bits);
    const least = unsigned ? 0n : -span / 2n;
    const most = json ? span - 1n : least + span - 1n;
    const value = /^\s*-?\d+\s*$/.test(text) ? BigInt(text) : null;
    if (value === null || value < least || value > most)
      throw new Error(`${path} must be an integer from ${least} to ${most}`);
    if (json) return parseInput(`${value}`, true);
    // A number of JSON has 53 bits, so longer ones travel as text.
    return Number.isSafeInteger(Number(value)) ? Number(value) : `${value}`;
  }
  if (/^Float\d+$/.test(type)) {
    if (!text.trim() || !Number.isFinite(Number(text))) throw new Error(`${path} must be a number, such as 1.5`);
    return Number(text);
  }
  try {
    return parseInput(text, json);
  } catch (error) {
    if (error instanceof RangeError) throw error;
    throw new Error(`${path} is a ${type}: write it as JSON, with [ ] around a list and " " around a string`);
  }
}
