import { randomUUID } from 'node:crypto';

/** The time and the random values of workers and clients. A test node replaces them, so that a seed repeats. */
export interface Environment {
  /** If false, a client has no timer, and its owner calls `sweep`. */
  readonly isRealTime: boolean;
  /** A monotonic time in milliseconds. */
  readonly now: () => number;
  readonly random: () => number;
  readonly uuid: () => string;
}

export const realEnvironment: Environment = {
  isRealTime: true,
  now: () => performance.now(),
  random: () => Math.random(),
  uuid: () => randomUUID(),
};
