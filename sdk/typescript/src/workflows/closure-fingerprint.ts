// Shows whether a function would still see the same values. It runs none of the user's code.

import { createHash } from 'node:crypto';
import { types } from 'node:util';
import { freePathsOf } from '../code-check/function-source.js';
import { isPlain } from '../plain-data.js';
import type { UserFunction } from '../source-lines.js';
import { variablesOf } from './closure-scopes.js';
import { StepRecorder } from './step-recorder.js';

/**
 * Returns a hash of all that `code` can reach through the variables of the workflow.
 * Returns `undefined` if it may reach a change that the hash would not show, or more than `partsMax` values.
 */
export function fingerprintOf(code: UserFunction, workflow: UserFunction, partsMax: number): string | undefined {
  const values: unknown[] = [code];
  const seen = new Map<unknown, number>();
  let text = '';
  for (const value of values) {
    if (typeof value === 'symbol' || values.length > partsMax) return undefined;
    if (Object(value) !== value) {
      const shown = Object.is(value, -0) ? '-0' : String(value);
      text += `${typeof value} ${shown.length} ${shown},`;
    } else if (seen.has(value)) {
      text += `seen ${seen.get(value)},`;
    } else {
      const parts = types.isProxy(value) ? undefined : partsOf(value as object, workflow);
      if (!parts) return undefined;
      seen.set(value, seen.size);
      text += `parts ${parts.length},`;
      for (const part of parts) values.push(part);
    }
  }
  return createHash('sha256').update(text, 'utf16le').digest('base64');
}

function partsOf(value: object, workflow: UserFunction): unknown[] | undefined {
  if (typeof value === 'function') return partsOfFunction(value as UserFunction, workflow);
  // A function may use only those members of `w` that are the same in each replay.
  if (value instanceof StepRecorder) return ['w'];
  const prototype = Object.getPrototypeOf(value);
  if (types.isDate(value) && prototype === Date.prototype) return ['date', value.getTime()];
  if (types.isMap(value) && prototype === Map.prototype) return ['map', ...value.keys(), ...value.values()];
  if (types.isSet(value) && prototype === Set.prototype) return ['set', ...value];
  // An instance of a class may have private fields.
  return isPlain(value) ? fieldsOf(value, Reflect.ownKeys(value)) : undefined;
}

function partsOfFunction(code: UserFunction, workflow: UserFunction): unknown[] | undefined {
  const paths = freePathsOf(code);
  const variables = paths && variablesOf(code, workflow);
  const parts = variables && fieldsOf(code, Object.keys(code));
  if (!parts) return undefined;
  parts.push(Function.prototype.toString.call(code));
  for (const [variable, ...fields] of paths)
    if (variables.has(variable!)) parts.push(valueAt(variables.get(variable!), fields));
  return parts;
}

/** Stops at an object whose method or getter the path names, since that may use all of the object. */
function valueAt(value: unknown, fields: string[]): unknown {
  for (const field of fields) {
    const own = Object(value) === value && !types.isProxy(value) && Object.getOwnPropertyDescriptor(value, field);
    if (!own || !('value' in own) || typeof own.value === 'function') break;
    value = own.value;
  }
  return value;
}

/** Returns `undefined` if a field has a getter. */
function fieldsOf(value: object, keys: PropertyKey[]): unknown[] | undefined {
  const parts: unknown[] = [];
  for (const key of keys) {
    const field = Object.getOwnPropertyDescriptor(value, key)!;
    if (!('value' in field)) return undefined;
    parts.push(key, field.value);
  }
  return parts;
}
