// No hook shows which promises a race has. So `Promise.race` and `Promise.any` are wrapped while a delivery runs.

import type { StepSpec } from './history.js';
import { hasSettled } from './readers.js';

/** A step as a race sees it. */
export interface RacedStep {
  readonly number: number;
  readonly spec: StepSpec;
  readonly hasMessage: boolean;
  /** The number of its readers, including races and `w.any`. */
  readonly readerCount: number;
  isRaced: boolean;
  /** Returns what the race awaits in place of the step. */
  enterRace(race: Race): unknown;
  leaveRace(race: Race): void;
}

/** This module cannot import the class, which imports the execution. */
export function isStep(value: unknown): value is RacedStep {
  return (value as { [Symbol.toStringTag]?: string } | undefined)?.[Symbol.toStringTag] === 'Step';
}

/** One call of `Promise.race` or `Promise.any`. */
export class Race {
  /** V8 formats its stack only on demand. */
  readonly trace = new Error();
  readonly steps: RacedStep[] = [];
  result: Promise<unknown> | undefined;
  /** It has let go of its steps. That happens directly before it is decided. */
  isOver = false;

  get isDecided(): boolean {
    return this.result !== undefined && hasSettled(this.result);
  }

  end(): void {
    if (this.isOver) return;
    this.isOver = true;
    for (const step of this.steps.splice(0).sort((a, b) => a.number - b.number)) step.leaveRace(this);
  }
}

export interface RaceWatcher {
  /** Returns the function to call when the entrant has settled, directly before the race reacts to that. */
  onEntrant(race: Race, entrant: unknown): ((outcome: unknown) => void) | undefined;
}

type Method = (this: unknown, entrants: Iterable<unknown>) => Promise<unknown>;

let watcher: RaceWatcher | undefined;
const methods = (['race', 'any'] as const).map(name => {
  const native = Promise[name] as Method;
  return { name, native, wrapper: wrap(native, name === 'race') };
});

/** Reports the races that start from now on. `undefined` restores the native functions. */
export function watchRaces(next: RaceWatcher | undefined): void {
  watcher = next;
  for (const { name, native, wrapper } of methods) {
    const [from, to] = next ? [native, wrapper] : [wrapper, native];
    if (Promise[name] === from) Reflect.set(Promise, name, to);
  }
}

function wrap(native: Method, endsAtError: boolean): Method {
  return function (entrants) {
    if (!watcher || this !== Promise) return native.call(this, entrants);
    const race = new Race();
    race.result = native.call(this, observe(watcher, race, entrants, endsAtError));
    return race.result;
  };
}

/** The race would call `Promise.resolve` at the same point, so all other jobs keep their order. */
function* observe(
  recipient: RaceWatcher,
  race: Race,
  entrants: Iterable<unknown>,
  endsAtError: boolean,
): Iterable<unknown> {
  for (const entrant of entrants) {
    const promise = Promise.resolve(isStep(entrant) ? entrant.enterRace(race) : entrant);
    const onSettled = recipient.onEntrant(race, entrant);
    const reaction = (endsRace: boolean) => (outcome: unknown) => {
      onSettled?.(outcome);
      if (endsRace) race.end();
    };
    promise.then(reaction(true), reaction(endsAtError));
    yield promise;
  }
}
