import type { User } from '../user.js';

/** The promise of a step's outcome. Unlike other promises, `w.any` can withdraw it. */
export interface Step<T> extends Promise<T> {
  readonly [Symbol.toStringTag]: 'Step';
}

/** The step that waits for a signal. */
export interface SignalStep<T> extends Step<T> {
  /** The sender, once the signal has arrived. A signal from an actor or another protocol has none. */
  readonly user: User | undefined;
}
