// A wait that has lost a `Promise.race` or a `Promise.any` stays open, and takes the next signal or update.

import { lineOfCaller } from '../source-lines.js';
import { isWaitInRace } from './dropped-waits.js';
import { isForMessage, type StepSpec, stepInWords } from './history.js';
import type { Race } from './race-watch.js';
import { readersOf } from './readers.js';
import type { Unawaited } from './unawaited.js';

interface Run {
  readonly matched: number;
  readonly stepCount: number;
  readonly unawaited: Unawaited;
  warn(text: string, line: string | undefined): void;
  refuse(text: string, line: string | undefined): void;
}

/** A step of `w.signal` or `w.update`. */
export interface MessageWait {
  readonly number: number;
  readonly spec: StepSpec;
  readonly isOpen: boolean;
  readonly hasMessage: boolean;
  /** The number of its readers, including races and `w.any`. */
  readonly readerCount: number;
}

/** This module cannot import the class, which imports the execution. */
export function isMessageWait(value: unknown): value is MessageWait {
  return (
    (value as { [Symbol.toStringTag]?: string } | undefined)?.[Symbol.toStringTag] === 'Step' &&
    isForMessage((value as MessageWait).spec)
  );
}

/** A wait or a promise that the code has passed to a race. */
interface Entrant {
  /** A promise gets it when the message of that wait settles the promise. */
  wait: MessageWait | undefined;
  readonly promise: Promise<unknown> | undefined;
  /** The latest race, the entrant's index in it, and the number of steps then. */
  last: { race: Race; index: number; stepCount: number };
  undecided: Race[];
  raceCount: number;
  hasWon: boolean;
  /** The promise has settled without a value, so the code that it stands for may have stored the message. */
  isVoid?: boolean;
}

/** A message that the code has got only through a race that was already decided. */
export interface Loss {
  readonly wait: MessageWait;
  /** An async function or a callback has seen the message. The race has dropped its result. */
  readonly isWrapped: boolean;
  readonly text: string;
  readonly trace: Error;
}

/** The entrants of an execution's races that may take, or have taken, a message. */
export class Races {
  readonly #entrants = new WeakMap<object, Entrant>();
  /** The entrants to compare with later waits after each delivery. */
  readonly #watched = new Set<Entrant>();
  readonly #takers = new Set<Entrant>();
  readonly #newestWaits = new Map<string, MessageWait>();
  /** The wait that has taken the message of the running delivery, and the promises that have lost with it. */
  #delivery: { wait: MessageWait; stepCount: number; losers: Entrant[] } | undefined;

  constructor(private readonly execution: Run) {}

  get losses(): Loss[] {
    return [...this.#takers].filter(one => !one.isVoid && isUnread(one)).map(lossOf);
  }

  onWait(wait: MessageWait): void {
    this.#newestWaits.set(wait.spec.name!, wait);
  }

  onMessage(wait: MessageWait): void {
    this.#delivery = { wait, stepCount: this.execution.stepCount, losers: [] };
  }

  /** Returns the function that gets the entrant's outcome before the race does. */
  onEntrant(race: Race, given: MessageWait | Promise<unknown>, index: number): (outcome: unknown) => void {
    const { matched, stepCount } = this.execution;
    const last = { race, index, stepCount };
    const [wait, promise] = given instanceof Promise ? [undefined, given] : [given, undefined];
    const entrant = this.#entrants.get(given) ?? { wait, promise, last, undecided: [], raceCount: 0, hasWon: false };
    this.#entrants.set(given, entrant);
    entrant.last = last;
    entrant.undecided = [...entrant.undecided.filter(other => !other.isDecided), race];
    entrant.raceCount++;
    if (wait) this.#watched.add(entrant);
    return outcome => {
      entrant.hasWon ||= !race.isDecided;
      if (entrant.hasWon) {
        this.#takers.delete(entrant);
      } else if (wait?.hasMessage) {
        this.#addTaker(entrant);
        if (wait.spec.kind === 'signal' && isUnread(entrant)) this.execution.unawaited.onSignal(wait);
      } else if (promise && matched < this.execution.matched) {
        entrant.isVoid = outcome === undefined;
        this.#delivery?.losers.push(entrant);
      }
    };
  }

  /** Call it when the code waits again after an event. */
  check(): void {
    const delivery = this.#delivery;
    this.#delivery = undefined;
    // Code that has started a step has acted on the message.
    for (const entrant of delivery?.stepCount === this.execution.stepCount ? delivery.losers : []) {
      entrant.wait = delivery!.wait;
      this.#addTaker(entrant);
    }
    for (const entrant of this.#watched) {
      const { isOpen, hasMessage } = entrant.wait!;
      const isReported = isUnread(entrant) && this.#report(entrant);
      if (isReported || entrant.hasWon || entrant.isVoid || !(isOpen || (hasMessage && isUnread(entrant))))
        this.#watched.delete(entrant);
    }
  }

  #addTaker(entrant: Entrant): void {
    this.#takers.add(entrant);
    this.#watched.add(entrant);
  }

  /** Returns true if it has reported the entrant. Only a wait that the code cannot await again stops the run. */
  #report(entrant: Entrant): boolean {
    const { spec, hasMessage, isOpen } = entrant.wait!;
    const { race, index, stepCount } = entrant.last;
    const newest = this.#newestWaits.get(spec.name!);
    const isWanted = newest?.isOpen === true && newest.number > Math.max(stepCount, entrant.wait!.number);
    if (!isWanted && !(hasMessage && spec.kind === 'update')) return false;
    const line = lineOfCaller(race.trace);
    if (hasMessage && !entrant.promise && isWaitInRace(line, index)) {
      this.execution.refuse(lossOf(entrant).text, line);
    } else if (isWanted && (hasMessage || isOpen)) {
      const cause = isOpen
        ? 'has left an earlier wait open, which takes the next one'
        : 'has a loser that has taken one';
      const text = `its code waits again for ${stepInWords(spec)}, but a race ${cause}`;
      this.execution.warn(`${text}. Use \`w.any\` instead of \`Promise.race\``, line);
    } else {
      return false;
    }
    return true;
  }
}

/** Returns true if only races have read the entrant, and it has lost them all. */
function isUnread({ wait, promise, undecided, raceCount, hasWon }: Entrant): boolean {
  // Both the race and its watcher read a promise.
  const readerCount = promise ? readersOf(promise) / 2 : wait!.readerCount;
  return !hasWon && readerCount <= raceCount && undecided.every(race => race.isDecided);
}

function lossOf({ wait, promise, last }: Entrant): Loss {
  const text =
    `a wait has lost a race and has taken ${stepInWords(wait!.spec)}, which its code has not read. ` +
    'Use `w.any`, or keep the loser and await it again';
  return { wait: wait!, isWrapped: promise !== undefined, text, trace: last.race.trace };
}
