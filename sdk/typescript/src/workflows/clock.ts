// While workflow code runs, the global `Date` takes the current time from the run.

export interface Clock {
  /** It is `undefined` while other code runs in the delivery, which gets the real time. */
  readonly codeTime: number | undefined;
}

let clock: Clock | undefined;
/** `outer` is the native class, or that of a test framework's fake timers. */
let classes: { outer: DateConstructor; own: DateConstructor } | undefined;

/** Replaces `Date` with a class that reads this clock. `undefined` restores it. */
export function useClock(next: Clock | undefined): void {
  clock = next;
  if (next && Date !== classes?.outer && Date !== classes?.own) classes = { outer: Date, own: derivedFrom(Date) };
  if (next) replace(classes!.outer, classes!.own);
  else if (classes) replace(classes.own, classes.outer);
}

/** Runs code in a delivery that does not belong to the workflow, such as a logger. */
export function withRealTime<T>(code: () => T): T {
  const before = clock;
  clock = undefined;
  try {
    return code();
  } finally {
    clock = before;
  }
}

function replace(from: DateConstructor, to: DateConstructor): void {
  if (Date !== from) return;
  Reflect.set(globalThis, 'Date', to);
  // Libraries test for `value.constructor === Date`.
  if (from.prototype.constructor === from) Reflect.set(from.prototype, 'constructor', to);
}

/** The class makes instances of `outer`. Code that keeps it beyond the delivery gets the real time. */
function derivedFrom(outer: DateConstructor): DateConstructor {
  const now = () => clock?.codeTime ?? outer.now();
  function own(...args: unknown[]): Date | string {
    if (!new.target) return String(new outer(now()));
    return Reflect.construct(outer, args.length > 0 ? args : [now()], new.target === own ? outer : new.target);
  }
  return Object.defineProperties(Object.setPrototypeOf(own, outer), {
    name: { value: outer.name },
    prototype: { value: outer.prototype },
    now: { value: now, writable: true, configurable: true },
  });
}
