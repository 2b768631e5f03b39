// Before Node.js 24, `AsyncLocalStorage.enterWith` changes the resource that is running. All tasks would share the socket's.

import { AsyncResource } from 'node:async_hooks';

/** Runs code in a new copy of a context. No other code sees what it sets there. */
export type Isolate = <T>(code: () => T) => T;

/** Captures the values of each `AsyncLocalStorage`. */
export function captureContext(): Isolate {
  const captured = newResource();
  return code => captured.runInAsyncScope(newResource).runInAsyncScope(code);
}

function newResource(): AsyncResource {
  return new AsyncResource('posthorn');
}
