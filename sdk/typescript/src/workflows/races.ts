// Finds the losers of `Promise.race` and `Promise.any` that hold a signal or an update which no code reads.
// A race withdraws the waits that it was given, but not one that has ended, or that a function awaits.

import { lineOfCaller, withLine } from '../source-lines.js';
import type { OpenStep } from './cursor.js';
import { isForMessage, stepInWords } from './history.js';
import { isStep, type Race, type RacedStep } from './race-watch.js';
import { readersOf } from './readers.js';
import type { Skip } from './skipped-signals.js';
import type { Unawaited } from './unawaited.js';

interface Run {
  readonly matched: number;
  readonly stepCount: number;
  readonly open: ReadonlyMap<number, OpenStep>;
  readonly ending: { readonly verdict: string } | undefined;
  readonly unawaited: Unawaited;
  readonly skips: Skip[];
  refuse(text: string, line: string | undefined): void;
}

/** A step or a promise that the code has passed to a race. */
interface Entrant {
  readonly given: RacedStep | Promise<unknown>;
  /** The step whose message has settled the entrant after it had lost. */
  taken?: RacedStep;
  /** The latest race, and the earlier ones that were undecided then. */
  races: Race[];
  raceCount: number;
  hasWon: boolean;
  isListed?: boolean;
}

/** The entrants of an execution's races. */
export class Races {
  readonly #entrants = new WeakMap<object, Entrant>();
  /** The losers that hold a message. */
  readonly #takers = new Set<Entrant>();
  #openPromiseCount = 0;
  /** The step that has taken the message of the running delivery, and the promises that have lost with it. */
  #delivery: { step: RacedStep; stepCount: number; losers: Entrant[] } | undefined;

  constructor(private readonly execution: Run) {}

  get hasTakers(): boolean {
    return this.#takers.size > 0;
  }

  /** An entrant that is not a step has not settled, so its code may still await steps. */
  get hasOpenPromises(): boolean {
    return this.#openPromiseCount > 0;
  }

  onMessage(step: RacedStep): void {
    this.#delivery = { step, stepCount: this.execution.stepCount, losers: [] };
  }

  /** Returns the function that gets the entrant's outcome before the race does. */
  onEntrant(race: Race, given: RacedStep | Promise<unknown>): (outcome: unknown) => void {
    const { matched } = this.execution;
    const entrant = this.#entrants.get(given) ?? { given, races: [], raceCount: 0, hasWon: false };
    this.#entrants.set(given, entrant);
    entrant.races = [race, ...entrant.races.filter(other => !other.isDecided)];
    entrant.raceCount++;
    if (isStep(given)) given.isRaced = true;
    else this.#openPromiseCount++;
    return outcome => {
      if (!isStep(given)) this.#openPromiseCount--;
      entrant.hasWon ||= !race.isDecided;
      if (entrant.hasWon) {
        this.#takers.delete(entrant);
      } else if (isStep(given) && given.hasMessage) {
        this.#addTaker(entrant, given);
        if (given.spec.kind === 'signal' && isUnread(entrant)) this.execution.unawaited.onSignal(given);
      } else if (!isStep(given) && outcome !== undefined && matched < this.execution.matched) {
        this.#delivery?.losers.push(entrant);
      }
    };
  }

  /** Call it after each event. It lists a loser whose message another step waits for. */
  afterEvent(): void {
    const { stepCount, open, ending } = this.execution;
    const delivery = this.#delivery;
    this.#delivery = undefined;
    // Code that has started a step has acted on the message.
    if (delivery?.stepCount === stepCount) for (const loser of delivery.losers) this.#addTaker(loser, delivery.step);
    if (ending) return;
    for (const taker of this.#takers) {
      if (!isUnread(taker)) this.#takers.delete(taker);
      else if (
        !taker.isListed &&
        [...open.values()].some(({ spec }) => spec.name === taker.taken!.spec.name && isForMessage(spec))
      )
        this.#list(taker);
    }
  }

  /** Call it when the code has returned or continues as new. */
  checkEnd(): void {
    const passesSignals = this.execution.ending!.verdict === 'continued';
    for (const taker of [...this.#takers].filter(isUnread)) {
      // A function that has seen the message may have stored it in a variable, so the run does not stop.
      if (!isStep(taker.given)) this.#list(taker);
      else if (!passesSignals || taker.given.spec.kind !== 'signal') this.execution.refuse(...describe(taker));
    }
  }

  #addTaker(entrant: Entrant, step: RacedStep): void {
    entrant.taken = step;
    this.#takers.add(entrant);
  }

  #list(taker: Entrant): void {
    taker.isListed = true;
    const subject = `the loser with ${stepInWords(taker.taken!.spec)}`;
    this.execution.skips.push({ subject, text: withLine(...describe(taker)), isPartial: false });
  }
}

/** Returns true if only races have read the entrant, and it has lost them all. */
function isUnread({ given, races, raceCount, hasWon }: Entrant): boolean {
  // Both the race and its watcher read a promise.
  const readerCount = isStep(given) ? given.readerCount : readersOf(given) / 2;
  return !hasWon && readerCount <= raceCount && races.every(race => race.isDecided);
}

function describe({ taken, races }: Entrant): [text: string, line: string | undefined] {
  const text =
    `a wait has lost a race and has taken ${stepInWords(taken!.spec)}, and no code has read its result. ` +
    'Race the wait itself, or keep the loser and await it again';
  return [text, lineOfCaller(races[0]!.trace)];
}
