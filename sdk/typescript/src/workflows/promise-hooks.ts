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
