import type { InputOf, OutputOf, Schema } from '../schema.js';
import type { WorkflowContext } from './context.js';
import { WorkflowKind } from './workflow-kind.js';
import type { Workflow, WorkflowOptions } from './workflow-types.js';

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
