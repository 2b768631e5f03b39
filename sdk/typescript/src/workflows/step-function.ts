// The function of a step or a compensation, and the copy of its arguments.

import { encodeJson, fromJson } from '../json-text.js';
import { type UserFunction, withDeepStack } from '../source-lines.js';
import type { UndoContext } from './context.js';

export interface StepFunction {
  readonly code: UserFunction;
  readonly args: string | undefined;
}

/** If `rest` begins with a list of arguments, removes it and returns it in JSON. Digests depend on this form. */
export function takeArguments(step: string, rest: unknown[]): string | undefined {
  if (!Array.isArray(rest[0])) return undefined;
  const args = rest.shift() as unknown[];
  // The function of a recorded step may still run, so the past is no excuse for a changed value.
  const refuse = (text: string) => {
    throw withDeepStack(() => new TypeError(text));
  };
  // Unlike an array, an object keeps `undefined` apart from null.
  return encodeJson({ ...args, length: args.length }, `an argument of '${step}'`, {}, refuse);
}

export function callFunction({ code, args }: StepFunction, context: UndoContext): unknown {
  const copies = args === undefined ? [] : Array.from(fromJson(args) as ArrayLike<unknown>);
  return (code as (...all: unknown[]) => unknown)(...copies, context);
}
