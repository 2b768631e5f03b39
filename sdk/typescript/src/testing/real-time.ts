// The fake timers of test frameworks replace these functions.
const { setTimeout, clearTimeout, setImmediate } = globalThis;

/** Resolves when all code has run that needs neither I/O nor a timer. */
export function nextPass(): Promise<void> {
  return new Promise(resolve => setImmediate(resolve));
}

/** Rejects with the text of `onTimeout` if the promise takes longer. It keeps the process alive until then. */
export function withinRealTime<T>(promise: Promise<T>, limit: number, onTimeout: () => string): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(onTimeout())), Math.min(limit, 2 ** 31 - 1));
    promise.finally(() => clearTimeout(timer)).then(resolve, reject);
  });
}
