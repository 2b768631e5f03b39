// Finds code that changes the state after its turn, through a reference that it has kept.

import { isPlain } from '../plain-data.js';
import { type Site, warnAt } from '../strict.js';

export const lateChange =
  'the code has changed the state after its turn has ended, which is lost: await all its work in the handler';

type Part = Record<string | number, unknown>;

const partsMax = 1000;
const watchesMax = 1000;
/** The times between the comparisons. */
const delays = [10, 40, 200, 750, 4000];
// Fake timers of test frameworks replace this function.
const { setTimeout } = globalThis;
let watchCount = 0;

/** Compares the objects of one turn's state with copies. An object that the handler adds may be shared, and is left out. */
export class LateChanges {
  readonly #parts: Part[];

  /** Call it before the handler runs. */
  constructor(state: object) {
    const parts = [state as Part];
    for (const part of parts)
      for (const field of Object.values(part)) if (isPlain(field) && parts.length < partsMax) parts.push(field);
    this.#parts = parts;
  }

  /** Warns at the first change from now on, unless the turn has done so. */
  watch(turn: Site & { readonly hasReportedLateChange: boolean }): void {
    if (watchCount === watchesMax) return;
    watchCount++;
    const copies = this.#parts.map(part => Object.entries(part));
    const compare = (round: number): void => {
      const isChanged = round > 0 && this.#parts.some((part, index) => differs(part, copies[index]!));
      if (isChanged && !turn.hasReportedLateChange) warnAt(turn, lateChange);
      if (isChanged || round === delays.length) watchCount--;
      else setTimeout(compare, delays[round], round + 1).unref();
    };
    compare(0);
  }
}

function differs(part: Part, copy: [string, unknown][]): boolean {
  return Object.keys(part).length !== copy.length || copy.some(([key, value]) => !Object.is(part[key], value));
}
