import { handled } from '../errors.js';
import { Pending } from '../pending.js';
import { lineOfFunction, withDeepStack, withLine } from '../source-lines.js';
import type { Execution } from './execution.js';
import type { Awaitable } from './unawaited.js';

/** The wait of `w.condition`. Only its timeout is a step. It is not a native promise, so that a missing `await` shows. */
export class Condition implements Promise<boolean>, Awaitable {
  readonly spec = { kind: 'condition' };
  /** The step of the timeout, or 0. */
  number = 0;
  isRead = false;
  readonly trace: Error | undefined;
  readonly #execution: Execution;
  readonly #outcome = new Pending<boolean>();

  constructor(
    execution: Execution,
    readonly predicate: () => unknown,
    /** It is `undefined` once the timeout has started. */
    private within: number | undefined,
  ) {
    this.#execution = execution;
    if (!execution.mayRecord()) {
      // The function of a step would wait for ever.
      if (execution.misuse && execution.attemptCount > 0) this.#fail(execution.misuse);
      return;
    }
    if (execution.tracesSteps) this.trace = withDeepStack(() => new Error());
    execution.unawaited.onCondition(this);
    // Other code may run before the `await` returns, so the predicate is evaluated only when all code waits.
    execution.conditions ??= new Set();
    execution.conditions.add(this);
  }

  get [Symbol.toStringTag](): string {
    return 'Condition';
  }

  // biome-ignore lint/suspicious/noThenProperty: a condition is meant to be awaited.
  then<A = boolean, B = never>(
    onValue?: ((value: boolean) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isRead = true;
    this.#execution.unawaited.onConditionRead(this);
    return this.#outcome.promise.then(onValue, onError);
  }

  catch<B = never>(onError?: ((error: unknown) => B | PromiseLike<B>) | null): Promise<boolean | B> {
    return this.then(undefined, onError);
  }

  finally(onEnd?: (() => void) | null): Promise<boolean> {
    return this.then().finally(onEnd);
  }

  /** Ends the wait if the predicate holds or throws, or if `isDue`. Returns true if it has ended. */
  release(isDue = false): boolean {
    const execution = this.#execution;
    try {
      const holds = this.#evaluate();
      if (!holds && !isDue) {
        this.#startTimeout();
        return false;
      }
      this.#outcome.resolve(holds);
    } catch (error) {
      this.#fail(error);
    }
    execution.conditions?.delete(this);
    execution.withdraw(this.number);
    return true;
  }

  #evaluate(): boolean {
    const value = this.#execution.withoutSteps('the predicate of `w.condition`', this.predicate);
    if (typeof (value as PromiseLike<unknown> | undefined)?.then !== 'function') return Boolean(value);
    const text = 'the predicate of `w.condition` is asynchronous: let it read only variables of the workflow';
    this.#execution.stop(withLine(text, lineOfFunction(this.predicate)));
    return false;
  }

  #startTimeout(): void {
    if (this.within === undefined) return;
    const spec = { kind: 'sleep', within: this.within };
    this.within = undefined;
    const entry = this.#execution.start(spec);
    if (!entry) return;
    this.number = entry.step;
    this.#execution.open.set(entry.step, { spec, onEvent: () => this.release(true) });
  }

  #fail(error: unknown): void {
    handled(this.#outcome.promise);
    this.#outcome.reject(error);
  }
}
