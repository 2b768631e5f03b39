import type { Duration } from '../duration.js';
import type { Kind, KindOptions } from '../kind.js';
import type { InputOf, OutputOf, Schema } from '../schema.js';
import type { WorkflowContext } from './context.js';
import type { IdReuse } from './id-reuse.js';
import type { Signal } from './signal.js';
import type { Update } from './update.js';
import { WorkflowKind } from './workflow-kind.js';

/** A kind of runs. As an actor, a run has the message `start`, whose reply is its result. */
export interface Workflow<Input = never, Result = unknown, Progress = unknown>
  extends Kind<{ start: (input: Input) => Result }, { progress: () => Progress | null }, 'state' | 'problem'> {}

export interface WorkflowOptions extends KindOptions {
  /** The signals that the runs accept. Default: all that the program has defined. */
  signals?: readonly Signal[];
  /** The updates that the runs accept. Default: all that the program has defined. */
  updates?: readonly Update[];
  /** Applies to a start whose id already has a run. Default: `refuse`. */
  reuse?: IdReuse;
  /** An ended run is then forgotten, and its id can start a new one. Default: 7 days. */
  retention?: Duration;
  /**
   * Raise a step's number to change its message on purpose. A replay then accepts what it was given under another number.
   * The key is the name of an activity, a child's workflow or an update, or else the type of the message. Default: 0.
   */
  revisions?: Readonly<Record<string, number>>;
}

type Code<Input, Result, Progress> = (w: WorkflowContext<Progress>, input: Input) => Promise<Result>;

/**
 * Defines a workflow: a function that survives crashes, because the outcomes of its steps are recorded and replayed.
 * Its code must depend only on its input and these outcomes, and may await only steps.
 * A run stops if its code computes for several seconds without waiting for a step.
 *
 * @example
 * const trial = workflow('trial', async (w, user: { email: string }) => {
 *   await w.sleep('14d');
 *   await w.step('remind', () => mail.send(user.email));
 * });
 */
export function workflow<Input, Result, Progress>(
  name: string,
  code: Code<Input, Result, Progress>,
): Workflow<Input, Result, Progress>;
/** Defines a workflow whose input is validated by the schema `input`. */
export function workflow<S extends Schema, Result, Progress>(
  name: string,
  options: WorkflowOptions & { input: S },
  code: Code<OutputOf<S>, Result, Progress>,
): Workflow<InputOf<S>, Result, Progress>;
/** Defines a workflow with options. */
export function workflow<Input, Result, Progress>(
  name: string,
  options: WorkflowOptions,
  code: Code<Input, Result, Progress>,
): Workflow<Input, Result, Progress>;
export function workflow(name: string, ...args: unknown[]): Workflow {
  const [options, code] = args.length === 1 ? [{}, args[0]] : args;
  if (typeof code !== 'function')
    throw new TypeError(`the last argument of the workflow '${name}' must be its function`);
  return new WorkflowKind(name, options as WorkflowOptions, code as Code<unknown, unknown, unknown>);
}
