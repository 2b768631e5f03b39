// No hook shows which promises a race has. So `Promise.race` and `Promise.any` are wrapped while a delivery runs.

import { hasSettled } from './readers.js';

export interface Race {
  /** V8 formats its stack only on demand. */
  readonly trace: Error;
  readonly isDecided: boolean;
}

export interface RaceWatcher {
  /** Returns the function to call when the entrant has settled, directly before the race reacts to that. */
  onEntrant(race: Race, entrant: unknown): ((outcome: unknown) => void) | undefined;
}

type Method = (this: unknown, entrants: Iterable<unknown>) => Promise<unknown>;

let watcher: RaceWatcher | undefined;
const methods = (['race', 'any'] as const).map(name => {
  const native = Promise[name] as Method;
  return { name, native, wrapper: wrap(native) };
});

/** Reports the races that start from now on. `undefined` restores the native functions. */
export function watchRaces(next: RaceWatcher | undefined): void {
  watcher = next;
  for (const { name, native, wrapper } of methods) {
    const [from, to] = next ? [native, wrapper] : [wrapper, native];
    if (Promise[name] === from) Reflect.set(Promise, name, to);
  }
}

function wrap(native: Method): Method {
  return function (entrants) {
    if (!watcher || this !== Promise) return native.call(this, entrants);
    let result: Promise<unknown> | undefined;
    const race: Race = {
      trace: new Error(),
      get isDecided() {
        return result !== undefined && hasSettled(result);
      },
    };
    result = native.call(this, observe(watcher, race, entrants));
    return result;
  };
}

/** The race would call `Promise.resolve` at the same point, so all other jobs keep their order. */
function* observe(recipient: RaceWatcher, race: Race, entrants: Iterable<unknown>): Iterable<unknown> {
  for (const entrant of entrants) {
    const promise = Promise.resolve(entrant);
    const onSettled = recipient.onEntrant(race, entrant);
    if (onSettled) promise.then(onSettled, onSettled);
    yield promise;
  }
}
