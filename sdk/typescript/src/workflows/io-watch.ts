// Notices if workflow code starts a timer or I/O while a wait is open. Without such a wait, its run stops anyway.

import { createHook } from 'node:async_hooks';
import { Pending } from '../pending.js';

/** Logging and the contexts of handlers use these. */
const harmless = new Set([
  'PROMISE',
  'TickObject',
  'Microtask',
  'WRITEWRAP',
  'SIGNALWRAP',
  'TTYWRAP',
  'PIPEWRAP',
  'posthorn',
]);

let isArmed = false;
let isEnabled = false;
let hasSeenIo = false;
const hook = createHook({
  init(_, type) {
    hasSeenIo ||= isIo(type);
  },
});

/** Returns true for the type of an asynchronous resource that code may await. */
export function isIo(type: string): boolean {
  return !harmless.has(type);
}

/** The hook slows down all promises. So it starts only when the code makes a promise of its own. */
export function armIoWatch(): void {
  isArmed = !isEnabled;
}

export function onNewPromise(): void {
  if (!isArmed) return;
  isArmed = false;
  isEnabled = true;
  hook.enable();
}

/** Makes the promise of a step, which does not start the hook. */
export function pendingStep<T>(): Pending<T> {
  const before = isArmed;
  isArmed = false;
  const pending = new Pending<T>();
  isArmed = before;
  return pending;
}

/** Returns true if the delivery has started a timer or I/O. */
export function endIoWatch(): boolean {
  const result = hasSeenIo;
  if (isEnabled) hook.disable();
  isEnabled = false;
  isArmed = false;
  hasSeenIo = false;
  return result;
}
