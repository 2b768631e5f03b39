// Runs workflow code until it waits. A delivery has the microtask queue to itself, so all code that runs during it
// belongs to one execution, and a continuation of I/O or of a timer never does.

import { promiseHooks } from 'node:v8';
import { handled } from '../errors.js';
import { Pending } from '../pending.js';
import { type Scope, setScope } from '../scope.js';

/** Its deliveries follow each other directly, and their callers go on after the last one. */
interface Batch {
  readonly deliveries: { scope: Scope; code: () => void }[];
  readonly ended: Pending;
  next: number;
}

let waiting: Batch | undefined;
let isScheduled = false;
let settled: Promise<unknown>[] | undefined;
let stopHook: (() => void) | undefined;
let quiet: Promise<void> | undefined;

const resolved = Promise.resolve();
// Fake timers of test frameworks replace these functions.
const { nextTick } = process;
const { setImmediate } = globalThis;

/** Calls `code`, which must not throw, and resolves when all microtasks that follow from it have run. */
export function deliver(scope: Scope, code: () => void): Promise<void> {
  const batch = nextBatch();
  batch.deliveries.push({ scope, code });
  return batch.ended.promise;
}

/** Resolves between two deliveries. */
export function betweenDeliveries(): Promise<void> {
  return nextBatch().ended.promise;
}

/** Resolves when no tick or microtask of other code is queued. That code would run inside the next delivery. */
export function afterOtherCode(): Promise<void> {
  quiet ??= new Promise(resolve =>
    setImmediate(() => {
      quiet = undefined;
      resolve();
    }),
  );
  return quiet;
}

function nextBatch(): Batch {
  if (!isScheduled) afterMicrotasks(begin);
  isScheduled = true;
  waiting ??= { deliveries: [], ended: new Pending(), next: 0 };
  return waiting;
}

function afterMicrotasks(callback: () => void): void {
  void resolved.then(() => nextTick(callback));
}

function begin(): void {
  const batch = waiting;
  waiting = undefined;
  if (batch) {
    settled = [];
    proceed(batch);
  } else {
    isScheduled = false;
    stopHook?.();
    stopHook = undefined;
  }
}

function proceed(batch: Batch): void {
  const delivery = batch.deliveries[batch.next++];
  setScope(delivery?.scope);
  if (delivery) {
    stopHook ??= promiseHooks.onSettled(onSettled) as () => void;
    afterMicrotasks(() => proceed(batch));
    delivery.code();
  } else {
    end(batch);
  }
}

function onSettled(promise: Promise<unknown>): void {
  settled?.push(promise);
}

function end(batch: Batch): void {
  const promises = settled!;
  settled = undefined;
  // An async function of the workflow may fail now, and be awaited only after a later event.
  for (const promise of promises) handled(promise);
  batch.ended.resolve();
  afterMicrotasks(begin);
}
