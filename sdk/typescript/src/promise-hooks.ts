// Deno lacks this export. A named import would keep the whole package from loading there.
import * as v8 from 'node:v8';

export const { promiseHooks } = v8;

/** Returns false in runtimes such as Bun and Deno, which therefore cannot run workflows. */
export function hasPromiseHooks(): boolean {
  try {
    promiseHooks.createHook({})();
    return true;
  } catch {
    return false;
  }
}

/** Call it in the `init` hook, which it gets as `hook`. V8 formats the stack only on demand. */
export function traceOfPromise(hook: (...args: never) => unknown): Error {
  const trace = {} as Error;
  Error.captureStackTrace(trace, hook);
  return trace;
}

/** Returns true if the promise is that of an async function which `forEach` has called, and which is not a library's. */
export function isOfForEach(trace: Error): boolean {
  const [, own = '', caller = ''] = String(trace.stack)
    .split('\n')
    .filter(frame => !frame.includes('node:internal/'));
  return /:\d+:\d+\)?$/.test(own) && !own.includes('node_modules') && caller.endsWith('.forEach (<anonymous>)');
}
