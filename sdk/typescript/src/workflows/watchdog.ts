// Interrupts workflow code that does not yield. A delivery only writes its number to shared memory. Another thread
// watches that number, and starts V8's debugger only to terminate the code.

import { executionAsyncId } from 'node:async_hooks';
import { createRequire } from 'node:module';
import { isMainThread, MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads';
import type { Log } from '../log.js';
import { originalLine, ownFolders } from '../source-lines.js';
import { Silence } from '../wire/silence.js';
import { type Frame, slots, type WatchdogData, watch } from './watchdog-thread.js';

/** All executions of a worker share one policy, which changes with its connection. */
export interface HangPolicy {
  /** It is false while the node lets a debugger stop its workers. */
  isWatched: boolean;
  /** Whether the process exits if the code cannot be interrupted. */
  readonly exits: boolean;
}

export interface Hang {
  /** The time that the code was given. */
  readonly limit: number;
  /** The user's part of the stack, as `file:line:column`. */
  readonly lines: string[];
}

const int32Max = 2 ** 31 - 1;
const nameSizeMax = 512;
const linesMax = 10;

const { nextTick } = process;
const state = new Int32Array(new SharedArrayBuffer(Object.keys(slots).length * Int32Array.BYTES_PER_ELEMENT));
const sharedName = Buffer.from(new SharedArrayBuffer(nameSizeMax));
let interruptions: MessagePort | undefined;
let inspectorUrl: () => string | undefined = () => undefined;
let lastDelivery = 0;

/** Starts the thread, unless it runs already. It does not keep the process alive. */
export function startWatchdog(log: Log): void {
  if (interruptions) return;
  const { port1, port2 } = new MessageChannel();
  interruptions = port1;
  const onError = (error: unknown) => log(`workflow code that does not yield cannot be interrupted: ${error}`);
  const workerData: WatchdogData = {
    slots,
    state,
    name: sharedName,
    port: port2,
    ownFolders,
    watchesMainThread: isMainThread,
  };
  // A bundler that keeps the names of functions adds calls of its own helper, such as `__name(nextTick, "nextTick")`.
  const helper = /([\w$]+)\([\w$]+, ?"nextTick"\)/.exec(String(watch))?.[1];
  const source = `((${helper ?? ''}) => (${watch})(require))(code => code);`;
  try {
    if (process.features.inspector) inspectorUrl = createRequire(process.execPath)('node:inspector').url;
    // The thread must not load the program's own hooks and preloaded modules.
    const isolated = { execArgv: [], env: {}, stdout: true, stderr: true };
    new Worker(source, { eval: true, workerData, transferList: [port2], ...isolated }).on('error', onError).unref();
  } catch (error) {
    onError(error);
  }
}

/**
 * Watches the current microtask, and those that follow it. An interruption discards them all.
 * The caller must have queued a tick that calls `endWatch`.
 */
export function beginWatch(run: string, timeout: number, policy: HangPolicy): void {
  state[slots.hookCount] = 0;
  if (!policy.isWatched || inspectorUrl() !== undefined) return;
  state[slots.interruptAfter] = Math.min(timeout, Silence.timeToBlock(), int32Max);
  state[slots.giveUpAfter] = Math.min(timeout, int32Max);
  state[slots.exits] = Number(policy.exits);
  state[slots.nameSize] = sharedName.write(run);
  lastDelivery = (lastDelivery % int32Max) + 1;
  Atomics.store(state, slots.delivery, lastDelivery);
  Atomics.notify(state, slots.delivery);
}

/** Counts a call of a promise hook. */
export function countHook(): void {
  state[slots.hookCount]!++;
}

/** Returns `undefined` unless the code was interrupted. */
export function endWatch(): Hang | undefined {
  Atomics.store(state, slots.delivery, 0);
  if (Atomics.exchange(state, slots.isInterrupted, 0) === 0) return undefined;
  void Promise.resolve().then(() => executionAsyncId() !== 0 && nextTick(resetAsyncHooks));
  const frames: Frame[] = receiveMessageOnPort(interruptions!)!.message;
  return {
    limit: state[slots.interruptAfter]!,
    lines: frames.slice(0, linesMax).map(({ url, location }) => originalLine(url, location)),
  };
}

/**
 * With async hooks, terminated code leaves its context on the stack of Node.js, which then aborts the process.
 * Only an uncaught exception clears that stack. The program's listeners must not see this one.
 */
function resetAsyncHooks(): never {
  const emitter: NodeJS.EventEmitter = process;
  const events = ['uncaughtException', 'uncaughtExceptionMonitor'];
  const hidden = events.flatMap(event => emitter.rawListeners(event).map(listener => ({ event, listener })));
  for (const event of events) emitter.removeAllListeners(event);
  emitter.once('uncaughtException', () => {
    for (const { event, listener } of hidden) emitter.on(event, listener as () => void);
  });
  throw new Error('posthorn has interrupted workflow code that did not yield');
}
