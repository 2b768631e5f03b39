import { handled, Rejection, StepError } from '../errors.js';
import { fromJson } from '../json.js';
import { Pending } from '../pending.js';
import { type Schema, validateNow } from '../schema.js';
import { lineOfCaller, lineOfFunction, withLine } from '../source-lines.js';
import { requestOf } from './answers.js';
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
    if (kind === 'sleep' || (this.#isForMessage && event.end === 'timed_out')) {
      this.#succeed(undefined);
    } else if (event.end !== 'done') {
      const code = event.end === 'timed_out' ? 'timeout' : event.rejected ? 'rejected' : 'failed';
      this.#fail(new StepError(event.reason ?? `${stepInWords(this.spec)} has failed`, name, code));
    } else if (this.#isForMessage) {
      this.#onMessage(event);
    } else {
      try {
        this.#succeed(fromJson(event.body));
      } catch {
        this.#fail(new StepError(`the reply of '${name}' is not JSON`, name, 'failed'));
      }
    }
  }

  get #isForMessage(): boolean {
    return this.spec.kind === 'signal' || this.spec.kind === 'update';
  }

  // A sender's mistake must not fail the run. The invalid message stays in the history, and the wait goes on.
  #onMessage(event: Entry): void {
    const execution = this.#execution;
    const { kind, name = '' } = this.spec;
    try {
      const value = validateNow(this.schema, fromJson(event.body || '{}'), kind);
      this.#succeed(kind === 'update' ? requestOf(execution, name, event.step, value) : value);
    } catch (error) {
      if (!(error instanceof Rejection || error instanceof SyntaxError)) execution.stopAtException(error);
      else if (kind === 'update') requestOf(execution, name, event.step).refuse(error.message);
      else if (!execution.expected) execution.warnings.push(`skipped a signal '${name}': ${error.message}`);
      this.#start();
    }
  }

  /** A step that starts again keeps its deadline. */
  #nextSpec(): StepSpec {
    if (this.#dueAt === undefined) return this.spec;
    if (this.spec.until) return { ...this.spec, until: this.#dueAt };
    return { ...this.spec, within: Math.max(this.#dueAt - this.#execution.now, 1) };
  }

  #start(): void {
    const execution = this.#execution;
    const entry = execution.start(this.#nextSpec());
    if (!entry) return;
    // The recorded limit counts, since the code's may have changed after the node set its timer.
    if (entry.within || entry.kind === 'sleep') this.#dueAt ??= entry.until || execution.now + (entry.within ?? 0);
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
    const { isCleaningUp, open } = this.#execution;
    // Starting such a step again would also resume the cancelled code.
    if (this.#state === 'open' && isCleaningUp && !open.has(this.number))
      this.#stopAtAwait('the cancellation has withdrawn: start a new step');
    if (this.#state !== 'withdrawn') return;
    if (this.spec.kind === 'sleep' || this.#isForMessage) this.#start();
    else this.#stopAtAwait('`w.any` has withdrawn: use Promise.race to leave the losers running');
  }

  #stopAtAwait(cause: string): void {
    const line = lineOfCaller() ?? lineOfFunction(this.#execution.program.code);
    this.#execution.stop(withLine(`its code awaits ${stepInWords(this.spec)}, which ${cause}`, line));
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
