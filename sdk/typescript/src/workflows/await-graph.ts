// Finds out which code awaits which promise. It takes a stack trace for each promise, so only a diagnosis uses it.

import { createHook } from 'node:async_hooks';
import { ownFolders } from '../source-lines.js';
import { isIo } from './io-watch.js';
import { promiseHooks } from './promise-hooks.js';

type Frame = NodeJS.CallSite;

interface Vertex {
  /** The promises that wait for this one. */
  readonly next: Vertex[];
  /** The async function that has returned the promise. */
  readonly code: string | undefined;
  readonly isUsers: boolean;
  /** A race or a callback reads it, whose effect is not known. */
  isClaimed?: boolean;
  /** It stands for a timer or for I/O, and has not settled. */
  isIo?: boolean;
  /** The async function that its `before` hook resumes. */
  resumes?: Vertex | undefined;
  lastAwait?: Error;
}

const framesMax = 12;

export class AwaitGraph {
  readonly #vertices = new Map<Promise<unknown>, Vertex>();
  /** The async functions on the stack. */
  #running: Vertex[] = [];
  /** The promise whose job is running. */
  #current: Vertex | undefined;
  #lastConstructed: Vertex | undefined;
  #lastAll: Vertex | undefined;

  /** Records the promises that `replay` makes while `isTraced` holds. */
  async record(isTraced: () => boolean, replay: () => Promise<void>): Promise<void> {
    const init = (promise: Promise<unknown>, parent: Promise<unknown> | undefined) => {
      if (isTraced()) this.#onInit(promise, parent && this.#vertices.get(parent), Boolean(parent), framesBelow(init));
    };
    const stopHooks = promiseHooks.createHook({
      init,
      before: promise => {
        this.#current = this.#vertices.get(promise);
        this.#running = this.#current?.resumes ? [this.#current.resumes] : [];
      },
      settled: promise => {
        const vertex = this.#vertices.get(promise);
        if (vertex) vertex.isIo = false;
        if (vertex === this.#running.at(-1)) this.#running.pop();
      },
    });
    const onResource = (_: number, type: string) => {
      if (!isIo(type) || !isTraced() || !this.#lastConstructed) return;
      // The I/O of a function that the executor calls, such as a logger, may be unrelated to the promise.
      const [, below] = framesBelow(onResource).filter(frame => !frame.getFileName()?.startsWith('node:'));
      if (below && isPromiseConstructor(below)) this.#lastConstructed.isIo = true;
    };
    const resources = createHook({ init: onResource }).enable();
    try {
      await replay();
    } finally {
      resources.disable();
      stopHooks();
    }
  }

  /** Returns true if the user's code awaits the promise, but only in async functions that no code awaits in turn. */
  isOrphan(promise: Promise<unknown>): boolean {
    const all = [...reachedFrom([this.#vertices.get(promise)])];
    return !all.some(one => one.isClaimed) && all.some(one => one.isUsers && one.next.length === 0);
  }

  /** If the promise cannot settle before a timer or I/O has ended, returns the stacks of the awaits between them. */
  awaitsOfIo(promise: Promise<unknown>): Error[] | undefined {
    const goal = this.#vertices.get(promise)!;
    const reached = reachedFrom([...this.#vertices.values()].filter(one => one.isIo));
    if (!reached.has(goal)) return undefined;
    return [...reached].flatMap(one => (one.lastAwait && reachedFrom([one]).has(goal) ? [one.lastAwait] : []));
  }

  #onInit(promise: Promise<unknown>, parent: Vertex | undefined, hasParent: boolean, frames: Frame[]): void {
    const caller = frames.find(frame => frame.getFileName());
    const file = caller?.getFileName() ?? '';
    const builtins = frames.slice(0, caller && frames.indexOf(caller)).map(frame => frame.getFunctionName());
    const code = caller && builtins.length === 0 ? placeOf(caller) : undefined;
    // A library may return a promise of its own to the user's code, but its async functions are its own matter.
    const isUsers = hasParent || code ? isOfUser(caller) : frames.some(isOfUser);
    const vertex: Vertex = { next: [], code, isUsers };
    this.#vertices.set(promise, vertex);
    // An async function in an executor may settle that promise.
    if (code && !hasParent && frames.some(isPromiseConstructor)) vertex.isClaimed = true;
    if (!hasParent) this.#onRoot(vertex, frames[0], file, builtins);
    else if (code) this.#onAwait(vertex, parent);
    else if (parent) this.#onThen(vertex, parent, builtins, frames);
  }

  #onRoot(vertex: Vertex, top: Frame | undefined, file: string, builtins: (string | null)[]): void {
    if (file.startsWith('node:')) vertex.isIo = /^node:(timers|internal\/(fs|dns|deps\/undici))/.test(file);
    else if (vertex.code) this.#running.push(vertex);
    else if (builtins.includes('all') || builtins.includes('allSettled')) {
      if (!builtins.includes('resolve')) this.#lastAll = vertex;
    } else if (top && isPromiseConstructor(top)) this.#lastConstructed = vertex;
  }

  #onAwait(vertex: Vertex, parent: Vertex | undefined): void {
    const running = this.#running.at(-1);
    // V8 first wraps a step or a plain value in a child of the function's own promise.
    if (parent && parent === running) return;
    // An async generator is not on the list.
    vertex.resumes = running?.code === vertex.code ? this.#running.pop() : undefined;
    if (vertex.resumes) vertex.resumes.lastAwait = new Error();
    if (!parent) return;
    if (vertex.resumes) parent.next.push(vertex.resumes);
    else parent.isClaimed = true;
  }

  #onThen(vertex: Vertex, parent: Vertex, builtins: (string | null)[], frames: Frame[]): void {
    // V8 calls `then` in a job of its own, if a promise was resolved with a step or with another promise.
    if (builtins.length <= 1 && frames.length <= 2 && frames.every(frame => !frame.getFileName() || isOwn(frame))) {
      if (this.#current && frames.at(-1)?.getFunctionName() === 'then') return void parent.next.push(this.#current);
    }
    const isAll = builtins.includes('all') || builtins.includes('allSettled');
    const passesOn = builtins.includes('catch') || builtins.includes('finally');
    if (isAll || !passesOn || !vertex.isUsers || frames.some(isPromiseConstructor)) parent.isClaimed = true;
    parent.next.push((isAll && this.#lastAll) || vertex);
  }
}

function reachedFrom(first: (Vertex | undefined)[]): Set<Vertex> {
  const reached = new Set(first.filter(one => one !== undefined));
  for (const vertex of reached) for (const next of vertex.next) reached.add(next);
  return reached;
}

function isOwn(frame: Frame): boolean {
  return ownFolders.some(folder => frame.getFileName()?.startsWith(folder));
}

function isOfUser(frame: Frame | undefined): boolean {
  return frame !== undefined && !/^$|^node:|node_modules/.test(frame.getFileName() ?? '') && !isOwn(frame);
}

function isPromiseConstructor(frame: Frame): boolean {
  return frame.isConstructor() && frame.getFunctionName() === 'Promise' && !frame.getFileName();
}

/** Identifies the function of a frame. */
function placeOf(frame: Frame): string {
  return `${frame.getFileName()}:${frame.getEnclosingLineNumber()}:${frame.getEnclosingColumnNumber()}`;
}

/** Returns the synchronous frames of the code that has caused a call of `hook`. */
function framesBelow(hook: (...args: never) => unknown): Frame[] {
  const { prepareStackTrace, stackTraceLimit } = Error;
  const holder: { stack?: Frame[] } = {};
  Reflect.set(Error, 'prepareStackTrace', (_: Error, frames: Frame[]) => frames);
  Reflect.set(Error, 'stackTraceLimit', framesMax);
  Error.captureStackTrace(holder, hook);
  const frames = Array.isArray(holder.stack) ? holder.stack : [];
  Reflect.set(Error, 'prepareStackTrace', prepareStackTrace);
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  const isRuntime = (frame: Frame) =>
    /^node:internal\/(promise_hooks|async_hooks|process\/task_queues)/.test(frame.getFileName() ?? '');
  return frames.filter(frame => !frame.isAsync() && !isRuntime(frame));
}
