import { failureOf } from '../errors.js';
import { lineOfCaller } from '../source-lines.js';
import type { Rejected } from './deliveries.js';
import { subjectOf } from './digest.js';
import { dropsWait } from './dropped-waits.js';
import { isPassive, type StepSpec, stepInWords } from './history.js';
import { hasReader } from './readers.js';

/** A step that the code can await. */
export interface Effect {
  readonly number: number;
  readonly promise: Promise<unknown>;
  readonly spec: StepSpec;
  /** The code has awaited it, or has given it to `w.any`. */
  readonly isRead: boolean;
  /** The stack of its start. Only a replay that looks for the line has it. */
  readonly trace: Error | undefined;
}

export interface Oversight {
  readonly text: string;
  readonly trace: Error | undefined;
}

const errorsMax = 1000;
const readFailuresMax = 16;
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

  onSignal({ number }: Pick<Effect, 'number'>): void {
    this.#signals ??= new Set();
    this.#signals.add(number);
  }

  onValueRead({ number }: Effect): void {
    this.#signals?.delete(number);
  }

  onFailure(effect: Effect, error: Error): void {
    this.#failedSteps ??= new WeakMap();
    this.#failedSteps.set(error, effect);
  }

  onFailureRead(error: Error, stepCount: number): void {
    this.#readFailures = [...(this.#readFailures ?? none), { error, stepCount }].slice(-readFailuresMax);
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
      const errors = failureOf(error) ? this.#failures : bugs;
      if (hasReader(promise)) errors.delete(error);
      else if (errors.size < errorsMax) errors.set(error, promise);
    }
    return [...bugs.keys()];
  }

  /** Returns true if a replay that traces the steps may find an oversight. `open` has the steps that have not ended. */
  isSuspect(open: Effect[]): boolean {
    if (open.length === 0 && !this.#earlier?.size && !this.hasLostFailures && this.#recent.every(one => one.isRead))
      return false;
    return this.#unread().length + this.#lostFailures().length + this.busy(open).length > 0;
  }

  /** Returns the steps that the code has never awaited, and the failures that it has never read. */
  oversights(): Oversight[] {
    const forgotten = this.#unread().filter(
      ({ spec, trace }) => !isPassive(spec) || (trace && dropsWait(lineOfCaller(trace))),
    );
    return [
      ...forgotten.map(effect => ({
        text: onlyWaits(effect.spec)
          ? `its code does not await ${stepInWords(effect.spec)}, so it has not waited there. Add \`await\``
          : `its code ends without awaiting ${inWords(effect)}. Await it, or use \`w.send\` for work that outlives the run`,
        trace: effect.trace,
      })),
      ...this.#lostFailures().map(error => {
        const effect = this.#failedSteps?.get(error);
        const what = effect ? `the failure of ${inWords(effect)}` : 'a rejection';
        return {
          text: `its code ends without reading ${what}. Await the async function that got it, or catch the error there`,
          trace: effect ? effect.trace : error,
        };
      }),
    ];
  }

  /** Returns the functions, calls and children among `open` that some code still awaits. */
  busy(open: Effect[]): Effect[] {
    const excusedCount = this.#excusedCount();
    return open.filter(effect => effect.isRead && !onlyWaits(effect.spec) && effect.number > excusedCount);
  }

  /** Returns those of them that `isAbandoned` picks. A step is late if it has started as the code ended. */
  abandoned(open: Effect[], isAbandoned: (effect: Effect, isLate: boolean) => boolean): Oversight[] {
    const recent = new Set(this.#recent);
    return this.busy(open)
      .filter(effect => isAbandoned(effect, recent.has(effect)))
      .map(effect => ({
        text:
          `its code ends before ${inWords(effect)} ${recent.has(effect) ? 'can run' : 'has ended'}. ` +
          'Await the function that starts it: `forEach` does not',
        trace: effect.trace,
      }));
  }

  #unread(): Effect[] {
    const excusedCount = this.#excusedCount();
    return [...(this.#earlier ?? none), ...this.#recent].filter(
      effect => !effect.isRead && (onlyWaits(effect.spec) || effect.number > excusedCount),
    );
  }

  #lostFailures(): Error[] {
    const excusedCount = this.#excusedCount();
    return ([...(this.#failures?.keys() ?? none)] as Error[]).filter(
      error => this.#isLost(error) && (this.#failedSteps?.get(error)?.number ?? Infinity) > excusedCount,
    );
  }

  /** Code that has caught a failure may give up the steps that it had started until then. */
  #excusedCount(): number {
    return this.#readFailures?.findLast(({ error }) => !this.#isLost(error))?.stepCount ?? 0;
  }

  #isLost(error: Error): boolean {
    const promise = this.#failures?.get(error);
    return promise !== undefined && !hasReader(promise);
  }
}

function inWords({ spec }: Effect): string {
  return `${spec.kind} '${subjectOf(spec)}'`;
}

function onlyWaits(spec: StepSpec): boolean {
  return isPassive(spec) || spec.kind === 'condition';
}
