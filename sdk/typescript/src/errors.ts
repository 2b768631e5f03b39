import { matchAcrossCopies } from './copies.js';
import { type Duration, timeLimit } from './duration.js';
import { decodeReason, type ErrorDetail, encodeReason, type Reason } from './error-details.js';

/** An error that may have a code and data of the application. */
export class DetailedError extends Error {
  /** The code and data that `reject` or `retry` was given. */
  declare readonly detail?: ErrorDetail;

  constructor({ text, detail }: Reason, cause?: unknown) {
    super(text, cause === undefined ? undefined : { cause });
    if (detail) this.detail = detail;
  }
}

export interface RejectOptions extends Partial<ErrorDetail> {
  /** As in any `Error`. It stays in this process. */
  cause?: unknown;
}

/** The error that {@link reject} returns. */
export class Rejection extends DetailedError {
  override readonly name = 'Rejection';

  constructor(reason = '', { cause, ...detail }: RejectOptions = {}) {
    super(checked(reason, detail), cause);
  }
}

/**
 * Returns an error that ends a turn, a step or a run without retries. The caller gets the reason.
 *
 * @example
 * if (count > turn.state.count) throw reject('sold out', { code: 'no_stock', data: { left: turn.state.count } });
 */
export function reject(reason: string, options?: RejectOptions): Rejection {
  return new Rejection(reason, options ?? {});
}

export interface RetryOptions extends RejectOptions {
  /** The delay before the next attempt. It replaces the back-off, even beyond `retryMax`. */
  after?: Duration;
}

/** The error that {@link retry} returns. */
export class RetryError extends DetailedError {
  override readonly name = 'RetryError';
  /** The delay before the next attempt, in milliseconds. */
  readonly after: number | undefined;

  constructor(reason: string, { after, cause, ...detail }: RetryOptions = {}) {
    super(checked(reason, detail), cause);
    // A computed time until a date may be in the past.
    this.after = timeLimit(typeof after === 'number' ? Math.max(after, 0) : after);
  }
}

/**
 * Returns an error that fails one attempt of a turn, a step or an activity.
 *
 * @example
 * if (response.status === 429) throw retry('too many requests', { after: '30s', code: 'busy' });
 */
export function retry(reason: string, options?: RetryOptions): RetryError {
  return new RetryError(reason, options);
}

/** A step, call or child of a workflow has failed or timed out. The run fails unless its code catches this. */
export class StepError extends DetailedError {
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
    detail?: ErrorDetail,
  ) {
    super({ text: reason, detail });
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
 * - `overloaded`: too many calls are open, or the subject of a call token is above its limits. The call was not made.
 * - `dropped`: the call had not begun by its `deadline`, so it was not handled.
 * - `timeout`, `closed`: the client stopped waiting. The message may still be handled.
 * - `unavailable`: no node could be reached.
 * - `refused`: the node did not accept the login or the service, or is older than 0.5.0.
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
export class PosthornError extends DetailedError {
  override readonly name = 'PosthornError';

  constructor(
    readonly code: ErrorCode,
    message: string,
    detail?: ErrorDetail,
  ) {
    super({ text: message, detail });
  }
}

matchAcrossCopies(DetailedError, 'DetailedError');
matchAcrossCopies(Rejection, 'Rejection');
matchAcrossCopies(RetryError, 'RetryError');
matchAcrossCopies(StepError, 'StepError');
matchAcrossCopies(PosthornError, 'PosthornError');

/** Returns the reason that the node stores for an error. */
export function reasonOf(error: DetailedError): string {
  return encodeReason(error.message, error.detail);
}

/** Returns the text and a copy of the details, as the receiver reads them. */
function checked(text: string, detail: Partial<ErrorDetail>): Reason {
  const isPlain = Object.values(detail).every(value => value === undefined);
  return isPlain ? { text } : decodeReason(encodeReason(text, detail));
}

/** Keeps a rejection from ending the process while the promise is not yet awaited. */
export function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(ignore);
  return promise;
}

function ignore(): void {}
