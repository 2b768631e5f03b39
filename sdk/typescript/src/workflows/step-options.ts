// Checks the options of steps, and converts them to the fields of an entry.

import { checkInteger, checkNoOthers, checkText } from '../arguments.js';
import { milliseconds, timeLimit } from '../duration.js';
import type { AttemptOptions, Deadline } from './context.js';

const limitSizeMax = 200;

export function deadlineOf({ within, ...others }: Deadline = {}): number | undefined {
  checkNoOthers(others, 'this step');
  return timeLimit(within);
}

export function checkReconciles(reconciles: unknown, undo: unknown): true | undefined {
  if (reconciles === undefined || reconciles === false) return undefined;
  if (reconciles !== true) throw new TypeError(`'reconciles' is '${reconciles}': use true or false`);
  if (!undo) throw new TypeError("a step without an 'undo' has no option 'reconciles'");
  return true;
}

/** Returns `undefined` if no option is set. */
export function policyOf(step: string, options: AttemptOptions = {}): object | undefined {
  const { attempts, retryMin, retryMax, timeout, heartbeatTimeout, limit, limitKey, ...others } = options;
  checkNoOthers(others, `the step '${step}'`);
  if (Object.values(options).every(value => value === undefined)) return undefined;
  if (attempts !== undefined) checkInteger(attempts, "'attempts'");
  if (limit !== undefined) checkText(limit, "'limit'", limitSizeMax);
  if (limitKey !== undefined) checkText(limitKey, "'limitKey'", limitSizeMax);
  return {
    attempts,
    retryMin: milliseconds(retryMin),
    retryMax: milliseconds(retryMax),
    timeout: timeLimit(timeout),
    heartbeatTimeout: timeLimit(heartbeatTimeout),
    limit,
    limitKey,
  };
}
