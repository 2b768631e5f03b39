import { inputOf } from '../actors/messages.js';
import { checkFunction, checkInteger, checkNoOthers, checkString } from '../arguments.js';
import { type Definition, definition } from '../definition.js';
import { definedKinds } from '../receivers.js';
import { jsonSchemaOf, type Schema } from '../schema.js';
import { lineOfCaller } from '../source-lines.js';
import type { MessageFields, TaskItem } from '../wire/items.js';
import type { Task } from '../worker/task.js';
import type { ActivitySettings } from './activity-types.js';
import { reportFailure, runAttempt } from './attempt.js';
import type { StepContext } from './context.js';
import { policyOf } from './step-options.js';

/** The checked definition of an activity. */
export class ActivityKind {
  readonly definedAt = lineOfCaller();
  readonly [definition]: Definition;
  readonly concurrency: number | undefined;
  readonly #schema: Schema | undefined;
  readonly #options: object;

  constructor(
    readonly name: string,
    readonly code: (call: StepContext, input: unknown) => unknown,
    settings: ActivitySettings & { input?: Schema },
  ) {
    const { input, concurrency, deadLetterExchange, ...policy } = settings;
    const what = `the activity '${checkString(name, 'the name of a kind')}'`;
    const { attempts, retryMin, retryMax, timeout, heartbeatTimeout, ...others } = policy;
    checkFunction(code, what);
    checkNoOthers(others, what);
    if (concurrency !== undefined) checkInteger(concurrency, "'concurrency'");
    this[definition] = ['activity', code, settings];
    this.concurrency = concurrency;
    this.#schema = input;
    this.#options = { ...policyOf(name, policy), concurrency, deadLetterExchange };
    definedKinds.set(name, () => input);
  }

  manifest(): object {
    const messages = { call: { schema: jsonSchemaOf(this.#schema) } };
    return { name: this.name, type: 'activity', messages, options: this.#options };
  }

  /** Runs a task of the sort `call`. */
  async attempt(task: Task): Promise<void> {
    const { code, definedAt } = this;
    const origin = { what: 'a call', definedAt };
    const item = task.item as TaskItem & MessageFields;
    try {
      const input = await inputOf(item, item, { code, schema: this.#schema }, 'input');
      const result = await runAttempt(task, origin, { type: 'activity', name: this.name, message: input }, call =>
        code(call, input),
      );
      if (result) task.result(result);
    } catch (error) {
      reportFailure(task, origin, error);
    }
  }
}
