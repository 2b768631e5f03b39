import { isFailure, Rejection } from '../errors.js';
import { fromJson, resultJson } from '../json.js';
import { currentScope } from '../scope.js';
import { describeError, lineOfCaller, lineOfFunction, type UserFunction, withLine } from '../source-lines.js';
import { checkSize } from '../wire/items.js';
import type { Task, TaskHost } from '../worker/task.js';
import type { Attributes } from './attributes.js';
import { deliver, type Recipient } from './deliveries.js';
import { type Entry, entryInWords, isEvent, isStartOf, type StepSpec, stepInWords } from './history.js';
import { PassedSteps } from './passed-steps.js';
import type { Hang } from './watchdog.js';

export interface Program {
  readonly code: UserFunction;
  readonly definedAt: string | undefined;
  /** The time limit of a turn. */
  readonly timeout: number;
  run(execution: Execution, input: unknown): Promise<unknown>;
}

export interface OpenStep {
  readonly spec: StepSpec;
  onEvent(event: Entry): void;
}

export interface Ending {
  verdict: 'done' | 'continued' | 'failed' | 'stopped';
  body?: string;
  reason?: string;
  /** The code did not yield in time. */
  hung?: true;
}

const stepsMax = 100_000;
/** An estimate of the memory for an entry without its body. */
const entrySize = 200;

/**
 * One pass through the code of a run. While `matched` is less than the length of the history, the code is replayed,
 * and must repeat the recorded entries. After that, its entries are appended.
 */
export class Execution implements Recipient {
  readonly of = 'workflow';
  readonly isOpen = true;
  /** The steps that wait for an event, by their numbers. */
  readonly open = new Map<number, OpenStep>();
  /** The functions of open steps and of compensations. */
  readonly functions = new Map<number, UserFunction>();
  /** The number of those functions that are running. */
  attemptCount = 0;
  /** The first use of `w` outside of a delivery. */
  misuse: Error | undefined;
  /** Lines for the worker's log. */
  readonly warnings: string[] = [];
  matched = 0;
  size = 0;
  /** The time of the last event. */
  now = 0;
  progress: string | undefined;
  /** The changes since the last result. */
  attributes: Attributes | undefined;
  ending: Ending | undefined;
  hasCodeEnded = false;
  isCleaningUp = false;
  // These two are made on demand, since most runs have no guard.
  #versions: Map<string, number> | undefined;
  #passed: PassedSteps | undefined;
  #stepCount = 0;
  #isMakingValue = false;

  constructor(
    readonly program: Program,
    readonly name: string,
    readonly history: Entry[],
    readonly host: TaskHost,
  ) {}

  get timeout(): number {
    return Math.min(this.program.timeout, this.host.environment.patience);
  }

  /** The entry that the code must repeat next. There is none after the replay. */
  get expected(): Entry | undefined {
    return this.history[this.matched];
  }

  /** The guards that the code has asked for, with the numbers that it got. */
  get versions(): ReadonlyMap<string, number> {
    return this.#versions ?? new Map();
  }

  /** The oldest open step, apart from the wait for a cancellation. */
  get firstAwaited(): OpenStep | undefined {
    for (const step of this.open.values()) if (step.spec.kind !== 'on_cancel') return step;
    return undefined;
  }

  /** Returns true if nothing but the end of this step, or a cancellation, can resume the code. */
  awaitsOnly(step: number): boolean {
    if (this.open.size > 2) return false;
    for (const [number, { spec }] of this.open) if (number !== step && spec.kind !== 'on_cancel') return false;
    return this.open.has(step);
  }

  /** Runs the code through its history. It stops if the task is aborted. */
  async replay(task?: Task): Promise<void> {
    if (this.expected?.e !== 'begun') return this.stop('its history does not begin with its input');
    const begun = this.#pass(this.expected);
    this.now = begun.at!;
    await deliver(this, () => {
      if (this.#mayResume(task)) void this.#runCode(() => this.program.run(this, parseInput(begun.body)));
    });
    while (this.ending?.verdict !== 'stopped') {
      const next = this.#seek(entry => isEvent(entry) && this.open.has(entry.step), true);
      if (!next) return;
      if (this.accepts(next)) await this.deliver(next, task);
      else if (this.#isCancellation(next)) this.#skipCleanUp(next);
      // A run whose code has ended stays open until its sends have left, and records outcomes meanwhile.
      else if (this.hasCodeEnded && isEvent(next) && this.open.has(next.step)) this.#close(this.#pass(next).step);
      else this.#stopAtUnexpected(next);
    }
  }

  accepts(event: Entry): boolean {
    return !this.ending && isEvent(event) && this.open.has(event.step);
  }

  /** Ends an open step, and lets the code run until it waits. It stops if the task is aborted. */
  deliver(event: Entry, task?: Task): Promise<void> {
    const step = this.open.get(event.step)!;
    return deliver(this, () => {
      if (!this.#mayResume(task)) return;
      this.#pass(event);
      this.#close(event.step);
      this.now = event.at!;
      step.onEvent(event);
    });
  }

  /** Returns false if the code may not add to the history now. Stops the run if that is the code's mistake. */
  mayRecord(): boolean {
    if (currentScope() === this && !this.#isMakingValue) return !this.ending;
    if (this.misuse) return false;
    const reason = withLine(
      this.#isMakingValue
        ? 'the function of `w.run` uses `w`'
        : 'its code uses `w` inside a step, or after it awaited something that is not a step',
      lineOfCaller(),
    );
    this.misuse = new Error(reason);
    // No task may be open now, so the node learns of this only at the run's next event.
    if (!this.#isMakingValue && this.ending?.verdict !== 'stopped') this.host.log(`${this.name}: ${reason}`);
    this.stop(reason);
    return false;
  }

  /** Returns the entry of a step's start, which is the recorded one in a replay. There is none if the run is over. */
  start(spec: StepSpec): Entry | undefined {
    if (!this.mayRecord()) return undefined;
    const expected = this.#seekStart(spec);
    if (expected && this.#isCancellation(expected)) return undefined;
    if (expected && !isStartOf(expected, spec)) this.#mismatch(expected, `has ${stepInWords(spec)}`);
    if (!expected) this.#checkNew(spec);
    if (this.ending) return undefined;
    this.#stepCount++;
    return this.#pass(expected ?? { e: 'started', step: this.#stepCount, ...spec });
  }

  /** Returns true if the history has this step next. */
  hasRecorded(spec: StepSpec): boolean {
    const expected = this.#seekStart(spec);
    return expected !== undefined && isStartOf(expected, spec);
  }

  withdraw(step: number): void {
    const open = this.open.get(step);
    if (!open || !this.mayRecord()) return;
    const matches = (entry: Entry) => entry.end === 'withdrawn' && entry.step === step;
    const entry = this.#seek(matches) ?? { e: 'ended', step, end: 'withdrawn' };
    if (matches(entry)) this.#close(this.#pass(entry).step);
    else if (!this.#isCancellation(entry)) this.#mismatch(entry, `withdraws ${stepInWords(open.spec)}`);
  }

  /** Returns the number of a guard. After a rollback, the recorded one may exceed `newest`. */
  version(change: string, newest: number): number {
    this.#versions ??= new Map();
    const known = this.#versions.get(change);
    if (known !== undefined) return known;
    const recorded = this.#passed?.versions.get(change) ?? this.#recordVersion(change, newest);
    const version = Math.min(recorded, newest);
    if (recorded > newest) this.#passedSteps().isFromOtherCode = true;
    this.#versions.set(change, version);
    return version;
  }

  /** Abandons the workflow's code, whose open steps the node has withdrawn, and runs `code` instead. */
  cleanUp(code: () => Promise<void>): void {
    this.isCleaningUp = true;
    for (const step of this.open.keys()) this.#close(step);
    void this.#runCode(code);
  }

  /** Runs code that a replay skips. An exception stops the run: if the workflow caught it, its replay would differ. */
  guard<T>(make: () => T): T | undefined {
    this.#isMakingValue = true;
    try {
      return make();
    } catch (error) {
      this.stopAtException(error);
      return undefined;
    } finally {
      this.#isMakingValue = false;
    }
  }

  /** The first ending counts. Afterwards, the code's steps are ignored and never end. */
  finish(ending: Ending): void {
    if (this.ending) return;
    this.ending = ending;
    this.hasCodeEnded = true;
  }

  stop(reason: string): void {
    this.ending ??= { verdict: 'stopped', reason };
  }

  stopAtException(error: unknown): void {
    if (!this.ending)
      this.stop(
        `its code threw an exception after step ${this.#stepCount}: ${describeError(error, this.program.code)}`,
      );
  }

  onHang({ limit, lines }: Hang): void {
    const last = this.history.findLast((entry, index) => index < this.matched && entry.e === 'started');
    const place = last ? `after step ${last.step} (${stepInWords(last)})` : 'before its first step';
    const advice = 'look for an endless loop, and move long computations into `w.step`';
    const reason = lines.reduce(withLine, `its code did not yield within ${limit} ms ${place}: ${advice}`);
    // An earlier mistake is the likely cause, because the steps of a stopped run never end.
    const earlier = this.ending?.verdict === 'stopped' ? `${this.ending.reason}\nThen ` : '';
    this.ending = { verdict: 'stopped', reason: earlier + reason, hung: true };
  }

  /** The code may have stopped while a delivery was queued, and its task may have timed out behind other runs. */
  #mayResume(task: Task | undefined): boolean {
    if (task?.isAborted) this.stop('its task was aborted');
    return !this.ending;
  }

  async #runCode(code: () => Promise<unknown>): Promise<void> {
    // Clean-up code may settle a promise that the abandoned code awaits. The end of that code does not count.
    const isCleanUp = this.isCleaningUp;
    try {
      const body = resultJson(await code(), 'the result');
      if (isCleanUp !== this.isCleaningUp) return;
      this.#onCodeEnd({ verdict: 'done', body: body && checkSize(body, this.host.bodyMax, 'the result') });
    } catch (error) {
      if (isCleanUp !== this.isCleaningUp) return;
      if (isFailure(error)) return this.#onCodeEnd({ verdict: 'failed', reason: error.message });
      this.hasCodeEnded ||= !this.ending;
      this.stopAtException(error);
    }
  }

  #onCodeEnd(ending: Ending): void {
    if (this.ending) return;
    if (currentScope() === this) this.finish(ending);
    else
      this.stop(
        withLine('its code ended after it awaited something that is not a step', lineOfFunction(this.program.code)),
      );
  }

  #isCancellation(entry: Entry): boolean {
    return isEvent(entry) && this.open.get(entry.step)?.spec.kind === 'on_cancel';
  }

  /** The code had ended before its run was cancelled, so no handler is registered any more. */
  #skipCleanUp(cancellation: Entry): void {
    this.#close(this.#pass(cancellation).step);
    this.ending = { verdict: 'done' };
  }

  #recordVersion(change: string, newest: number): number {
    const spec = { kind: 'version', name: change, body: String(newest) };
    if (this.mayRecord() && !this.hasRecorded(spec) && this.expected) return 0;
    return Number(this.start(spec)?.body ?? newest);
  }

  #checkNew(spec: StepSpec): void {
    const repeated = this.#passed?.repeatedBy(spec);
    if (repeated) this.#mismatch(repeated, 'would repeat it as a later step');
    if (this.#stepCount === stepsMax) this.stop(`it has ${stepsMax} steps: use continueAsNew to bound its history`);
    this.guard(() => checkSize(spec.body ?? '', this.host.bodyMax, 'the value'));
  }

  #passedSteps(): PassedSteps {
    this.#passed ??= new PassedSteps(this.history, entry => this.#isCancellation(entry));
    return this.#passed;
  }

  #seekStart(spec: StepSpec): Entry | undefined {
    return this.#seek(entry => isStartOf(entry, spec));
  }

  /** Passes the entries before one that `matches`, if `PassedSteps` allows that. Returns the next entry in any case. */
  #seek(matches: (entry: Entry) => boolean, isIdle = false): Entry | undefined {
    if (!this.expected || matches(this.expected)) return this.expected;
    const found = this.#passedSteps().find(this.matched, matches, isIdle);
    for (const entry of this.history.slice(this.matched, found)) {
      if (this.#pass(entry).e !== 'started') continue;
      this.#stepCount++;
      this.#passedSteps().add(entry);
    }
    return this.expected;
  }

  #pass(entry: Entry): Entry {
    this.history[this.matched++] = entry;
    this.size += entrySize + (entry.body?.length ?? 0) + (entry.reason?.length ?? 0);
    return entry;
  }

  #close(step: number): void {
    this.open.delete(step);
    this.functions.delete(step);
  }

  #stopAtUnexpected(entry: Entry): void {
    const first = this.firstAwaited;
    const codeDoes = this.ending
      ? 'ends'
      : `waits for ${first ? stepInWords(first.spec) : 'something that is not a step'}`;
    this.ending = undefined;
    this.#mismatch(entry, codeDoes);
  }

  #mismatch(entry: Entry, codeDoes: string): void {
    const line = (currentScope() === this && lineOfCaller()) || lineOfFunction(this.program.code);
    this.stop(withLine(`its history has ${entryInWords(entry)}, where the code ${codeDoes}`, line));
  }
}

function parseInput(json: string | undefined): unknown {
  try {
    return fromJson(json || '{}');
  } catch (error) {
    throw new Rejection(`the input is not JSON: ${(error as Error).message}`);
  }
}
