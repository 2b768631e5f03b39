import type { Duration } from '../duration.js';
import type { Kind, KindOptions } from '../kind.js';
import type { Output } from '../output.js';
import type { IdReuse } from './id-reuse.js';
import type { Signal } from './signal.js';
import type { Update } from './update.js';

/** A kind of runs. As an actor, a run has the message `start`, whose reply is its result. */
export interface Workflow<Input = never, Result = unknown, Progress = unknown>
  extends Kind<{ start: (input: Input) => Result }, { progress: () => Progress | null }, 'state' | 'problem'> {}

export interface WorkflowOptions extends KindOptions {
  /** The signals that the runs accept. Default: all that the program has defined. */
  signals?: readonly Signal[];
  /** The updates that the runs accept. Default: all that the program has defined. */
  updates?: readonly Update[];
  /** The logs to which the runs, their steps and their activities may append. */
  outputs?: readonly Output[];
  /** Applies to a start whose id already has a run. Default: `refuse`. */
  reuse?: IdReuse;
  /** An ended run is then erased, and its id is free. Default: 7 days, and the id stays taken for 400. */
  retention?: Duration;
  /**
   * Raise a step's number to change its message or its arguments on purpose. A replay then accepts what it was given under another number.
   * The key is the name of a step, an activity, a child's workflow or an update, or else the type of the message. Default: 0.
   */
  revisions?: Readonly<Record<string, number>>;
}
