// The thread that interrupts workflow code. It runs from the text of `watch`, so that it also works in a bundle.

import type { Debugger, Session } from 'node:inspector';
import type { MessagePort } from 'node:worker_threads';

/** The positions in the memory that both threads share. Times are milliseconds. */
export const slots = {
  /** The number of the running delivery, or 0. */
  delivery: 0,
  interruptAfter: 1,
  giveUpAfter: 2,
  exits: 3,
  nameSize: 4,
  /** The watchdog sets this to 1 before it terminates the code. */
  isInterrupted: 5,
  /** How often the delivery has run a promise hook. */
  hookCount: 6,
} as const;

export interface Frame {
  readonly url: string;
  readonly location: Debugger.Location;
}

export interface WatchdogData {
  readonly slots: typeof slots;
  readonly state: Int32Array;
  /** The name of the run, in UTF-8. */
  readonly name: Uint8Array;
  /** Gets the user's frames of each interrupted delivery. */
  readonly port: MessagePort;
  readonly ownFolders: readonly string[];
  /** The inspector reaches no other thread. */
  readonly watchesMainThread: boolean;
}

/** Never returns. It must not refer to anything outside of its body. */
export async function watch(load: NodeJS.Require): Promise<never> {
  const { readFileSync, writeSync }: typeof import('node:fs') = load('node:fs');
  const { slots, state, name, port, ownFolders, watchesMainThread }: WatchdogData =
    load('node:worker_threads').workerData;
  const tick = 50;
  const interruptTimeMax = 5000;
  const pausesMax = 200;
  const exitStatus = 70;
  const isRunning = (delivery: number) => Atomics.load(state, slots.delivery) === delivery;

  /** Returns the CPU time of the watched thread, and whether it waits by its own choice. Only Linux reports these. */
  function readUsage(): { cpuTime: number; sleeps: boolean } {
    try {
      const text = readFileSync(`/proc/self/task/${process.pid}/stat`, 'latin1');
      const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
      const cpuTime = (Number(fields[11]) + Number(fields[12])) * 10;
      return watchesMainThread ? { cpuTime, sleeps: fields[0] === 'S' } : { cpuTime: 0, sleeps: true };
    } catch {
      return { cpuTime: 0, sleeps: true };
    }
  }

  /** Returns the time that has passed. A tick that is much too long means that the whole process was paused. */
  async function nextTick(): Promise<number> {
    const before = performance.now();
    await new Promise(resolve => setTimeout(resolve, tick));
    return Math.min(performance.now() - before, 4 * tick);
  }

  /** Pauses the main thread, and terminates its code if that still belongs to the delivery. */
  function interrupt(delivery: number, runsHooks: boolean, onDebugger: () => void): Session {
    const session: Session = new (load('node:inspector').Session)();
    const urls = new Map<string, string>();
    const isUserFrame = ({ url }: Frame) => url !== '' && !['node:', ...ownFolders].some(own => url.startsWith(own));
    let pauses = 0;
    let isDone = false;
    let pauseTimer: NodeJS.Timeout | undefined;

    // A termination takes effect at once at a breakpoint, and otherwise at the next call or loop. Inside Node.js it
    // would break streams, and inside a promise hook it would crash V8. A breakpoint in an empty loop does that too.
    function onPaused({ callFrames, hitBreakpoints }: Debugger.PausedEventDataType): void {
      const frames = callFrames.map(({ location }) => ({ url: urls.get(location.scriptId) ?? '', location }));
      // In a bundle, the SDK's own promise hooks have the URL of the user's code.
      const hook = callFrames.findIndex(frame => /^on\w+In(Delivery|Turn)$/.test(frame.functionName));
      const users = frames.slice(hook + 1).filter(isUserFrame);
      const isSafe = users[0] && users[0] === frames[0] && (hitBreakpoints?.length || !runsHooks);
      if (isSafe || ++pauses > pausesMax) {
        terminate(users);
      } else if (users[0]) {
        session.post('Debugger.setBreakpoint', { location: users[0].location });
        session.post('Debugger.resume');
      } else {
        // Between two microtasks, only steps lead to a function that is resumed after an `await`.
        session.post(frames.length > 2 ? 'Debugger.stepOut' : 'Debugger.stepInto');
      }
    }

    function pauseAgain(): void {
      if (!isDone && isRunning(delivery)) session.post('Debugger.pause');
    }

    function terminate(frames: Frame[]): void {
      isDone = true;
      port.postMessage(frames);
      Atomics.store(state, slots.isInterrupted, 1);
      session.post('Debugger.resume', { terminateOnResume: true }, () => session.disconnect());
    }

    session.connectToMainThread();
    session.on('Debugger.scriptParsed', ({ params }) => urls.set(params.scriptId, params.url));
    session.on('Debugger.resumed', () => {
      pauseTimer = setTimeout(pauseAgain, tick);
    });
    session.on('Debugger.paused', ({ params }) => {
      clearTimeout(pauseTimer);
      // The delivery cannot end while its thread is paused.
      if (isDone || !isRunning(delivery)) return session.disconnect();
      if (pauses > 0) return onPaused(params);
      // Someone may have attached a debugger to find out why the process hangs.
      const expression = "require('node:inspector').url() !== undefined";
      session.post('Runtime.evaluate', { expression, includeCommandLineAPI: true }, (error, answer) => {
        if (error || !isRunning(delivery)) return;
        if (answer.result.value !== true) return onPaused(params);
        onDebugger();
        session.disconnect();
      });
    });
    session.post('Debugger.enable');
    session.post('Debugger.pause');
    return session;
  }

  function giveUp(time: number): void {
    const run = Buffer.from(name.subarray(0, state[slots.nameSize])).toString();
    const exits = state[slots.exits] === 1;
    const cause = `its code has not yielded for ${Math.round(time)} ms, and cannot be interrupted`;
    const remedy = `the worker exits with status ${exitStatus} (POSTHORN_EXIT_ON_HANG=0 turns that off)`;
    try {
      writeSync(2, `posthorn: ${run}: ${cause}; ${exits ? remedy : 'the worker stays blocked'}\n`);
    } catch {
      // A closed or full stderr must not prevent the exit.
    }
    if (exits) exitProcess();
  }

  // `process.exit` would end only this thread.
  function exitProcess(): void {
    try {
      const wasi = new (load('node:wasi').WASI)({ version: 'preview1', returnOnExit: false });
      wasi.initialize({ exports: { memory: new (Reflect.get(globalThis, 'WebAssembly').Memory)({ initial: 0 }) } });
      wasi.wasiImport.proc_exit(exitStatus);
    } finally {
      process.kill(process.pid, 'SIGKILL');
    }
  }

  async function follow(delivery: number): Promise<void> {
    let time = await nextTick();
    if (!isRunning(delivery)) return;
    const limit = state[slots.interruptAfter]!;
    const cpuTimeBefore = readUsage().cpuTime;
    let [slept, own, ownAtLastPromise, hookCount] = [0, 0, 0, state[slots.hookCount]];
    // A thread that other processes starve is not at fault, so it must have had a share of the time for itself.
    while (time < limit || own < limit / 4) {
      const passed = await nextTick();
      const { cpuTime, sleeps } = readUsage();
      if (!isRunning(delivery)) return;
      time += passed;
      slept += sleeps ? passed : 0;
      own = slept + cpuTime - cpuTimeBefore;
      if (hookCount !== state[slots.hookCount]) ownAtLastPromise = own;
      hookCount = state[slots.hookCount];
    }

    let giveUpAt = Math.max(state[slots.giveUpAfter]!, time + interruptTimeMax);
    const spare = () => {
      giveUpAt = Number.POSITIVE_INFINITY;
    };
    let session: Session | undefined;
    try {
      if (watchesMainThread) session = interrupt(delivery, ownAtLastPromise > own / 2, spare);
    } catch {
      // Node.js can be built or started without the inspector.
    }
    for (; isRunning(delivery); time += await nextTick()) {
      if (time < giveUpAt) continue;
      giveUp(time);
      spare();
    }
    session?.disconnect();
  }

  for (;;) {
    Atomics.wait(state, slots.delivery, 0);
    const delivery = Atomics.load(state, slots.delivery);
    await (delivery === 0 ? nextTick() : follow(delivery));
  }
}
