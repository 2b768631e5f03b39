import { handled, Rejection, StepError } from '../errors.js';
import { fromJson } from '../json.js';
import { Pending } from '../pending.js';
import { type Schema, validateNow } from '../schema.js';
import { lineOfCaller, lineOfFunction, withLine } from '../source-lines.js';
import type { Execution, OpenStep } from './execution.js';
import { type Entry, type StepSpec, stepInWords } from './history.js';
import type { Step } from './step.js';

/** A step that waits for its outcome. It is not a native promise, because awaiting a withdrawn step starts it again. */
export class Wait<T> implements Step<T>, OpenStep {
  /** It is 0 if the run was over before the start. */
  number = 0;
  readonly #execution: Execution;
  readonly #outcome = new Pending<T>();
  #state: 'open' | 'withdrawn' | 'ended' = 'open';
  #dueAt: number | undefined;
  #isAwaited = false;
  /** The open calls of `any` that contain this step. */
  #races: (() => void)[] = [];

  constructor(
    execution: Execution,
    readonly spec: StepSpec,
    private readonly schema?: Schema,
  ) {
    this.#execution = execution;
    this.#start();
  }

  /** Resolves with the first of `steps` to end, and withdraws the others. */
  static any<K>(steps: [K, Wait<unknown>][]): Promise<{ key: K; value: unknown }> {
    return new Promise((resolve, reject) => {
      const decide = (): boolean => {
        const first = steps.find(([, step]) => step.#state === 'ended');
        if (!first) return false;
        for (const [, step] of steps) step.#leave(decide);
        first[1].#outcome.promise.then(value => resolve({ key: first[0], value }), reject);
        return true;
      };
      for (const [, step] of steps) step.#endIfOverdue();
      if (decide()) return;
      for (const [, step] of steps) {
        step.#resume();
        step.#races.push(decide);
      }
    });
  }

  get [Symbol.toStringTag](): 'Step' {
    return 'Step';
  }

  // biome-ignore lint/suspicious/noThenProperty: a step is meant to be awaited.
  then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    const execution = this.#execution;
    if (this.#state === 'ended' || execution.mayRecord()) {
      this.#isAwaited = true;
      this.#endIfOverdue();
      this.#resume();
    } else if (execution.misuse && execution.attemptCount > 0) {
      // The function of a step would wait here for ever.
      return handled(Promise.reject(execution.misuse).then(onValue, onError));
    }
    return this.#outcome.promise.then(onValue, onError);
  }

  catch<B = never>(onError?: ((error: unknown) => B | PromiseLike<B>) | null): Promise<T | B> {
    return this.then(undefined, onError);
  }

  finally(onEnd?: (() => void) | null): Promise<T> {
    return this.then().finally(onEnd);
  }

  onEvent(event: Entry): void {
    const { kind, name = '' } = this.spec;
    if (kind === 'sleep' || (kind === 'signal' && event.end === 'timed_out')) {
      this.#succeed(undefined);
    } else if (event.end !== 'done') {
      const code = event.end === 'timed_out' ? 'timeout' : event.rejected ? 'rejected' : 'failed';
      this.#fail(new StepError(event.reason ?? `${stepInWords(this.spec)} has failed`, name, code));
    } else if (kind === 'signal') {
      this.#onSignal(event);
    } else {
      try {
        this.#succeed(fromJson(event.body));
      } catch {
        this.#fail(new StepError(`the reply of '${name}' is not JSON`, name, 'failed'));
      }
    }
  }

  // A sender's mistake must not fail the run. The invalid signal stays in the history, and the wait goes on.
  #onSignal(event: Entry): void {
    const execution = this.#execution;
    try {
      this.#succeed(validateNow(this.schema, fromJson(event.body || '{}'), 'signal'));
    } catch (error) {
      if (!(error instanceof Rejection || error instanceof SyntaxError)) execution.stopAtException(error);
      else if (!execution.expected) execution.warnings.push(`skipped a signal '${this.spec.name}': ${error.message}`);
      this.#start();
    }
  }

  #start(): void {
    const execution = this.#execution;
    const spec =
      this.#dueAt === undefined ? this.spec : { ...this.spec, within: Math.max(this.#dueAt - execution.now, 1) };
    const entry = execution.start(spec);
    if (!entry) return;
    // The recorded limit counts, since the code's may have changed after the node set its timer.
    if (entry.within || spec.kind === 'sleep') this.#dueAt ??= execution.now + (entry.within ?? 0);
    this.number = entry.step;
    this.#state = 'open';
    execution.open.set(entry.step, this);
  }

  #leave(race: () => void): void {
    this.#races = this.#races.filter(other => other !== race);
    if (this.#state !== 'open' || this.#isAwaited || this.#races.length > 0) return;
    this.#state = 'withdrawn';
    this.#execution.withdraw(this.number);
  }

  // A sleep that is overdue must win against signals that wait.
  #endIfOverdue(): void {
    if (this.#state === 'withdrawn' && this.spec.kind === 'sleep' && this.#execution.now >= this.#dueAt!)
      this.#succeed(undefined);
  }

  #resume(): void {
    if (this.#state !== 'withdrawn') return;
    if (this.spec.kind === 'sleep' || this.spec.kind === 'signal') {
      this.#start();
    } else {
      const reason = `its code awaits ${stepInWords(this.spec)}, which \`w.any\` has withdrawn: use Promise.race to leave the losers running`;
      this.#execution.stop(withLine(reason, lineOfCaller() ?? lineOfFunction(this.#execution.program.code)));
    }
  }

  #succeed(value: unknown): void {
    this.#outcome.resolve(value as T);
    this.#end();
  }

  #fail(error: StepError): void {
    this.#outcome.reject(error);
    this.#end();
  }

  #end(): void {
    this.#state = 'ended';
    for (const decide of this.#races) decide();
  }
}
