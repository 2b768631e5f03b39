import { encodeReason } from '../error-details.js';
import { DetailedError, Rejection, RetryError, reasonOf } from '../errors.js';
import { describeError, type UserFunction } from '../source-lines.js';
import type { ResultFields, Task } from './task.js';

/** Returns the result for an exception of a handler or a function. It logs a failure, unless the task was aborted. */
export function resultOfError(
  task: Task,
  what: string,
  error: unknown,
  origin: string | UserFunction | undefined,
): ResultFields {
  if (error instanceof Rejection) return { verdict: 'rejected', reason: reasonOf(error) };
  const text = describeError(error, origin);
  if (!task.isAborted) task.log(`${what} failed: ${text}`);
  const reason = encodeReason(text, error instanceof DetailedError ? error.detail : undefined);
  return { verdict: 'failed', reason, retryAfter: error instanceof RetryError ? error.after : undefined };
}
