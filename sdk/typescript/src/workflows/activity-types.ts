import type { Duration } from '../duration.js';
import type { Kind } from '../kind.js';

/** A named function that workflows of any service and language can call. */
export interface Activity<Input = never, Result = unknown> extends Kind<{ call: (input: Input) => Result }> {}

/** The settings of an activity. A call can override the first five. */
export interface ActivitySettings {
  /** Default: 101. An attempt that is lost with its worker does not count, so even 1 may run twice. */
  attempts?: number;
  /** The delay after the first failure. It doubles with each further one. Default: 5 ms. */
  retryMin?: Duration;
  /** The longest delay. Default: 10 minutes. */
  retryMax?: Duration;
  /** One attempt fails after this time. Default: no limit. */
  timeout?: Duration;
  /** An attempt fails if it sends no heartbeat for this long. Default: no limit. */
  heartbeatTimeout?: Duration;
  /** How many calls may run at once in each worker. Default: the worker's `concurrency.steps`. */
  concurrency?: number;
  /** The exchange for the calls that have failed for good. By default, they go to the queue `NAME.dead`. */
  deadLetterExchange?: string;
}
