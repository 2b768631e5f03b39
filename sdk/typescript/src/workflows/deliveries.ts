// Runs workflow code until it waits. A delivery has the microtask queue to itself, so all code that runs during it
// belongs to one execution, and a continuation of I/O or of a timer never does.

import { promiseHooks } from 'node:v8';
import { handled } from '../errors.js';
import { type Scope, setScope } from '../scope.js';

interface Delivery {
  readonly scope: Scope | undefined;
  readonly code: () => void;
  readonly done: () => void;
  next?: Delivery;
}

let last: Delivery | undefined;
let settled: Promise<unknown>[] | undefined;
let stopHook: (() => void) | undefined;

/** Calls `code`, which must not throw, and resolves when all microtasks that follow from it have run. */
export function deliver(scope: Scope | undefined, code: () => void): Promise<void> {
  return new Promise(done => {
    const delivery = { scope, code, done };
    if (last) last.next = delivery;
    else afterMicrotasks(begin, delivery);
    last = delivery;
  });
}

const resolved = Promise.resolve();
// Fake timers of test frameworks replace this function.
const { nextTick } = process;

function afterMicrotasks(callback: (delivery: Delivery) => void, delivery: Delivery): void {
  void resolved.then(() => nextTick(callback, delivery));
}

function begin(delivery: Delivery): void {
  if (delivery.scope) {
    settled = [];
    stopHook ??= promiseHooks.onSettled(promise => settled?.push(promise)) as () => void;
  }
  setScope(delivery.scope);
  afterMicrotasks(end, delivery);
  delivery.code();
}

function end(delivery: Delivery): void {
  const promises = settled ?? [];
  settled = undefined;
  setScope(undefined);
  // An async function of the workflow may fail now, and be awaited only after a later event.
  for (const promise of promises) handled(promise);
  delivery.done();
  afterMicrotasks(proceed, delivery);
}

function proceed({ next }: Delivery): void {
  if (next) {
    begin(next);
  } else {
    last = undefined;
    stopHook?.();
    stopHook = undefined;
  }
}
