import type { Isolate } from '../async-context.js';
import { failureOf, reasonOf } from '../errors.js';
import { resultJson } from '../json.js';
import type { DeclaredOutputs } from '../output.js';
import type { Schema } from '../schema.js';
import { currentScope } from '../scope.js';
import {
  describeError,
  lineOfCaller,
  lineOfFunction,
  type UserFunction,
  withDeepStack,
  withLine,
} from '../source-lines.js';
import { checkSize } from '../wire/items.js';
import type { Task, TaskHost } from '../worker/task.js';
import type { Attributes } from './attributes.js';
import type { BusyHandlers } from './busy-handlers.js';
import { type Cause, ChangedSteps, describeChange } from './changed-steps.js';
import { withRealTime } from './clock.js';
import { Cursor, type OpenStep } from './cursor.js';
import { deliver, type Recipient, type Rejected } from './deliveries.js';
import { digestOf, subjectOf } from './digest.js';
import {
  type Entry,
  entryInWords,
  hasEffect,
  isEvent,
  isForMessage,
  isPassive,
  isStartOf,
  type StepSpec,
  stepInWords,
} from './history.js';
import { isStep, type Race } from './race-watch.js';
import { Races } from './races.js';
import { RunHooks } from './run-hooks.js';
import type { Skip } from './skipped-signals.js';
import type { StepFunction } from './step-function.js';
import { Unawaited } from './unawaited.js';
import type { Hang } from './watchdog.js';

export interface Program {
  readonly code: UserFunction;
  readonly definedAt: string | undefined;
  /** The time limit of a turn. */
  readonly timeout: number;
  /** The schema of the input. */
  readonly schema: Schema | undefined;
  readonly revisions: ReadonlyMap<string, number>;
  readonly outputs: DeclaredOutputs;
  run(execution: Execution, begun: Entry): Promise<unknown>;
}

export interface Ending {
  verdict: 'done' | 'continued' | 'failed' | 'stopped';
  body?: string;
  reason?: string;
  /** The code did not yield in time. */
  hung?: true;
}

export interface OpenCondition {
  readonly predicate: UserFunction;
  /** Evaluates the predicate. Returns true if that has ended the wait. */
  release(): boolean;
}

const stepsMax = 100_000;

/**
 * One pass through the code of a run. While `matched` is less than the length of the history, the code is replayed,
 * and must repeat the recorded entries. After that, its entries are appended.
 */
export class Execution implements Recipient {
  readonly of = 'workflow';
  readonly isOpen = true;
  /** The steps that wait for an event, by their numbers. */
  readonly open: Map<number, OpenStep>;
  /** The length of the history before the code ran. */
  readonly givenCount: number;
  /** The functions of open steps and of compensations. */
  readonly functions = new Map<number, StepFunction>();
  /** The number of those functions that are running. */
  attemptCount = 0;
  /** It is made for the first `w.onUpdate`. */
  handlers: BusyHandlers | undefined;
  /** The first use of `w` outside of a delivery. */
  misuse: Error | undefined;
  /** Lines for the worker's log. */
  readonly logLines: string[] = [];
  /** The worker lists and removes these after each result. */
  skips: Skip[] = [];
  /** The entries whose notes the node lacks. */
  unsentNotes: Entry[] = [];
  unawaited = new Unawaited();
  /** It is made for the first race. */
  races: Races | undefined;
  /** The input or the event that has resumed the code last. */
  lastEntry!: Entry;
  /** The code has run from that entry to its next wait before. Its mistakes then do not stop the run. */
  isPast = false;
  /** The event that the task delivers after the replay. */
  nextEvent: Entry | undefined;
  /** The history is that of a `step` task, so its open steps may have ended since. */
  isCut = false;
  /** It is made for the first digest that differs. */
  changedSteps: ChangedSteps | undefined;
  /** The `now` of the last task. */
  taskTime = 0;
  /** The `rules` of new signals and updates. There are none unless the last `run` task has offered them. */
  rules: 1 | undefined;
  /** Whether each step keeps the stack of its start. */
  tracesSteps = false;
  /** The deploy check sets it, to learn where a run goes on but may replay differently. */
  onDoubt: ((text: string) => void) | undefined;
  progress: string | undefined;
  /** The changes since the last result. */
  attributes: Attributes | undefined;
  /** How the code has ended. See `runEnding`. */
  ending: Ending | undefined;
  hasCodeEnded = false;
  /** The last event came after the code had ended. */
  isAfterEnd = false;
  isCleaningUp = false;
  /** A task is advancing the run, and has no event left for later. Any other execution only repeats the past. */
  isLive = false;
  traceparent: string | undefined;
  /** The context in which each delivery begins. */
  context: Isolate;
  readonly hooks: RunHooks | undefined;
  /** The conditions that wait, in the order of their registration. */
  conditions: Set<OpenCondition> | undefined;
  /** The names of the signals that have a handler. */
  handledSignals: Set<string> | undefined;
  /** A handler was registered, and may not have got the signals that the run already has. */
  hasNewHandler = false;
  /** No condition is decided until those signals have arrived. */
  #isCatchingUp = false;
  readonly #cursor: Cursor;
  /** The last event, or the input, if no code has run from it to its next wait. */
  readonly #unfinished: Entry | undefined;
  // These two are made on demand, since most runs need neither.
  #versions: Map<string, number> | undefined;
  /** The open steps that no code had awaited when the code ended. */
  #leftOver: Set<number> | undefined;
  /** Names the running code if that must not use `w`. */
  #stepless: string | undefined;
  /** A guard at the end of the history counts as passed. See `replayToGoOn`. */
  #mayAssume = true;
  #isAssuming = false;

  constructor(
    readonly program: Program,
    readonly name: string,
    readonly history: Entry[],
    readonly host: TaskHost,
  ) {
    this.#cursor = new Cursor(history);
    this.open = this.#cursor.open;
    this.givenCount = history.length;
    // After a stop, the node keeps the event, and the entries up to the last compensation that follows it.
    this.#unfinished = history.at(-1)?.unfinished ? (history.findLast(isEvent) ?? history[0]) : undefined;
    this.context = host.isolate;
    this.hooks = host.hooks && new RunHooks(host.hooks, this);
  }

  /**
   * Replays a history for code that is to go on from it. `make` returns a new execution.
   *
   * Earlier code may have passed a guard at the end of the history without recording anything, so the guard gives 0.
   * If the code then adds an entry or does not wait, no code had passed it, and a second replay gives it its number.
   */
  static async replayToGoOn(make: () => Execution, task?: Task): Promise<Execution> {
    const first = make();
    await first.replay(task);
    const isAtRest = first.history.length === first.givenCount && !first.runEnding && first.firstAwaited;
    if (!first.#isAssuming || isAtRest) return first;
    first.stop('it was replaced by another replay');
    const second = make();
    second.#mayAssume = false;
    second.unsentNotes = first.unsentNotes;
    second.skips = first.skips;
    await second.replay(task);
    return second;
  }

  get origin(): string | undefined {
    return this.program.definedAt;
  }

  get matched(): number {
    return this.#cursor.matched;
  }

  get size(): number {
    return this.#cursor.size;
  }

  get stepCount(): number {
    return this.#cursor.stepCount;
  }

  /** The time of the code. */
  get now(): number {
    return this.lastEntry.since ?? this.lastEntry.at!;
  }

  /** What `Date` gives in a delivery. Hooks run before the code has begun and after it has ended. */
  get codeTime(): number | undefined {
    return this.ending || this.hooks?.isEntering ? undefined : this.now;
  }

  /** The code's ending, once the steps that no code awaits have ended too. Read it only between deliveries. */
  get runEnding(): Ending | undefined {
    return this.#isFinishing ? undefined : this.ending;
  }

  /** The time from which a new deadline counts. After an outage, it is later than the time of the code. */
  get present(): number {
    return Math.max(this.taskTime, this.lastEntry.at!);
  }

  get timeout(): number {
    return Math.min(this.program.timeout, this.host.environment.patience);
  }

  /** The entry that the code must repeat next. There is none after the replay. */
  get expected(): Entry | undefined {
    return this.#cursor.expected;
  }

  get isReplaying(): boolean {
    return !this.isLive || this.#isAssuming || this.#cursor.isReplaying;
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

  nameOf(step: number): string {
    const start = this.open.get(step)?.spec ?? this.history.findLast(one => one.step === step && one.e === 'started');
    return start?.name ?? '';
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
    const cursor = this.#cursor;
    const begun = cursor.pass(this.expected);
    this.#resumeBy(begun, this.history.length === 1);
    await deliver(this, () => {
      if (this.#mayResume(task)) void this.#runCode(() => this.program.run(this, begun));
    });
    if (this.hooks?.isEntering) this.stop('a hook awaits something before `next`, which it must not do for a workflow');
    if (this.conditions?.size) await this.#releaseConditions(task);
    while (!this.#hasStopped) {
      const next = cursor.seek(entry => isEvent(entry) && this.open.has(entry.step), true);
      if (!this.hasCodeEnded) this.#checkWithdrawals();
      if (!next || this.#hasStopped) return this.#withdrawMessageWaits();
      if (this.hasCodeEnded && cursor.isCancellation(next)) this.#skipCleanUp(next);
      else if (this.accepts(next)) await this.deliver(next, task);
      // A run whose code has ended stays open until its sends have left, and records outcomes meanwhile.
      else if (this.hasCodeEnded && isEvent(next) && this.open.has(next.step)) this.#close(cursor.pass(next).step);
      else this.#stopAtUnexpected(next);
    }
  }

  accepts(event: Entry): boolean {
    return !this.runEnding && isEvent(event) && this.open.has(event.step);
  }

  /** Ends an open step, and lets the code run until it waits. It stops if the task is aborted. */
  async deliver(event: Entry, task?: Task): Promise<void> {
    const step = this.open.get(event.step)!;
    this.isAfterEnd = this.hasCodeEnded;
    const resumes = !this.isAfterEnd || this.#leftOver?.delete(event.step);
    await deliver(this, () => {
      if (!this.#mayResume(task) && (this.#hasStopped || !this.isAfterEnd)) return;
      this.#resumeBy(event, !this.expected);
      this.#close(this.#cursor.pass(event).step);
      if (resumes) step.onEvent(event);
    });
    if (this.conditions?.size) await this.#releaseConditions(task);
    this.races?.afterEvent();
    if (!this.isAfterEnd && !this.expected) this.#withdrawMessageWaits();
  }

  /** Returns false if the code may not add to the history now. Stops the run if that is the code's mistake. */
  mayRecord(): boolean {
    if (currentScope() === this && !this.#stepless) return !this.ending;
    if (this.misuse) return false;
    const reason = withLine(
      this.#stepless
        ? `${this.#stepless} uses \`w\``
        : 'its code uses `w` inside a step, or after it awaited something that is not a step',
      lineOfCaller(),
    );
    this.misuse = new Error(reason);
    // No task may be open now, so the run stops only at its next event.
    if (!this.#stepless && this.ending?.verdict !== 'stopped') this.host.log(`${this.name}: ${reason}`);
    if (!this.#stepless && this.attemptCount === 0) this.#warnOfStandstill(lineOfCaller());
    this.stop(reason);
    return false;
  }

  /** Returns the entry of a step's start, which is the recorded one in a replay. There is none if the run is over. */
  start(spec: StepSpec): Entry | undefined {
    if (!this.mayRecord()) {
      if (hasEffect(spec)) this.#onDroppedStep(spec);
      return undefined;
    }
    const expected = this.#seekStart(spec);
    if (expected && this.#cursor.isCancellation(expected)) return undefined;
    if (!expected) this.#checkNew(spec);
    else if (isStartOf(expected, spec)) this.checkRecorded(expected, spec);
    else this.#mismatch(expected, `has ${stepInWords(spec)}`);
    const entry = expected ?? this.#newEntry(spec);
    return this.ending ? undefined : this.#cursor.pass(entry);
  }

  onEntrant(race: Race, entrant: unknown): ((outcome: unknown) => void) | undefined {
    if (!(entrant instanceof Promise || isStep(entrant))) return undefined;
    this.races ??= new Races(this);
    return this.races.onEntrant(race, entrant);
  }

  /** Returns true if the history has this step next. */
  hasRecorded(spec: StepSpec): boolean {
    const expected = this.#seekStart(spec);
    return expected !== undefined && isStartOf(expected, spec);
  }

  /** Returns true if the history has another entry in the place of this step's start. */
  hasGoneOnWithout(spec: StepSpec): boolean {
    const expected = this.#seekStart(spec);
    return expected !== undefined && !isStartOf(expected, spec) && !this.#cursor.isCancellation(expected);
  }

  withdraw(step: number): void {
    const open = this.open.get(step);
    if (!open || !this.mayRecord()) return;
    this.#cursor.withdraw(step, open.spec);
    this.#close(step);
  }

  /** Returns the number of a guard. After a rollback, the recorded one may exceed `newest`. */
  version(change: string, newest: number): number {
    this.#versions ??= new Map();
    const known = this.#versions.get(change);
    if (known !== undefined) return known;
    const recorded = this.#cursor.passed?.versions.get(change) ?? this.#recordVersion(change, newest);
    const version = Math.min(recorded, newest);
    if (recorded > newest) this.#cursor.passedSteps().isFromOtherCode = true;
    this.#versions.set(change, version);
    return version;
  }

  /** Abandons the workflow's code, whose open steps the node has withdrawn, and runs `code` instead. */
  cleanUp(code: () => Promise<void>): void {
    this.isCleaningUp = true;
    this.unawaited = new Unawaited();
    this.handlers?.abandon();
    this.conditions = this.handledSignals = this.races = undefined;
    this.hasNewHandler = this.#isCatchingUp = false;
    for (const step of this.open.keys()) this.#close(step);
    void this.#runCode(code);
  }

  /** Runs code that a replay skips. An exception stops the run: if the workflow caught it, its replay would differ. */
  guard<T>(make: () => T): T | undefined {
    try {
      return this.withoutSteps('the function of `w.run`', () => withRealTime(make));
    } catch (error) {
      this.stopAtException(error);
      return undefined;
    }
  }

  /** Stops the run if the code uses `w`. `what` names the code. */
  withoutSteps<T>(what: string, code: () => T): T {
    const outer = this.#stepless;
    this.#stepless = what;
    try {
      return code();
    } finally {
      this.#stepless = outer;
    }
  }

  /** Calls `end` now, or when the handlers of updates have answered. Returns true in the second case. */
  endAfterHandlers(verdict: 'done' | 'continued', end: () => void): boolean {
    const endLater = () => {
      try {
        if (!this.ending) end();
      } catch (error) {
        this.onException(error);
      }
    };
    if (this.handlers && currentScope() === this && this.handlers.hold(verdict, endLater)) return true;
    end();
    return false;
  }

  /** The first ending counts. Afterwards, the code's steps are ignored and never end. */
  finish(ending: Ending, result?: unknown): void {
    if (this.ending) return;
    this.ending = ending;
    this.hasCodeEnded = true;
    if (ending.verdict !== 'failed') this.hooks?.onEnd(result);
  }

  /** Ends the code. A rejection or a `StepError` fails the run, and any other exception stops it. */
  onException(error: unknown): void {
    if (this.#hasContinued) {
      const text = 'its code throws an exception after `w.continueAsNew`, so that exception is lost. Call that last';
      this.refuse(text, error instanceof Error ? lineOfCaller(error) : undefined, describeError(error, this.origin));
    }
    if (this.ending) return;
    const failure = failureOf(error);
    this.hooks?.onError(error);
    if (failure) {
      this.#onCodeEnd({ verdict: 'failed', reason: reasonOf(failure) });
    } else {
      this.hasCodeEnded = true;
      this.stopAtException(error);
    }
  }

  stop(reason: string): void {
    this.ending ??= { verdict: 'stopped', reason };
  }

  /** Stops the run at a mistake, also if its code has ended. Earlier code has gone on from the past, so this does too. */
  refuse(text: string, line: string | undefined, cause?: string): void {
    if (this.#hasStopped || this.isPast) return;
    this.ending = { verdict: 'stopped', reason: cause ? `${text}. ${cause}` : withLine(text, line ?? this.origin) };
  }

  /** Code that caught the refusal would take another path in a replay, so the run stops at once. */
  acceptsChange(text: string): boolean {
    if (!this.isPast) this.refuse(text, lineOfCaller(withDeepStack(() => new Error())));
    return this.isPast;
  }

  get wantsRejections(): boolean {
    return this.tracesSteps || this.unawaited.hasLostFailures;
  }

  onRejections(rejections: Rejected[]): void {
    for (const error of this.unawaited.findBugs(rejections)) {
      const [what, line] = error instanceof Error ? [error.name, lineOfCaller(error)] : ['an exception', undefined];
      const text = `its code threw ${what} in an async function that no code awaits. Catch it there, or fix its cause`;
      this.refuse(text, line, describeError(error, this.origin));
    }
  }

  stopAtException(error: unknown): void {
    if (this.ending) return;
    this.hooks?.onError(error);
    this.stop(`its code threw an exception after step ${this.stepCount}: ${describeError(error, this.program.code)}`);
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

  /** Compares what the code gives a step with what it gave before. */
  protected checkRecorded(entry: Entry, spec: StepSpec): void {
    if (entry.digest === undefined) return;
    const digest = digestOf(spec) ?? entry.digest;
    if (digest === entry.digest || (entry.revision ?? 0) !== this.#revisionOf(spec)) return;
    this.changedSteps ??= new ChangedSteps(this.history.concat(this.nextEvent ?? []), this.host.release);
    const cause = this.changedSteps.add(entry, digest);
    // Only the task of that function knows that it has to run.
    if (cause === 'mayRun' && this.isCut)
      this.changedSteps.functions.set(entry.step, this.#describeChange(spec, cause));
    else if (cause) this.stop(this.#describeChange(spec, cause));
    else this.onDoubt?.(this.#describeChange(spec));
  }

  #describeChange(spec: StepSpec, cause?: Cause): string {
    const line = lineOfCaller(withDeepStack(() => new Error()));
    return withLine(describeChange(spec, this.#revisionOf(spec), cause), line ?? this.origin);
  }

  #revisionOf(spec: StepSpec): number {
    return this.program.revisions.get(subjectOf(spec)) ?? 0;
  }

  /** The code has returned or continues as new, and the run waits for the steps that no code awaits. */
  get #isFinishing(): boolean {
    if (this.open.size === 0 || (this.ending?.verdict !== 'done' && this.ending?.verdict !== 'continued')) return false;
    this.#leftOver ??= new Set([...this.open].filter(([, step]) => step.use === 'unawaited').map(([number]) => number));
    return this.#leftOver.size > 0;
  }

  /** No code would read the signals and updates that arrive while the run is finishing. */
  #withdrawMessageWaits(): void {
    if (!this.#isFinishing) return;
    for (const [number, { spec }] of this.open) {
      if (!isForMessage(spec)) continue;
      this.#cursor.withdraw(number, spec);
      this.#close(number);
    }
  }

  #onDroppedStep(spec: StepSpec): void {
    if (!this.#hasContinued && !(this.isAfterEnd && currentScope() === this)) return;
    const [end, advice] = this.#hasContinued
      ? ['`w.continueAsNew`', 'Call `w.continueAsNew` last, outside of `try`']
      : ['it has returned', 'Await the promise that leads to it'];
    const text = `its code has ${spec.kind} '${subjectOf(spec)}' after ${end}, so that step never runs. ${advice}`;
    this.refuse(text, lineOfCaller(withDeepStack(() => new Error())));
  }

  get #hasStopped(): boolean {
    return this.ending?.verdict === 'stopped';
  }

  get #hasContinued(): boolean {
    return this.ending?.verdict === 'continued' && currentScope() === this;
  }

  #resumeBy(entry: Entry, isNew: boolean): void {
    this.lastEntry = entry;
    this.#isAssuming = false;
    this.isPast = !isNew && entry !== this.#unfinished;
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
      const result = await code();
      if (isCleanUp !== this.isCleaningUp || this.ending) return;
      this.endAfterHandlers('done', () => {
        this.hasCodeEnded = currentScope() === this;
        const body = resultJson(result, 'the result');
        this.#onCodeEnd({ verdict: 'done', body: body && checkSize(body, this.host.bodyMax, 'the result') }, result);
      });
    } catch (error) {
      if (isCleanUp === this.isCleaningUp) this.onException(error);
    }
  }

  /** Releases one condition at a time. Its code runs until it waits, before any predicate is evaluated again. */
  async #releaseConditions(task: Task | undefined): Promise<void> {
    for (let count = 0, hasReleased = true; hasReleased && this.conditions?.size && !this.ending; count++) {
      // Each delivery is short, so the watchdog does not notice conditions that release each other without end.
      if (count === stepsMax)
        return this.stop(`its conditions were released ${count} times after one event: look for an endless loop`);
      hasReleased = false;
      await deliver(this, () => {
        if (this.hasNewHandler && !this.#isCatchingUp && this.#mayResume(task)) this.#catchUp();
        for (const condition of this.conditions!) {
          if (hasReleased || this.#isCatchingUp || !this.#mayResume(task)) return;
          hasReleased = condition.release();
        }
      });
    }
  }

  /** The node ends a sleep of no time after it has delivered the signals that the run already has. */
  #catchUp(): void {
    this.hasNewHandler = false;
    this.#isCatchingUp = true;
    const spec = { kind: 'sleep', within: 0 };
    const entry = this.start(spec);
    const onEvent = () => {
      this.#isCatchingUp = false;
    };
    if (entry) this.open.set(entry.step, { spec, onEvent });
  }

  #onCodeEnd(ending: Ending, result?: unknown): void {
    if (this.ending) return;
    if (currentScope() === this) {
      this.finish(ending, result);
    } else {
      const line = lineOfFunction(this.program.code);
      this.#warnOfStandstill(line);
      this.stop(withLine('its code ended after it awaited something that is not a step', line));
    }
  }

  /** A worker cannot stop a run between its tasks, and the next event may never come. */
  #warnOfStandstill(line: string | undefined): void {
    if (this.ending || !this.firstAwaited) return;
    const text = 'a run cannot go on, because its code has awaited something that is not a step: use `w.step`';
    this.host.warn(this.name.split('/', 1)[0]!, withLine(text, line ?? this.origin), 'stalled_run');
  }

  /** The code had ended before its run was cancelled, so no handler is registered any more. */
  #skipCleanUp(cancellation: Entry): void {
    this.#close(this.#cursor.pass(cancellation).step);
    this.#leftOver = new Set();
    this.ending = { verdict: 'done' };
  }

  #recordVersion(change: string, newest: number): number {
    const spec = { kind: 'version', name: change, body: String(newest) };
    if (this.mayRecord() && !this.hasRecorded(spec)) {
      if (this.#cursor.isReplaying) return 0;
      const { history, givenCount } = this;
      if (this.#mayAssume && history.length === givenCount && givenCount > 1 && !history.at(-1)!.unfinished)
        this.#isAssuming = true;
      if (this.#isAssuming) return 0;
    }
    return Number(this.start(spec)?.body ?? newest);
  }

  #checkNew(spec: StepSpec): void {
    this.#checkWithdrawals();
    const repeated = this.#cursor.passed?.repeatedBy(spec);
    if (repeated) this.#mismatch(repeated, 'would repeat it as a later step');
    if (this.stepCount === stepsMax) this.stop(`it has ${stepsMax} steps: use continueAsNew to bound its history`);
    this.guard(() => checkSize(spec.body ?? '', this.host.bodyMax, 'the value'));
  }

  #checkWithdrawals(): void {
    const codeDoes = this.#cursor.rewindToUnpaired();
    if (codeDoes) this.#mismatch(this.expected!, codeDoes);
  }

  #newEntry(spec: StepSpec): Entry {
    const entry: Entry = { e: 'started', step: this.stepCount + 1, ...spec };
    if (spec.args !== undefined) entry.args = undefined;
    if (isPassive(spec)) {
      if (spec.within !== undefined) entry.due ??= this.present + spec.within;
      if (this.rules && isForMessage(spec)) entry.rules = this.rules;
      return entry;
    }
    const digest = digestOf(spec);
    if (digest === undefined) return entry;
    entry.digest = digest;
    entry.release = this.host.release;
    entry.revision = this.#revisionOf(spec) || undefined;
    if (this.changedSteps?.isRepeatedBy(spec, digest)) this.stop(this.#describeChange(spec, 'swapped'));
    return entry;
  }

  #seekStart(spec: StepSpec): Entry | undefined {
    return this.#cursor.seek(entry => isStartOf(entry, spec));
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
    const line =
      (currentScope() === this && lineOfCaller(withDeepStack(() => new Error()))) || lineOfFunction(this.program.code);
    const isAtSleep = codeDoes === 'has sleep' || isStartOf(entry, { kind: 'sleep' });
    const advice =
      isAtSleep && this.conditions?.size
        ? '. The timeout of a condition is a sleep: add or remove one only behind `w.version`'
        : '';
    this.stop(withLine(`its history has ${entryInWords(entry)}, where the code ${codeDoes}${advice}`, line));
  }
}
