import { failureOf } from '../errors.js';
import type { OpenStep } from './cursor.js';
import type { Rejected } from './deliveries.js';
import { subjectOf } from './digest.js';
import { hasReader } from './readers.js';

/** A step or a condition that the code can await. */
export interface Awaitable extends Pick<OpenStep, 'spec' | 'trace'> {
  readonly number: number;
  /** The code has awaited it, has called its `catch`, or has given it to `w.any`. */
  readonly isRead: boolean;
}

export interface Oversight {
  readonly text: string;
  readonly trace: Error | undefined;
}

const errorsMax = 1000;
const readFailuresMax = 16;

/** The failures, conditions and signals of an execution that no code has read so far. */
export class Unawaited {
  // All are made on demand, since most runs await each step at once.
  #conditions: Set<Awaitable> | undefined;
  #failedSteps: Map<unknown, Awaitable> | undefined;
  /** The last promise that has got each failure, if it had no reader then. */
  #failures: Map<unknown, Promise<unknown>> | undefined;
  /** The last failures that code has read, with the number of steps then. */
  #readFailures: { error: Error; stepCount: number }[] | undefined;
  /** The steps that have taken a signal whose value the code has not got. */
  #signals: Set<number> | undefined;

  get unreadSignals(): number[] | undefined {
    return this.#signals?.size ? [...this.#signals] : undefined;
  }

  get hasLostFailures(): boolean {
    return Boolean(this.#failures?.size);
  }

  onCondition(condition: Awaitable): void {
    this.#conditions ??= new Set();
    this.#conditions.add(condition);
  }

  onConditionRead(condition: Awaitable): void {
    this.#conditions?.delete(condition);
  }

  onSignal({ number }: Pick<Awaitable, 'number'>): void {
    this.#signals ??= new Set();
    this.#signals.add(number);
  }

  onValueRead({ number }: Awaitable): void {
    this.#signals?.delete(number);
  }

  onFailure(step: Awaitable, error: Error): void {
    this.#failedSteps ??= new Map();
    this.#failedSteps.set(error, step);
  }

  onFailureRead(error: Error, stepCount: number): void {
    this.#readFailures = [...(this.#readFailures ?? []), { error, stepCount }].slice(-readFailuresMax);
  }

  /**
   * Returns the lost errors of a delivery that are neither a `StepError` nor a rejection. The code may read those later.
   * An error passes from one promise to the next, and is lost if the last of them has no reader.
   */
  findBugs(rejections: Rejected[]): unknown[] {
    const bugs = new Map<unknown, Promise<unknown>>();
    this.#failures ??= new Map();
    for (const { promise, error } of rejections) {
      const errors = failureOf(error) ? this.#failures : bugs;
      if (hasReader(promise)) errors.delete(error);
      else if (errors.size < errorsMax) errors.set(error, promise);
    }
    return [...bugs.keys()];
  }

  /** Returns a condition that the code has never awaited, or a failure that it has never read. */
  unread(): Oversight | undefined {
    for (const { trace } of this.#conditions ?? [])
      return { text: 'its code does not await a condition, so it has not waited there. Add `await`', trace };
    for (const [error, step] of this.#failedSteps ?? []) {
      if ((step.isRead && !this.#isLost(error)) || step.number <= this.#excusedCount()) continue;
      const advice = step.isRead
        ? 'Await the async function that got it, or catch the error there'
        : 'Await or catch it';
      return { text: `its code ends without reading the failure of ${inWords(step)}. ${advice}`, trace: step.trace };
    }
    for (const error of this.#failures?.keys() ?? []) {
      if (this.#failedSteps?.has(error) || !this.#isLost(error)) continue;
      const text = 'its code ends without reading a rejection. Await the async function that got it, or catch it there';
      return { text, trace: error as Error };
    }
    return undefined;
  }

  /** Returns a function, call or child that some code still awaits outside of a race. */
  abandoned(open: Iterable<OpenStep>): Oversight | undefined {
    for (const step of open) {
      if (step.use !== 'awaited' || step.number! <= this.#excusedCount()) continue;
      const text = `its code ends before ${inWords(step)} has ended. Await the function that starts it: \`forEach\` does not`;
      return { text, trace: step.trace };
    }
    return undefined;
  }

  /** Code that has caught a failure may give up the steps that it had started until then. */
  #excusedCount(): number {
    return this.#readFailures?.findLast(({ error }) => !this.#isLost(error))?.stepCount ?? 0;
  }

  #isLost(error: unknown): boolean {
    const promise = this.#failures?.get(error);
    return promise !== undefined && !hasReader(promise);
  }
}

function inWords({ spec }: Pick<OpenStep, 'spec'>): string {
  return `${spec.kind} '${subjectOf(spec)}'`;
}
