/** The error that {@link reject} returns. */
export class Rejection extends Error {
  override readonly name = 'Rejection';
}

/**
 * Returns an error that ends a turn, a step or a run without retries. The caller gets the reason.
 *
 * @example
 * if (count > turn.state.count) throw reject('sold out');
 */
export function reject(reason: string): Rejection {
  return new Rejection(reason);
}

/** A step, call or child of a workflow has failed or timed out. The run fails unless its code catches this. */
export class StepError extends Error {
  override readonly name = 'StepError';

  constructor(
    reason: string,
    /** The name of the step, or its receiver. */
    readonly step: string,
    /**
     * `rejected` says that the last attempt refused the work. An earlier attempt may still have had its effect, and
     * the step's `undo` then runs. After `failed` and `timeout`, the effect is unknown.
     */
    readonly code: 'rejected' | 'failed' | 'timeout',
  ) {
    super(reason);
  }
}

/** Returns the failure if the error fails a run. Any other exception is a bug, which stops it. */
export function failureOf(error: unknown, depth = 0): Rejection | StepError | undefined {
  if (error instanceof Rejection || error instanceof StepError) return error;
  // `Promise.any` throws this if all its promises have failed.
  if (!(error instanceof AggregateError) || !Array.isArray(error.errors) || depth === 4) return undefined;
  const failures = error.errors.map(one => failureOf(one, depth + 1));
  return failures.includes(undefined) ? undefined : failures[0];
}

/**
 * Why a call or a connection has failed.
 *
 * - `rejected`: the actor rejected the message or gave it up, a start or an update was refused, or the run did not
 *   complete.
 * - `conflict`: the idempotency key was used for another message.
 * - `invalid`, `forbidden`, `not_found`: the node did not accept the call.
 * - `overloaded`: too many calls are open, so this one was not sent.
 * - `dropped`: the call had not begun by its `deadline`, so it was not handled.
 * - `timeout`, `closed`: the client stopped waiting. The message may still be handled.
 * - `unavailable`: no node could be reached.
 * - `refused`: the node did not accept the login or the service, or is too old for the call.
 */
export type ErrorCode =
  | 'rejected'
  | 'conflict'
  | 'invalid'
  | 'forbidden'
  | 'not_found'
  | 'overloaded'
  | 'dropped'
  | 'timeout'
  | 'closed'
  | 'unavailable'
  | 'refused';

/** The error of a call or a connection. Branch on its `code`. */
export class PosthornError extends Error {
  override readonly name = 'PosthornError';

  constructor(
    readonly code: ErrorCode,
    message: string,
  ) {
    super(message);
  }
}

/** Keeps a rejection from ending the process while the promise is not yet awaited. */
export function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(ignore);
  return promise;
}

function ignore(): void {}
