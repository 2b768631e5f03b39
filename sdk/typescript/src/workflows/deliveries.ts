// Runs workflow code until it waits. A delivery has the microtask queue to itself, so all code that runs during it
// belongs to one execution, and a continuation of I/O or of a timer never does. For the same reason, the watchdog can
// discard that queue without harm to other code.

import type { Isolate } from '../async-context.js';
import { Pending } from '../pending.js';
import { promiseHooks } from '../promise-hooks.js';
import { type Scope, setScope } from '../scope.js';
import { Silence } from '../wire/silence.js';
import type { TaskHost } from '../worker/task.js';
import { type Clock, useClock } from './clock.js';
import { type RaceWatcher, watchRaces } from './race-watch.js';
import { hasReader, onChild, onSettled } from './readers.js';
import { beginWatch, countHook, endWatch, type Hang, startWatchdog } from './watchdog.js';

/** The execution that a delivery resumes. */
export interface Recipient extends Scope, RaceWatcher, Clock {
  readonly name: string;
  readonly host: TaskHost;
  readonly context: Isolate;
  /** The time for one delivery. */
  readonly timeout: number;
  onHang(hang: Hang): void;
  /** If false, a delivery reports its rejections only if one of them has no reader. */
  readonly wantsRejections: boolean;
  /** Gets the promises that a delivery has rejected, in that order, before the caller of `deliver` goes on. */
  onRejections(rejections: Rejected[]): void;
}

export interface Rejected {
  readonly promise: Promise<unknown>;
  readonly error: unknown;
}

interface Delivery {
  readonly recipient: Recipient;
  readonly code: () => void;
  readonly ended: Pending;
  readonly settled: Promise<unknown>[];
  hasLostError: boolean;
}

/** Of more settled promises in one delivery, only the first and the last are kept, since the code may never end. */
const settledHalfMax = 100_000;

/** The deliveries of a batch follow each other directly, and their callers go on after the last one. */
const queue: Delivery[] = [];
/** How many of them have begun. */
let begunCount = 0;
/** Functions start when it resolves, at the end of a batch. */
let between: Pending | undefined;
let isScheduled = false;
/** No tick or microtask of other code can be queued. */
let isQuiet = false;
let hasYielded = false;
/** The promises that the running delivery has settled. There are none between deliveries. */
let settled: Promise<unknown>[] | undefined;
let settledCount = 0;
let stopHook: (() => void) | undefined;

const resolved = Promise.resolve();
// Fake timers of test frameworks replace these functions.
const { nextTick } = process;
const { setImmediate } = globalThis;

/** Calls `code`, which must not throw, and resolves when all microtasks that follow from it have run. */
export function deliver(recipient: Recipient, code: () => void): Promise<void> {
  const ended = new Pending();
  if (recipient.host.hangPolicy.isWatched) startWatchdog(recipient.host.log);
  queue.push({ recipient, code, ended, settled: [], hasLostError: false });
  schedule();
  return ended.promise;
}

/** Resolves between two deliveries. */
export function betweenDeliveries(): Promise<void> {
  between ??= new Pending();
  schedule();
  return between.promise;
}

/** Calls back when the event loop has run its timers, read its sockets, and sent the pending results. */
export function afterEventLoop(callback: () => void): void {
  setImmediate(() => setImmediate(callback));
}

function schedule(): void {
  if (!isScheduled) afterMicrotasks(begin);
  isScheduled = true;
}

function afterMicrotasks(callback: () => void): void {
  void resolved.then(() => nextTick(callback));
}

function begin(): void {
  if (queue.length === 0 && !between) {
    isScheduled = isQuiet = hasYielded = false;
    stopHook?.();
    stopHook = undefined;
  } else if (queue.length > 0 && !isQuiet) {
    setImmediate(beginQuietly);
  } else {
    proceed();
  }
}

function beginQuietly(): void {
  isQuiet = true;
  nextTick(begin);
}

function proceed(): void {
  const delivery = queue[begunCount];
  if (!delivery) {
    end();
    afterMicrotasks(begin);
  } else if (!hasYielded && Silence.needsEventLoop()) {
    endAndYield();
  } else {
    hasYielded = false;
    begunCount++;
    stopHook ??= promiseHooks.createHook({
      init: hooks.onInitInDelivery,
      settled: hooks.onSettledInDelivery,
    }) as () => void;
    // The microtask inherits the context, so that interrupted code leaves no scope open.
    delivery.recipient.context(() => void resolved.then(() => run(delivery)));
  }
}

// The code runs in a microtask, because V8 ends a termination when it leaves the microtask queue.
function run(delivery: Delivery): void {
  const { recipient, code } = delivery;
  nextTick(afterRun, recipient);
  setScope(recipient);
  watchRaces(recipient);
  useClock(recipient);
  settled = delivery.settled;
  settledCount = 0;
  beginWatch(recipient.name, recipient.timeout, recipient.host.hangPolicy);
  code();
}

function afterRun(recipient: Recipient): void {
  const hang = endWatch();
  settled = undefined;
  setScope(undefined);
  watchRaces(undefined);
  useClock(undefined);
  if (hang) {
    recipient.onHang(hang);
    endAndYield();
  } else {
    proceed();
  }
}

// The watchdog knows these methods by their names, which a bundler keeps.
const hooks = {
  onInitInDelivery(promise: Promise<unknown>, parent: Promise<unknown> | undefined): void {
    if (!settled) return;
    countHook();
    if (parent) onChild(promise, parent);
  },

  onSettledInDelivery(promise: Promise<unknown>): void {
    if (!settled) return;
    countHook();
    onSettled(promise);
    const count = settledCount++;
    settled[count < settledHalfMax ? count : settledHalfMax + (count % settledHalfMax)] = promise;
  },
};

function end(): void {
  const deliveries = queue.splice(0, begunCount);
  const waiting = between;
  for (const delivery of deliveries) {
    const onError = () => {
      delivery.hasLostError = true;
    };
    // An async function of the workflow may fail now, and be awaited only after a later event.
    for (const promise of delivery.settled) if (!hasReader(promise)) promise.catch(onError);
  }
  void resolved.then(() => {
    for (const delivery of deliveries) {
      if (delivery.hasLostError || delivery.recipient.wantsRejections) void reportRejections(delivery);
      else delivery.ended.resolve();
    }
    waiting?.resolve();
  });
  begunCount = 0;
  if (between) isQuiet = false;
  between = undefined;
}

/** Only a handler can tell whether a promise was rejected. */
async function reportRejections({ recipient, settled: promises, ended }: Delivery): Promise<void> {
  const rejections: Rejected[] = [];
  for (const promise of promises) promise.catch(error => rejections.push({ promise, error }));
  await resolved;
  recipient.onRejections(rejections);
  ended.resolve();
}

function endAndYield(): void {
  end();
  hasYielded = true;
  afterEventLoop(beginQuietly);
}
