// One replay serves all `step` tasks of a run that name the same history.

import { Pending } from '../pending.js';
import type { Task } from '../worker/task.js';
import { fingerprintOf } from './closure-fingerprint.js';
import { afterEventLoop } from './deliveries.js';
import { Execution, type Program } from './execution.js';
import type { ExecutionCache } from './execution-cache.js';
import { type Entry, isEvent, readHistory } from './history.js';
import type { StepFunction } from './step-function.js';

/** The event loop runs after this many fingerprints, because the inspector is slow. */
const fingerprintsAtOnceMax = 64;

export class SharedReplay extends Execution {
  override isCut = true;
  readonly #lastRecordedStep: number;
  /** The values that each compensation saw when the code first waited after its registration. */
  readonly #fingerprints = new Map<number, string | undefined>();
  readonly #servesCompensations: boolean;
  #lastExaminedStep = 0;

  private constructor(program: Program, { item, host }: Task, history: Entry[]) {
    super(program, item.actor, history, host);
    this.#lastRecordedStep = history.findLast(entry => entry.e === 'started')?.step ?? 0;
    this.#servesCompensations = history.find(entry => entry.step === item.step)?.kind === 'on_failure';
  }

  /** Finds the replay for a task that has a `historyId`, waits for it, or runs it. Returns none after an abort. */
  static async of(program: Program, task: Task, cache: ExecutionCache): Promise<SharedReplay | undefined> {
    const { actor, historyId, step } = task.item;
    while (!task.isAborted) {
      const kept = cache.findShared(actor, historyId) as SharedReplay | undefined;
      if (kept && (step as number) <= kept.#lastRecordedStep) return kept;
      const running = cache.sharedReplays.get(actor);
      if (!running) return SharedReplay.#run(program, task, cache);
      await task.host.environment.waitFor(running);
    }
    return undefined;
  }

  static async #run(program: Program, task: Task, cache: ExecutionCache): Promise<SharedReplay> {
    const { actor, historyId } = task.item;
    const ended = new Pending();
    cache.sharedReplays.set(actor, ended.promise);
    try {
      const shared = new SharedReplay(program, task, await readHistory(task, { shared: true }));
      // Other tasks wait for the replay, so an abort of this one does not end it.
      await shared.replay();
      await shared.#examineCompensations();
      cache.keepShared(shared, historyId as string);
      return shared;
    } finally {
      cache.sharedReplays.delete(actor);
      ended.resolve();
    }
  }

  /** Returns `undefined` if the function needs a replay that ends at its step. */
  functionFor(step: number): StepFunction | undefined {
    const code = this.functions.get(step);
    if (!code || step > this.#lastRecordedStep || this.ending?.verdict === 'stopped') return undefined;
    if (this.open.has(step)) return code;
    const before = this.#fingerprints.get(step);
    return before && before === this.#fingerprintOf(code) ? code : undefined;
  }

  /** Returns the history before the first event that follows the step's start. */
  historyFor(step: number): Entry[] {
    const given = this.history.slice(0, this.givenCount);
    const start = given.findIndex(entry => entry.step === step);
    const end = given.findIndex((entry, index) => index > start && isEvent(entry));
    return end < 0 ? given : given.slice(0, end);
  }

  override async deliver(event: Entry, task?: Task): Promise<void> {
    await this.#examineCompensations();
    return super.deliver(event, task);
  }

  async #examineCompensations(): Promise<void> {
    for (let count = 0; this.#servesCompensations && this.#lastExaminedStep < this.stepCount; ) {
      const step = ++this.#lastExaminedStep;
      const code = this.functions.get(step);
      if (!code || this.open.has(step)) continue;
      this.#fingerprints.set(step, this.#fingerprintOf(code));
      if (++count % fingerprintsAtOnceMax === 0) await new Promise<void>(afterEventLoop);
    }
  }

  #fingerprintOf({ code }: StepFunction): string | undefined {
    // With more values, a replay is cheaper.
    return fingerprintOf(code, this.program.code, 1000 + 20 * this.givenCount);
  }
}
