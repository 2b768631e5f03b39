// Finds out whether any code awaits a promise. Node.js knows that too, but reports it only to the whole process.

// Weak maps would slow down each garbage collection. `async_hooks` also keeps its data on the promises.
const readerCount = Symbol('posthorn readers');
/** It holds the parent until the promise settles, and then null. */
const parentOf = Symbol('posthorn parent');

type Tracked = Promise<unknown> & { [readerCount]?: number; [parentOf]?: Tracked | null };

/** Returns true if code has awaited the promise, or has called its `then`, during a delivery. */
export function hasReader(promise: Tracked): boolean {
  return Boolean(promise[readerCount]);
}

export function readersOf(promise: Tracked): number {
  return promise[readerCount] ?? 0;
}

/** Returns true if the promise has settled during a delivery. */
export function hasSettled(promise: Tracked): boolean {
  return promise[parentOf] === null;
}

/** V8 makes a child of a promise for each of its readers. */
export function onChild(child: Tracked, parent: Tracked): void {
  try {
    parent[readerCount] = (parent[readerCount] ?? 0) + 1;
    child[parentOf] = parent;
  } catch {
    // The promise is frozen. An exception in a hook would end the process.
  }
}

/**
 * If an async function awaits a step or a plain value, V8 wraps that in a child of the function's own promise.
 * Unlike a reader, such a child settles before its parent.
 */
export function onSettled(promise: Tracked): void {
  try {
    const parent = promise[parentOf];
    if (parent && parent[parentOf] !== null) parent[readerCount]!--;
    promise[parentOf] = null;
  } catch {
    // One of the two is frozen.
  }
}
