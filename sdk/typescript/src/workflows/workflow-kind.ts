import { checkString } from '../arguments.js';
import { milliseconds } from '../duration.js';
import { kindOptions } from '../kind.js';
import { jsonSchemaOf, type Schema, validateNow } from '../schema.js';
import { lineOfCaller } from '../source-lines.js';
import type { WorkflowContext } from './context.js';
import type { Execution, Program } from './execution.js';
import { definedSignals, type Signal } from './signal.js';
import { StepRecorder } from './step-recorder.js';
import type { WorkflowOptions } from './workflow.js';

/** The checked definition of a workflow. */
export class WorkflowKind implements Program {
  readonly definedAt = lineOfCaller();
  readonly schema: Schema | undefined;
  readonly #options: object;
  /** The first manifest fixes the default. */
  #signals: readonly Signal[] | undefined;

  constructor(
    readonly name: string,
    { input, signals, retention, ...common }: WorkflowOptions & { input?: Schema },
    readonly code: (w: WorkflowContext, input: unknown) => Promise<unknown>,
  ) {
    checkString(name, 'the name of a kind');
    this.schema = input;
    this.#signals = signals;
    this.#options = { ...kindOptions(name, common), retention: milliseconds(retention) };
  }

  run(execution: Execution, input: unknown): Promise<unknown> {
    const { code } = this;
    return code(new StepRecorder(execution, this.#signals ?? []), validateNow(this.schema, input, 'input'));
  }

  manifest(): object {
    this.#signals ??= [...definedSignals.keys()].sort().map(name => definedSignals.get(name)!);
    return {
      name: this.name,
      type: 'workflow',
      messages: { start: { schema: jsonSchemaOf(this.schema) } },
      signals: Object.fromEntries(this.#signals.map(({ name, schema }) => [name, { schema: jsonSchemaOf(schema) }])),
      options: this.#options,
    };
  }
}
