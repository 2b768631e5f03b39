// Decides what the code gets for a message that its sender has left out.

import type { AnyNode } from 'acorn';
import { FunctionSource } from './code-check/function-source.js';
import { refuse } from './json.js';
import { missingJson } from './json-text.js';
import { type Schema, trySchema } from './schema.js';
import type { UserFunction } from './source-lines.js';

/** The code that gets a message. A signal has no function. */
export interface Reader {
  /** Its second parameter is the message. */
  readonly code?: UserFunction | undefined;
  readonly schema?: Schema | undefined;
}

/** How a function takes its message. `undefined` would make the code throw if it takes an `object`. */
type Parameter = 'object' | 'scalar default' | 'other';

const parameters = new WeakMap<UserFunction, Parameter>();

export function isMissing(json: string | undefined): boolean {
  return !json || json === missingJson;
}

/** Other languages and schedules send `{}` for a missing message. It cannot be meant for a number or a string. */
export function standsForMissing(json: string | undefined, { code, schema }: Reader): boolean {
  return json === '{}' && !schema && code !== undefined && parameterOf(code) === 'scalar default';
}

/** Returns the value of a missing message, before its schema. */
export function missingValue({ code, schema }: Reader): object | undefined {
  const accepted = schema && trySchema(schema, undefined);
  if (schema && !accepted) return {};
  if (code) return !schema && parameterOf(code) === 'object' ? {} : undefined;
  if (accepted?.value !== undefined) return undefined;
  // For a signal, `undefined` means that its time is over.
  const convert = () => {
    refuse('the message is missing, and the code uses {} as a number or a string: pass the message');
    return '[object Object]';
  };
  return Object.defineProperty({}, Symbol.toPrimitive, { value: convert });
}

function parameterOf(code: UserFunction): Parameter {
  if (!parameters.has(code)) parameters.set(code, parseParameter(code));
  return parameters.get(code)!;
}

// Types do not exist at run time, and the compiler allows a missing message for both `by?: number` and `m: { by?: number }`.
function parseParameter(code: UserFunction): Parameter {
  let source: FunctionSource;
  try {
    source = FunctionSource.of(code);
  } catch {
    // A bound function has no text.
    return 'other';
  }
  const parameter = source.root.params[1];
  if (parameter?.type === 'AssignmentPattern') return isScalar(parameter.right) ? 'scalar default' : 'other';
  if (parameter?.type === 'ObjectPattern') return 'object';
  const firstUse = parameter && source.bindingOf(parameter)?.uses[0];
  const user = firstUse && source.parentOf(firstUse);
  if (user?.type === 'MemberExpression') return user.object === firstUse && !user.optional ? 'object' : 'other';
  const target = user?.type === 'VariableDeclarator' ? user.id : user?.type === 'AssignmentExpression' && user.left;
  return target && target.type === 'ObjectPattern' ? 'object' : 'other';
}

/** A minifier writes `true` as `!0`, and `undefined` as `void 0`. */
function isScalar(node: AnyNode): boolean {
  if (node.type === 'BinaryExpression') return isScalar(node.left);
  if (node.type === 'UnaryExpression') return node.operator !== 'void';
  return node.type === 'TemplateLiteral' || (node.type === 'Literal' && typeof node.value !== 'object');
}
