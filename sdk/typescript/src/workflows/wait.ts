import { decodeReason } from '../error-details.js';
import { handled, StepError } from '../errors.js';
import { fromJson } from '../json-text.js';
import { Pending } from '../pending.js';
import type { Schema } from '../schema.js';
import { currentScope } from '../scope.js';
import { lineOfCaller, lineOfFunction, withDeepStack, withLine } from '../source-lines.js';
import { type User, userOf } from '../user.js';
import { requestOf } from './answers.js';
import type { Handling, OpenStep } from './cursor.js';
import type { Execution } from './execution.js';
import { type Entry, isForMessage, isPassive, type StepSpec, stepInWords } from './history.js';
import { EntryReader } from './notes.js';
import type { Race, RacedStep } from './race-watch.js';
import { hasReader } from './readers.js';
import type { Step } from './step.js';
import type { Awaitable } from './unawaited.js';

type Decide = (winner: Wait<unknown>) => void;

/** A step that waits for its outcome. It is not a native promise, because awaiting a withdrawn step starts it again. */
export class Wait<T> implements Step<T>, OpenStep, Awaitable, RacedStep {
  /** It is 0 if the run was over or cancelled before the start. */
  number = 0;
  isRead = false;
  hasMessage = false;
  isRaced = false;
  /** The `rules` of its last start. */
  rules: number | undefined;
  readonly handling: Handling | undefined;
  readonly trace: Error | undefined;
  readonly #execution: Execution;
  readonly #outcome = new Pending<T>();
  #state: 'open' | 'withdrawn' | 'ended' = 'open';
  #hasStarted = false;
  /** The deadline of a sleep, signal or update. */
  #due: number | undefined;
  /** The deadline by the rules of version 0.4. Histories of that version lack `due`. */
  #dueByOldRules: number | undefined;
  /** The time from which its end counts, and the position of the execution then. */
  #endedAt: { time: number; index: number; stepCount: number } | undefined;
  #error: StepError | undefined;
  #isAwaited = false;
  /** How often the code has asked for the value. */
  #readCount = 0;
  /** The promise that its `catch` has returned. */
  #caught: Promise<unknown> | undefined;
  #user: string | undefined;
  /** The open calls of `any` that contain this step. */
  #anys: Decide[] = [];
  /** The undecided calls of `Promise.race` and `Promise.any` that may withdraw it. */
  #races: Set<Race> | undefined;

  constructor(
    execution: Execution,
    readonly spec: StepSpec,
    private readonly schema?: Schema,
    /** It is the step of a handler of `w.onSignal`. */
    private readonly isOfHandler = false,
  ) {
    this.#execution = execution;
    this.handling = execution.handlers?.current;
    this.#start();
    if (execution.tracesSteps) this.trace = withDeepStack(() => new Error());
  }

  /** Resolves with the one of `entries` whose end counts first, and withdraws the others. */
  static any<K>(execution: Execution, entries: [K, Wait<unknown>][]): Promise<{ key: K; value: unknown }> {
    const { promise, resolve, reject } = new Pending<{ key: K; value: unknown }>();
    const steps = entries.map(([, step]) => step);
    const isInOrder = execution.lastEntry.since !== undefined;
    let ended: Wait<unknown> | undefined;
    for (const step of steps) {
      step.#read();
      step.#endIfOverdue();
      if (step.#endedAt && (!ended || (isInOrder && step.#hasEndedBefore(ended)))) ended = step;
    }
    const decide: Decide = first => {
      for (const step of steps) step.#leave(decide);
      const [key, winner] = entries.find(([, step]) => step === first) ?? entries[steps.indexOf(ended!)]!;
      winner.#readValue();
      winner.#outcome.promise.then(value => resolve({ key, value }), reject);
    };
    if (ended && !(isInOrder && steps.some(step => step.#mayCountBefore(ended)))) {
      decide(ended);
      return promise;
    }
    for (const step of steps) {
      if (!ended || isPassive(step.spec)) step.#resume();
      step.#anys.push(decide);
    }
    if (!ended) return promise;
    const standIn = ended.#startStandIn();
    standIn.#anys.push(decide);
    steps.push(standIn);
    return promise;
  }

  get use(): OpenStep['use'] {
    if (isPassive(this.spec) || this.spec.detached || this.isRaced) return undefined;
    const isOnlyCaught = this.readerCount === 1 && this.#caught && !hasReader(this.#caught);
    return this.isRead && !isOnlyCaught ? 'awaited' : 'unawaited';
  }

  get readerCount(): number {
    return this.#readCount + this.#anys.length;
  }

  get user(): User | undefined {
    return userOf(this.#user);
  }

  get [Symbol.toStringTag](): 'Step' {
    return 'Step';
  }

  // biome-ignore lint/suspicious/noThenProperty: a step is meant to be awaited.
  then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    const execution = this.#execution;
    this.#read();
    this.#readValue();
    if (this.#state === 'ended' || execution.mayRecord()) {
      this.#isAwaited = true;
      this.#endIfOverdue();
      this.#resume();
    } else if (execution.misuse && execution.attemptCount > 0) {
      // The function of a step would wait here for ever.
      return handled(Promise.reject(execution.misuse).then(onValue, onError));
    }
    return this.#outcome.promise.then(onValue, onError);
  }

  catch<B = never>(onError?: ((error: unknown) => B | PromiseLike<B>) | null): Promise<T | B> {
    const caught = this.then(undefined, onError);
    this.#caught = caught;
    return caught;
  }

  finally(onEnd?: (() => void) | null): Promise<T> {
    return this.then().finally(onEnd);
  }

  enterRace(race: Race): unknown {
    race.steps.push(this);
    // biome-ignore lint/suspicious/noThenProperty: the race calls it in the job in which it would call that of the step.
    return { then: (onValue: () => void, onError: () => void) => this.#joinRace(race, onValue, onError) };
  }

  leaveRace(race: Race): void {
    const execution = this.#execution;
    // A promise that other code shares may decide the race outside of this run's deliveries.
    if (this.#races?.delete(race) && currentScope() === execution && execution.open.has(this.number))
      this.#withdrawIfUnused();
  }

  /** Does nothing if the step has ended. */
  withdraw(): void {
    if (this.#state !== 'open') return;
    this.#state = 'withdrawn';
    this.#execution.withdraw(this.number);
  }

  onEvent(event: Entry): void {
    const { kind, name = '' } = this.spec;
    if (kind === 'sleep') {
      this.#succeed(undefined);
    } else if (this.#isForMessage && event.end === 'timed_out') {
      this.#onTimeout();
    } else if (event.end !== 'done') {
      const code = event.end === 'timed_out' ? 'timeout' : event.rejected ? 'rejected' : 'failed';
      const { text, detail } = decodeReason(event.reason ?? `${stepInWords(this.spec)} has failed`);
      this.#fail(new StepError(text, name, code, detail));
    } else if (this.#isForMessage) {
      this.#onMessage(event);
    } else {
      try {
        this.#succeed(fromJson(event.body));
      } catch {
        this.#fail(new StepError(`the reply of '${name}' is not JSON`, name, 'failed'));
      }
    }
  }

  get #isForMessage(): boolean {
    return isForMessage(this.spec);
  }

  // Code without a limit does not expect `undefined`, although an earlier release may have recorded a limit.
  #onTimeout(): void {
    const execution = this.#execution;
    if (this.spec.within !== undefined) {
      this.#succeed(undefined);
    } else if (execution.hasGoneOnWithout(this.spec)) {
      const text = `its history has gone on after a timeout of ${stepInWords(this.spec)}, for which the code has no \`within\``;
      execution.stop(withLine(`${text}. Keep the limit for open runs with \`w.version\``, execution.origin));
    } else {
      this.#due = this.#dueByOldRules = undefined;
      this.#start();
    }
  }

  // A sender's mistake must not fail the run. The invalid message stays in the history, and the wait goes on.
  #onMessage(event: Entry): void {
    const execution = this.#execution;
    const { kind, name = '' } = this.spec;
    try {
      const reading = new EntryReader(execution, event, kind as 'signal' | 'update', name, {
        schema: this.schema,
      }).read();
      if (reading?.error) {
        if (kind === 'update') requestOf(execution, name, event).refuse(reading.error.message);
        else if (!execution.expected) execution.logLines.push(`skipped a signal '${name}': ${reading.error.message}`);
        this.#start();
      } else if (reading) {
        this.#user = event.user;
        this.hasMessage = true;
        if (!this.isOfHandler) execution.races?.onMessage(this);
        if (kind === 'signal' && !this.#isAwaited && !this.#races?.size) execution.unawaited.onSignal(this);
        this.#succeed(kind === 'update' ? requestOf(execution, name, event, reading.value) : reading.value);
      }
    } catch (error) {
      execution.stopAtException(error);
    }
  }

  /** A step that starts again keeps its deadline. */
  #nextSpec(): StepSpec {
    const due = this.#due;
    if (!this.#hasStarted) return this.spec;
    if (due === undefined) return { ...this.spec, within: undefined };
    if (this.spec.until) return { ...this.spec, until: due };
    return { ...this.spec, within: Math.max(due - this.#execution.present, 1), due };
  }

  #start(): void {
    const execution = this.#execution;
    if (this.spec.kind === 'signal' && !this.isOfHandler && execution.handledSignals?.has(this.spec.name!))
      this.#stopAtAwait('already has a handler: remove that first, or use `w.condition`');
    const isExcluded = execution.handlers?.excludes(this.spec, this.handling);
    const entry = isExcluded ? undefined : execution.start(this.#nextSpec());
    this.number = entry?.step ?? 0;
    this.rules = entry?.rules;
    this.#state = 'open';
    if (!entry) return;
    // The recorded limit counts, since the code's may have changed after the node set its timer.
    if (!this.#hasStarted && isPassive(this.spec) && (entry.within || entry.kind === 'sleep')) {
      this.#dueByOldRules = entry.until || execution.lastEntry.at! + (entry.within ?? 0);
      this.#due = entry.until || entry.due || this.#dueByOldRules;
    }
    this.#hasStarted = true;
    execution.open.set(entry.step, this);
  }

  #read(): void {
    this.isRead = true;
    if (this.#error) this.#execution.unawaited.onFailureRead(this.#error, this.#execution.stepCount);
  }

  #readValue(): void {
    this.#readCount++;
    this.#execution.unawaited.onValueRead(this);
  }

  #hasEndedBefore(other: Wait<unknown>): boolean {
    const [mine, theirs] = [this.#endedAt!, other.#endedAt!];
    return (mine.time - theirs.time || mine.index - theirs.index) < 0;
  }

  /** The node has ordered only the steps that were open when `ended` ended. */
  #mayCountBefore(ended: Wait<unknown>): boolean {
    const { time, stepCount } = ended.#endedAt!;
    const mayBeEarlier = this.#isForMessage || (this.spec.kind === 'sleep' && (this.#due ?? this.spec.until)! < time);
    const hasStartedLater = this.number === 0 || this.number > stepCount;
    return mayBeEarlier && (this.#state === 'withdrawn' || (this.#state === 'open' && hasStartedLater));
  }

  /** Only the node knows whether an earlier message waits. It compares that with a sleep that stands for this ended step. */
  #startStandIn(): Wait<unknown> {
    const standIn = new Wait(this.#execution, { kind: 'sleep', within: 1, due: this.#endedAt!.time });
    standIn.#read();
    return standIn;
  }

  #joinRace(race: Race, onValue: () => void, onError: () => void): void {
    // A wait that is new or was withdrawn may have missed a message that came before this step ended.
    const mayHaveMissed = (other: Wait<unknown>) => other.rules && other.#mayCountBefore(this as Wait<unknown>);
    if (this.#state === 'ended' && !this.hasMessage && (race.steps as Wait<unknown>[]).some(mayHaveMissed)) {
      this.#read();
      const standIn = this.#startStandIn();
      standIn.#races = new Set([race]);
      race.steps.push(standIn);
      void standIn.#outcome.promise.then(() => this.then(onValue, onError));
      return;
    }
    const wasAwaited = this.#isAwaited;
    void this.then(onValue, onError);
    if (!this.rules || this.#state !== 'open') return;
    this.#isAwaited = wasAwaited;
    this.#races ??= new Set();
    this.#races.add(race);
    if (race.isOver) this.leaveRace(race);
  }

  #leave(decide: Decide): void {
    this.#anys = this.#anys.filter(other => other !== decide);
    this.#withdrawIfUnused();
  }

  #withdrawIfUnused(): void {
    if (!this.#isAwaited && this.#anys.length === 0 && !this.#races?.size) this.withdraw();
  }

  // Without `since`, the node does not order the events, and a sleep that is overdue must win against waiting signals.
  #endIfOverdue(): void {
    const { lastEntry, now } = this.#execution;
    if (this.#state !== 'withdrawn' || this.spec.kind !== 'sleep' || lastEntry.since !== undefined) return;
    if (now >= this.#dueByOldRules!) this.#succeed(undefined);
  }

  #resume(): void {
    const execution = this.#execution;
    // Starting such a step again would also resume the cancelled code. Version 0.4 did so if its last start was ignored.
    if (this.#state === 'open' && execution.isCleaningUp && !execution.open.has(this.number)) {
      if (this.number === 0 && this.#hasStarted && execution.hasRecorded(this.spec)) this.#start();
      else this.#stopAtAwait('the cancellation has withdrawn: start a new step');
    }
    if (this.#state !== 'withdrawn') return;
    if (isPassive(this.spec)) this.#start();
    else this.#stopAtAwait('`w.any` has withdrawn: use Promise.race to leave the losers running');
  }

  #stopAtAwait(cause: string): void {
    const line = lineOfCaller() ?? lineOfFunction(this.#execution.program.code);
    this.#execution.stop(withLine(`its code awaits ${stepInWords(this.spec)}, which ${cause}`, line));
  }

  #succeed(value: unknown): void {
    this.#outcome.resolve(value as T);
    this.#end();
  }

  #fail(error: StepError): void {
    this.#error = error;
    if (!this.spec.detached) this.#execution.unawaited.onFailure(this, error);
    if (this.isRead) this.#read();
    // `isRead` already says whether the code awaits the step itself.
    handled(this.#outcome.promise);
    this.#outcome.reject(error);
    this.#end();
  }

  #end(): void {
    const { now, matched, stepCount } = this.#execution;
    this.#state = 'ended';
    this.#endedAt = { time: Math.min(now, this.#due ?? now), index: matched, stepCount };
    for (const decide of this.#anys) decide(this as Wait<unknown>);
  }
}
