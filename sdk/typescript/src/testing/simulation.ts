// Decides what runs next: a task, the nodes, the test, or the clock. Only one of them runs at a time, so a seed repeats.

import { AsyncLocalStorage } from 'node:async_hooks';
import { captureContext, type Isolate } from '../async-context.js';
import { PosthornError } from '../errors.js';
import { Pending } from '../pending.js';
import type { Item } from '../wire/items.js';
import { nextPass, withinRealTime } from './real-time.js';
import { ServerProcess } from './server-process.js';
import { VirtualClock } from './virtual-clock.js';

/** A task of a worker. It is busy unless it has ended, or waits for something that the simulation knows. */
export interface TaskState {
  readonly description: string;
  readonly worker: { readonly isKilled: boolean };
  readonly reads: Set<unknown>;
  waits: number;
  hasEnded: boolean;
}

export interface Limits {
  /** How much real time a task may be busy. */
  readonly patience: number;
  /** How much virtual time passes by itself while the test waits. */
  readonly waitMax: number;
}

interface TestWait {
  readonly isAdvance: boolean;
  readonly reject: (error: unknown) => void;
}

const roundsAtOnceMax = 100_000;
const currentTask = new AsyncLocalStorage<TaskState>();

export class Simulation {
  readonly clock = new VirtualClock();
  /** The context of the call of `testNode`. */
  readonly #context = captureContext();
  readonly #server = new ServerProcess();
  readonly #events: (() => void)[] = [];
  readonly #waits = new Set<TestWait>();
  /** The test learns these outcomes when nothing else can run. */
  readonly #outcomes: (() => void)[] = [];
  #running: TaskState | undefined;
  #change = new Pending();
  #nodesHaveWork = false;
  #rounds = 0;
  #testRanAt = 0;
  #end: Error | undefined;

  constructor(
    readonly limits: Limits,
    private readonly receive: (item: Item) => void,
  ) {}

  /** Runs until `close`, or until it fails. */
  async run(): Promise<void> {
    try {
      while (!this.#end) await this.#step();
    } catch (error) {
      this.#stop(error as Error);
    }
  }

  close(): Promise<void> {
    this.#stop(new PosthornError('closed', 'the test node is closed'));
    return this.#server.close();
  }

  send(item: Item): void {
    this.#server.add(item);
    this.#nodesHaveWork = true;
    this.#change.resolve();
  }

  /** Nothing else runs until the task is no longer busy. */
  resume(task: TaskState, code: () => void): void {
    this.#running = task;
    currentTask.run(task, code);
  }

  /** The new context still belongs to the running task. */
  readonly isolate: Isolate = code => {
    const task = currentTask.getStore();
    return this.#context(task ? () => currentTask.run(task, code) : code);
  };

  /** Lets everything else run while the caller, a task or the test, waits for the promise. */
  wait<T>(promise: Promise<T>, isAdvance = false): Promise<T> {
    const task = currentTask.getStore();
    return new Promise((resolve, reject) => {
      const deliver = task ? this.#suspendTask(task) : this.#suspendTest({ isAdvance, reject });
      const onSettled = () => {
        deliver(() => resolve(promise));
        this.#change.resolve();
      };
      promise.then(onSettled, onSettled);
      this.#change.resolve();
    });
  }

  #suspendTask(task: TaskState): (settle: () => void) => void {
    task.waits++;
    return settle =>
      this.#events.push(() => {
        task.waits--;
        if (!task.worker.isKilled) this.resume(task, settle);
      });
  }

  #suspendTest(wait: TestWait): (settle: () => void) => void {
    if (this.#end) wait.reject(this.#end);
    this.#waits.add(wait);
    return settle => this.#outcomes.push(() => this.#waits.delete(wait) && settle());
  }

  #step(): Promise<void> {
    const event = this.#events.shift() ?? (this.#nodesHaveWork ? undefined : this.clock.takeDue());
    if (event) return this.#handle(event);
    if (this.#nodesHaveWork) return this.#runNodes(this.clock.now);
    if (this.#outcomes.length > 0) return this.#resumeTest();
    return this.#waits.size > 0 ? this.#passTime() : this.#nextChange().then(nextPass);
  }

  async #handle(event: () => void): Promise<void> {
    event();
    await nextPass();
    const task = this.#running;
    this.#running = undefined;
    while (task && isBusy(task) && !this.#end) {
      await withinRealTime(this.#nextChange(), this.limits.patience, () => whyStuck(task, this.limits));
      await nextPass();
    }
  }

  async #runNodes(until: number): Promise<void> {
    if (++this.#rounds > roundsAtOnceMax)
      throw new Error(`the handlers have run ${roundsAtOnceMax} times while no time passed: is there an endless loop?`);
    this.#nodesHaveWork = false;
    this.#server.add({ t: 'run', until });
    for (const item of await this.#server.exchange()) {
      if (item.t !== 'time') {
        this.#nodesHaveWork = true;
        this.#events.push(() => this.receive(item));
      } else if (item.now !== this.clock.now) {
        this.clock.now = item.now as number;
        this.#rounds = 0;
      }
    }
  }

  #resumeTest(): Promise<void> {
    this.#testRanAt = this.clock.now;
    this.#rounds = 0;
    for (const settle of this.#outcomes.splice(0)) settle();
    return nextPass();
  }

  #passTime(): Promise<void> {
    const { waitMax } = this.limits;
    const isAdvancing = [...this.#waits].some(wait => wait.isAdvance);
    const end = isAdvancing ? Number.POSITIVE_INFINITY : this.#testRanAt + waitMax;
    if (this.clock.now < end) return this.#runNodes(Math.min(end, this.clock.nextDue));
    const text = `the test has waited for ${waitMax} ms of virtual time: if that is too short, call advance() first`;
    this.#failWaits(new PosthornError('timeout', text));
    return this.#resumeTest();
  }

  #nextChange(): Promise<void> {
    this.#change = new Pending();
    return this.#change.promise;
  }

  #stop(error: Error): void {
    this.#end ??= error;
    this.#failWaits(this.#end);
    this.#change.resolve();
  }

  #failWaits(error: Error): void {
    for (const wait of this.#waits) wait.reject(error);
    this.#waits.clear();
  }
}

function isBusy(task: TaskState): boolean {
  return !task.hasEnded && task.waits === 0 && task.reads.size === 0;
}

function whyStuck(task: TaskState, { patience }: Limits): string {
  return (
    `${task.description} has not ended after ${patience} ms of real time. ` +
    "Let a mock wait with node.sleep() or node.waitFor(), or raise 'patience' for real I/O"
  );
}
