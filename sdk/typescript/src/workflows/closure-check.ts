// The part of the replay check that examines the variables which a step's function shares with the workflow's code.

import { lineOfCaller, type UserFunction, withDeepStack, withLine } from '../source-lines.js';
import type { Task } from '../worker/task.js';
import { CapturedValues } from './captured-values.js';
import { shortHistory } from './diagnosis.js';
import { Execution } from './execution.js';
import type { NamedPath } from './named-paths.js';

/**
 * A replay for one attempt of one function. The attempt then shares no variable with another attempt or step.
 * The twin is the same function in the execution that the worker had before.
 */
export class FreshReplay extends Execution {
  /** The mistake at which a strict run stops. */
  refusal: Error | undefined;
  readonly #step: number;
  readonly #twinExecution: Execution;
  readonly #twin: UserFunction;
  #call: { trace: Error; values: CapturedValues | undefined } | undefined;

  private constructor(execution: Execution, twin: UserFunction, step: number) {
    super(execution.program, execution.name, [...execution.history], execution.host);
    this.#step = step;
    this.#twinExecution = execution;
    this.#twin = twin;
  }

  /** Returns `undefined` if the attempt is not checked, and uses the function that the worker has. */
  static async of(task: Task, execution: Execution, code: UserFunction): Promise<FreshReplay | undefined> {
    const step = task.item.step as number;
    const { length } = execution.history;
    // Up to 16 steps are checked while a long history doubles. The stride is odd, so that it meets each step of most loops.
    if (length > shortHistory && step % (2 ** Math.floor(Math.log2(length)) / 16 + 1) !== 0) return undefined;
    if (new CapturedValues(code, execution.program.code).isEmpty && !execution.hasRunFunction) return undefined;
    const fresh = new FreshReplay(execution, code, step);
    await fresh.replay(task);
    return fresh.functions.has(step) ? fresh : undefined;
  }

  override addFunction(step: number, code: UserFunction): void {
    super.addFunction(step, code);
    if (step !== this.#step) return;
    // A compensation sees the values from the end of its replay. `LateValues` examines those.
    const values = this.open.has(step) ? this.#read(code) : undefined;
    this.#call = { trace: withDeepStack(() => new Error()), values };
  }

  /** Checks the variables. Returns the execution for the attempt, and a function that checks them again at its end. */
  beginAttempt(): [Execution, UserFunction] {
    const own = this.functions.get(this.#step)!;
    const [values, twinValues] = [this.#read(own), this.#read(this.#twin)];
    this.#checkStart(values, twinValues);
    // If a change is only a warning, it must reach the run's code, so that the next replay finds the steps that it alters.
    const usesTwin = !this.host.strict && !this.#twinExecution.hasRunFunction;
    const [execution, code, idle] = usesTwin ? [this.#twinExecution, this.#twin, own] : [this, own, this.#twin];
    const [before, idleValues] = usesTwin ? [twinValues, values] : [values, twinValues];
    const { matched } = execution;
    const attempt = async (context: unknown): Promise<unknown> => {
      const outcome = (async () => (code as (context: unknown) => unknown)(context))();
      await outcome.catch(() => {});
      if (!before.isEmpty && execution.matched === matched) this.#checkEnd(before, this.#read(code), idle, idleValues);
      if (this.refusal) throw this.refusal;
      return outcome;
    };
    return [execution, attempt];
  }

  #checkStart(values: CapturedValues, twin: CapturedValues): void {
    const atCall = this.#call?.values;
    this.#report(
      atCall?.differences(values, twin).find(path => !path.isPartial && !atCall.lacks(path)),
      name => `reads '${name}', which the workflow changes after it has started the step. Give the step its own copy`,
    );
    // If the run has gone on during the replay, its variables have later values.
    if (this.#twinExecution.matched !== this.matched) return;
    this.#report(
      values.differences(twin, twin)[0],
      name =>
        `reads '${name}', which has another value in a replay. Take times and random values from \`w\`, and let steps return their results`,
    );
  }

  #checkEnd(before: CapturedValues, after: CapturedValues, idle: UserFunction, idleValues: CapturedValues): void {
    const changed = before.differences(after, idleValues);
    if (changed.length === 0) return;
    // A variable that has changed in the other execution too belongs to the program.
    const own = new Set(after.differences(this.#read(idle), idleValues).map(nameOf));
    this.#report(
      changed.find(path => own.has(nameOf(path))),
      name => `changes the workflow's variable '${name}', and a replay does not repeat that. Return the new value`,
    );
  }

  #report(path: NamedPath | undefined, describe: (name: string) => string): void {
    if (!path) return;
    // The name of a step may contain the user's data.
    const text = `${this.#call!.values ? 'a step' : 'a compensation'} ${describe(nameOf(path))}`;
    const line = lineOfCaller(this.#call!.trace);
    if (this.host.strict) this.refusal ??= new Error(withLine(text, line ?? this.origin));
    else this.warn(text, line);
  }

  #read(code: UserFunction): CapturedValues {
    return new CapturedValues(code, this.program.code);
  }
}

function nameOf({ variable, fields }: NamedPath): string {
  return [variable, ...fields].join('.');
}
