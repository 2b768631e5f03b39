// Finds the async work that a handler leaves behind. Such work is a mistake if `forEach` has begun it, or if it changes the turn.

import { handled } from '../errors.js';
import { Pending } from '../pending.js';
import { hasPromiseHooks, isOfForEach, promiseHooks, traceOfPromise } from '../promise-hooks.js';
import { lineOfCaller, withLine } from '../source-lines.js';

interface WatchedTurn {
  isOpen: boolean;
  onLateUse: (() => void) | undefined;
  /** It differs after each change to the state or to a value of a map. */
  snapshot(): string | undefined;
}

const owner = Symbol('posthorn work');
type Tagged = Promise<unknown> & { [owner]?: OpenWork };

const seesPromises = hasPromiseHooks();
// Fake timers of test frameworks replace these functions.
const { setTimeout, clearTimeout } = globalThis;
/** A watched turn costs one unit, and so does each stack trace. */
const unitsPerSecond = 1000;
/** In production, a handler gets fewer units after this many watched turns in a row have left no work open. */
const cleanTurnsMin = 1000;
const unitsPerSecondIfClean = 100;
const watchTimeMax = 5000;
const lateWatchesMax = 100;

const ofForEach = '`forEach` does not wait for its async function: use `for … of` or `await Promise.all(…)`';
const lateChange = 'the handler has returned before its async work has changed the turn: await that work';

let running: OpenWork | undefined;
let watchCount = 0;
let lateWatchCount = 0;
let stopHooks: (() => void) | undefined;

// The watchdog knows these methods by their names, which a bundler keeps.
const hooks = {
  onInitInTurn(promise: Tagged, parent: Tagged | undefined): void {
    if (!running?.turn) return;
    promise[owner] = running;
    if (parent) running.waits.add(promise);
    else if (--running.allowance.units > -unitsPerSecond)
      running.begun.set(promise, traceOfPromise(hooks.onInitInTurn));
  },

  onBeforeInTurn(promise: Tagged): void {
    running = promise[owner];
  },

  onAfterInTurn(): void {
    running = undefined;
  },

  onSettledInTurn(promise: Tagged): void {
    promise[owner]?.onSettled(promise);
  },
};

/** Limits what the watches of one handler cost. The limits end when it has made a mistake. */
export class Allowance {
  units = 0;
  /** How long its turns may still wait for open work, in all. */
  waitTime = 1000;
  hasMistake = false;
  /** The watched turns since the last one that has left work open. */
  cleanTurns = 0;
  #renewedAt = 0;

  /** Returns false if the turn is not watched. */
  take(now: number, isInProduction = false): boolean {
    if (this.hasMistake || Math.abs(now - this.#renewedAt) >= 1000) {
      this.#renewedAt = now;
      const isClean = isInProduction && !this.hasMistake && this.cleanTurns >= cleanTurnsMin;
      this.units = isClean ? unitsPerSecondIfClean : unitsPerSecond;
    }
    if (!seesPromises || this.units <= 0) return false;
    this.units--;
    this.cleanTurns++;
    return true;
  }
}

/** The promises that the code of one turn has made, and that have not settled. */
export class OpenWork {
  /** V8 makes one of these for each `await` and `then`. */
  readonly waits = new Set<Promise<unknown>>();
  /** The other promises, such as those of async functions. */
  readonly begun = new Map<Promise<unknown>, Error>();
  #snapshot: string | undefined;
  #hasLateUse = false;
  #onIdle: (() => void) | undefined;

  constructor(
    /** There is none after the watch. */
    public turn: WatchedTurn | undefined,
    readonly allowance: Allowance,
  ) {
    const { onInitInTurn: init, onBeforeInTurn: before, onAfterInTurn: after, onSettledInTurn: settled } = hooks;
    if (watchCount++ === 0) stopHooks = promiseHooks.createHook({ init, before, after, settled }) as () => void;
  }

  run<T>(code: () => T): T {
    const outer = running;
    running = this;
    try {
      return code();
    } finally {
      running = outer;
    }
  }

  onSettled(promise: Promise<unknown>): void {
    this.begun.delete(promise);
    if (this.waits.delete(promise) && this.waits.size === 0) this.#onIdle?.();
  }

  /** Call it if work is open when the handler has returned. Waits for that work, and throws if it is a mistake. */
  async check(timeout: number): Promise<void> {
    const { allowance } = this;
    const turn = this.turn!;
    allowance.cleanTurns = 0;
    const trace = [...this.begun.values()].find(isOfForEach);
    if (trace) throw new TypeError(withLine(this.#onMistake(ofForEach), lineOfCaller(trace)));
    this.#snapshot = turn.snapshot();
    turn.onLateUse = () => {
      this.#hasLateUse = true;
      this.#onMistake(lateChange);
    };
    const waitTime = Math.min(allowance.hasMistake ? watchTimeMax : allowance.waitTime, timeout / 4);
    if (waitTime <= 0) return;
    const start = performance.now();
    turn.isOpen = false;
    await this.#untilIdle(waitTime, true);
    turn.isOpen = true;
    allowance.waitTime -= performance.now() - start;
    if (this.#hasChanged) throw new TypeError(this.#onMistake(lateChange));
  }

  /** Ends the watch. After a commit, it first sees whether the work that is still open changes the turn. */
  async end(log: ((text: string) => void) | undefined): Promise<void> {
    if (log && this.waits.size > 0 && lateWatchCount < lateWatchesMax) {
      lateWatchCount++;
      await this.#untilIdle(watchTimeMax, false);
      lateWatchCount--;
      if (this.#hasChanged) log(`a change is lost, because ${this.#onMistake(lateChange)}`);
    }
    this.turn = undefined;
    this.waits.clear();
    this.begun.clear();
    if (--watchCount > 0) return;
    stopHooks!();
    running = undefined;
  }

  get #hasChanged(): boolean {
    return this.#hasLateUse || this.turn!.snapshot() !== this.#snapshot;
  }

  /** The work throws when it uses its ended turn, which must not end the process. */
  #onMistake(text: string): string {
    this.allowance.hasMistake = true;
    for (const promise of [...this.waits, ...this.begun.keys()]) handled(promise);
    return text;
  }

  #untilIdle(timeout: number, keepsAlive: boolean): Promise<void> {
    const idle = new Pending();
    const timer = setTimeout(idle.resolve, timeout);
    if (!keepsAlive) timer.unref();
    this.#onIdle = idle.resolve;
    return idle.promise.then(() => clearTimeout(timer));
  }
}
