import { checkString } from '../arguments.js';
import { type Definition, definition } from '../definition.js';
import { milliseconds } from '../duration.js';
import { Rejection } from '../errors.js';
import { kindOptions } from '../kind.js';
import { DeclaredOutputs } from '../output.js';
import { definedKinds } from '../receivers.js';
import { jsonSchemaOf, type Schema } from '../schema.js';
import { lineOfCaller } from '../source-lines.js';
import type { WorkflowContext } from './context.js';
import { checkRevisions } from './digest.js';
import type { Execution, Program } from './execution.js';
import type { Entry } from './history.js';
import { checkReuse, type IdReuse } from './id-reuse.js';
import { EntryReader } from './notes.js';
import { definedSignals, type Signal } from './signal.js';
import { type Accepted, StepRecorder } from './step-recorder.js';
import { definedUpdates, type Update } from './update.js';
import type { WorkflowOptions } from './workflow-types.js';

/** The checked definition of a workflow. */
export class WorkflowKind implements Program {
  readonly definedAt = lineOfCaller();
  readonly [definition]: Definition;
  readonly schema: Schema | undefined;
  readonly reuse: IdReuse;
  readonly timeout: number;
  readonly revisions: ReadonlyMap<string, number>;
  readonly outputs: DeclaredOutputs;
  readonly #options: object;
  readonly #listed: Partial<Accepted>;
  #fixed: Accepted | undefined;

  constructor(
    readonly name: string,
    options: WorkflowOptions & { input?: Schema },
    readonly code: (w: WorkflowContext, input: unknown) => Promise<unknown>,
  ) {
    const { input, signals, updates, outputs, reuse, retention, revisions, ...common } = options;
    checkString(name, 'the name of a kind');
    this[definition] = ['workflow', options, code];
    this.schema = input;
    this.reuse = checkReuse(reuse) ?? 'refuse';
    this.timeout = milliseconds(common.timeout ?? '30s') || Number.POSITIVE_INFINITY;
    this.revisions = checkRevisions(revisions);
    this.outputs = new DeclaredOutputs(name, outputs);
    this.#listed = { signals, updates };
    this.#options = { ...kindOptions(name, common), retention: milliseconds(retention), reuse: this.reuse };
    definedKinds.set(name, type => (type === 'start' ? input : undefined));
  }

  run(execution: Execution, begun: Entry): Promise<unknown> {
    const { code } = this;
    const w = new StepRecorder(execution, this.#accepted);
    const input = this.#inputOf(execution, begun);
    return execution.hooks ? execution.hooks.around(input, () => code(w, input)) : code(w, input);
  }

  manifest(): object {
    return {
      name: this.name,
      type: 'workflow',
      messages: { start: { schema: jsonSchemaOf(this.schema) } },
      signals: declare(this.#accepted.signals),
      updates: declare(this.#accepted.updates),
      outputs: this.outputs.manifest(),
      options: this.#options,
    };
  }

  /** Throws if the code must not run. */
  #inputOf(execution: Execution, begun: Entry): unknown {
    const reading = new EntryReader(execution, begun, 'input', '', this).read();
    if (reading && !reading.error) return reading.value;
    const error = reading?.error ?? new Rejection('the run has stopped');
    throw error instanceof SyntaxError ? new Rejection(`the input is not JSON: ${error.message}`) : error;
  }

  /** The first manifest fixes the defaults. */
  get #accepted(): Accepted {
    const { signals, updates } = this.#listed;
    this.#fixed ??= { signals: signals ?? byName(definedSignals), updates: updates ?? byName(definedUpdates) };
    return this.#fixed;
  }
}

function byName<T>(defined: Map<string, T>): T[] {
  return [...defined.keys()].sort().map(name => defined.get(name)!);
}

function declare(messages: readonly (Signal | Update)[]): object {
  return Object.fromEntries(messages.map(({ name, schema }) => [name, { schema: jsonSchemaOf(schema) }]));
}
