import type { Duration } from '../duration.js';
import type { Kind } from '../kind.js';
import type { InputOf, OutputOf, Schema } from '../schema.js';
import { ActivityKind } from './activity-kind.js';
import type { StepContext } from './context.js';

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

/** Defines an activity whose input is validated by the schema `input`. */
export function activity<S extends Schema, Result>(
  name: string,
  code: (call: StepContext, input: OutputOf<S>) => Result,
  options: ActivitySettings & { input: S },
): Activity<InputOf<S>, Awaited<Result>>;
/**
 * Defines an activity. It may do I/O, and is retried if it throws anything but `reject`.
 *
 * @example
 * const charge = activity('charge', ({ key }, m: { cents: number }) => cards.charge(m.cents, key), { attempts: 5 });
 */
export function activity<Input, Result>(
  name: string,
  code: (call: StepContext, input: Input) => Result,
  options?: ActivitySettings,
): Activity<Input, Awaited<Result>>;
export function activity(name: string, code: ActivityKind['code'], options: ActivitySettings = {}): Activity {
  return new ActivityKind(name, code, options);
}
