import type { InputOf, OutputOf, Schema } from '../schema.js';
import { ActivityKind } from './activity-kind.js';
import type { Activity, ActivitySettings } from './activity-types.js';
import type { StepContext } from './context.js';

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
