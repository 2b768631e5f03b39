import { randomUUID } from 'node:crypto';
import { captureContext, type Isolate } from './async-context.js';

/** The time and the random values of workers and clients. A test node replaces them, so that a seed repeats. */
export interface Environment {
  /** If false, a client has no timer, and its owner calls `sweep`. */
  readonly isRealTime: boolean;
  /** A monotonic time in milliseconds. */
  readonly now: () => number;
  readonly random: () => number;
  readonly uuid: () => string;
  /** Workflow code may not run longer than this without yielding, whatever the timeout of its kind. */
  readonly patience: number;
  /** Lets other tasks run and time pass while a task waits for the promise. */
  readonly waitFor: (promise: Promise<void>) => Promise<void>;
  /** Returns the context from which those of a worker's handlers are derived. */
  readonly captureContext: () => Isolate;
}

export const realEnvironment: Environment = {
  isRealTime: true,
  now: () => performance.now(),
  random: () => Math.random(),
  uuid: () => randomUUID(),
  patience: Number.POSITIVE_INFINITY,
  waitFor: promise => promise,
  captureContext,
};
