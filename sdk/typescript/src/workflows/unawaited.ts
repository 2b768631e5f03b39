import { isFailure } from '../errors.js';
import type { Rejected } from './deliveries.js';
import { subjectOf } from './digest.js';
import type { StepSpec } from './history.js';
import { hasReader } from './readers.js';

/** A function, call, ask or child. */
export interface Effect {
  readonly spec: StepSpec;
  /** The code has awaited it, or has given it to `w.any`. */
  readonly isRead: boolean;
  readonly isOpen: boolean;
  /** The stack of its start. Only a replay that looks for the line has it. */
  readonly trace: Error | undefined;
}

export interface Oversight {
  readonly text: string;
  readonly trace: Error | undefined;
}

const errorsMax = 1000;
const none: readonly never[] = [];

/** The steps and errors of an execution that no code has awaited so far. */
export class Unawaited {
  /** Whether the last delivery has rejected a promise. */
  hasRejected = false;
  /** The effects that the last delivery has started. */
  #recent: Effect[] = [];
  // The others are made on demand, since most runs await each step at once.
  #earlier: Set<Effect> | undefined;
  #failedSteps: WeakMap<Error, Effect> | undefined;
  #failures: Map<unknown, Promise<unknown>> | undefined;

  get hasLostFailures(): boolean {
    return Boolean(this.#failures?.size);
  }

  onDelivery(): void {
    for (const effect of this.#recent) {
      if (effect.isRead) continue;
      this.#earlier ??= new Set();
      this.#earlier.add(effect);
    }
    this.#recent = [];
    this.hasRejected = false;
  }

  onStart(effect: Effect): void {
    this.#recent.push(effect);
  }

  onRead(effect: Effect): void {
    this.#earlier?.delete(effect);
  }

  onFailure(effect: Effect, error: Error): void {
    this.#failedSteps ??= new WeakMap();
    this.#failedSteps.set(error, effect);
  }

  /**
   * Returns the lost errors of a delivery that are neither a `StepError` nor a rejection. The code may read those later.
   * An error passes from one promise to the next, and is lost if the last of them has no reader.
   */
  findBugs(rejections: Rejected[]): unknown[] {
    const bugs = new Map<unknown, Promise<unknown>>();
    this.hasRejected = rejections.length > 0;
    this.#failures ??= new Map();
    for (const { promise, error } of rejections) {
      const errors = isFailure(error) ? this.#failures : bugs;
      if (hasReader(promise)) errors.delete(error);
      else if (errors.size < errorsMax) errors.set(error, promise);
    }
    return [...bugs.keys()];
  }

  /** Returns true if neither `oversights` nor `lateStarts` can find anything. */
  get isEmpty(): boolean {
    return !this.#earlier?.size && !this.hasLostFailures && this.#recent.every(one => one.isRead && !one.isOpen);
  }

  /** Returns the effects that the code has never awaited, and the failures that it has never read. */
  oversights(): Oversight[] {
    const forgotten = [...(this.#earlier ?? none), ...this.#recent].filter(effect => !effect.isRead);
    const failures = [...(this.#failures ?? none)].filter(([, promise]) => !hasReader(promise));
    return [
      ...forgotten.map(effect => ({
        text: `its code ends without awaiting ${inWords(effect)}. Await it, or use \`w.send\` for work that outlives the run`,
        trace: effect.trace,
      })),
      ...failures.map(([lost]) => {
        const error = lost as Error;
        const effect = this.#failedSteps?.get(error);
        const what = effect ? `the failure of ${inWords(effect)}` : 'a rejection';
        return {
          text: `its code ends without reading ${what}. Await the async function that got it, or catch the error there`,
          trace: effect ? effect.trace : error,
        };
      }),
    ];
  }

  /** Returns the effects that an async function has started as the code ended. They are cancelled before they run. */
  lateStarts(): Oversight[] {
    return this.#recent
      .filter(effect => effect.isRead && effect.isOpen)
      .map(effect => ({
        text: `its code ends before ${inWords(effect)} can run. Await the function that starts it: \`forEach\` does not`,
        trace: effect.trace,
      }));
  }
}

function inWords({ spec }: Effect): string {
  return `${spec.kind} '${subjectOf(spec)}'`;
}
