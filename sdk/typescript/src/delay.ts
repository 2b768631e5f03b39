import { checkNoOthers } from './arguments.js';
import { type Duration, milliseconds } from './duration.js';
import { invalidValue } from './invalid-values.js';

export interface DelayOptions {
  /** The node delivers the message, or begins the run, after this time. It may be up to 10 years. */
  delay?: Duration;
}

const delayMax = milliseconds('3650d');

/** Returns `undefined` if there is no delay. */
export function delayOf({ delay, ...others }: DelayOptions = {}): number | undefined {
  checkNoOthers(others, 'a send');
  // A computed time until a date may be in the past.
  const time = milliseconds(typeof delay === 'number' ? Math.max(delay, 0) : delay);
  if (time && time > delayMax) throw invalidValue(new RangeError(`the delay '${delay}' is longer than 10 years`));
  return time || undefined;
}

/** Throws if the options of something else than a send or a start have a delay. */
export function checkNoDelay(options: unknown, owner: string): void {
  if ((options as DelayOptions | undefined)?.delay !== undefined) throw new TypeError(`${owner} has no option 'delay'`);
}
