// Takes one generated workflow through a generated history of faults and commands.

import {
  type IdReuse,
  PosthornError,
  type RunDescription,
  reject,
  type StepContext,
  type StepDescription,
  type UndoContext,
} from 'posthorn';
import { type TestNode, type TestOptions, testNode } from 'posthorn/testing';
import { checkDiary, checkLocks, diaryKind, type Note, notesOf } from './diary.js';
import { bankKind, inquiry, type Numbered, nudge, sagaKind, type World } from './interpreter.js';
import { Ledger, type Request } from './ledger.js';
import { MessageLedger } from './messages.js';
import { addStyles, Dice, generate, type Program } from './program.js';

const faultPoints = [
  'publish.received',
  'publish.accepted',
  'batch.sent',
  'commit.begun',
  'commit.all_written',
  'commit.done',
  'commit.handed_over',
  'commit.answered',
  'turn.taken',
  'turn.handled',
  'turn.finished',
  'arrived',
];
/** This is longer than a run waits for a cancelled step. */
const longDelay = 70_000;
/** An ended run is kept for seven days. */
const pastRetention = 8 * 86_400_000;

export class History implements World {
  hasBug = true;
  isDeployed = false;
  readonly log: string[] = [];
  readonly #dice: Dice;
  readonly #code: Program;
  readonly #ledger: Ledger;
  readonly #messages: MessageLedger;
  readonly #updates: number[] = [];
  readonly #bank;
  readonly #diary;
  readonly #saga;
  #node!: TestNode;
  #effectsBeforeReset = new Map<string, number>();
  #isHistoryWhole = true;
  #lastRound = 0;
  #isOutage = false;
  #hasLostWorker = false;
  #faultCount = 0;
  #faultEndsAt = 0;
  #busyUntil = 0;
  /** These requests have their effects even if their worker dies. */
  #inFlight: { at: number; land: () => void }[] = [];

  constructor(
    private readonly options: TestOptions & { seed: number },
    private readonly seen = new Map<string, number>(),
  ) {
    this.#dice = new Dice(options.seed);
    const styles = new Dice(options.seed + 2 ** 31);
    this.#code = addStyles(generate(this.#dice), styles);
    this.#ledger = new Ledger(this.#code);
    this.#messages = new MessageLedger(this.#ledger.broken);
    this.#bank = bankKind(this.#dice, this);
    this.#diary = diaryKind(styles);
    this.#saga = sagaKind(this.#code, this.#dice, this, { bank: this.#bank, diary: this.#diary });
    this.log.push(JSON.stringify({ ...this.#code, statements: undefined }));
    this.log.push(...this.#code.statements.map((one, id) => `${id}: ${JSON.stringify(one)}`));
  }

  /** Returns the broken promises. */
  async play(): Promise<string[]> {
    const dice = this.#dice;
    const log = (text: string) => this.#note(text.split('\n')[0]!);
    const tuning = {
      checkReplay: dice.oneIn(2),
      cache: dice.oneIn(4) ? { runs: 1 } : {},
      concurrency: dice.oneIn(4) ? { steps: 1 } : {},
    };
    // A retry needs the code, and so may wait a minute for the lost workers of its release after each restart.
    this.#node = await testNode(this.#kinds(), { ...this.options, ...tuning, log, timeout: '5m' });
    try {
      if (dice.oneIn(3)) await this.#node.startWorker();
      await this.#start();
      for (let left = 3 + dice.below(20); left > 0; left--) {
        await this.#node.advance(dice.below(dice.oneIn(3) ? 10 : 1500));
        await this.#disturb();
      }
      this.#isOutage = false;
      for (let retries = dice.below(3); retries > 0; retries--) {
        await this.#settle(false);
        await (dice.oneIn(3) ? this.#reset() : this.#retry());
      }
      await this.#settle(true);
      // A step that was forgotten would now be attempted.
      await this.#node.advance('5s');
      await this.#audit(true);
      await this.#checkMessages();
      this.#ledger.checkAtEnd();
      if (!this.options.nodes) await this.#checkErasure();
      this.#note(await this.#node.fingerprint());
    } catch (error) {
      this.#ledger.broken.add(String(error));
    }
    await this.#node.close();
    return [...this.#ledger.broken];
  }

  nextRound(): number {
    return ++this.#lastRound;
  }

  nextDelay(): number {
    const delay = this.#dice.oneIn(4) ? longDelay : this.#dice.below(5000);
    this.#busyUntil = Math.max(this.#busyUntil, this.#node.now + delay);
    return delay;
  }

  onSuccess(request: Request, result: Request): void {
    this.#ledger.onSuccess(request, result);
  }

  onFailure(request: Request): void {
    this.#ledger.onFailure(request);
  }

  onSignal({ number }: Numbered): void {
    this.#messages.received.add(number);
  }

  cleanUp(body: Request): void {
    this.#landRequests();
    this.#count(body.id === 0 ? 'clean-ups' : 'clean-ups of children');
    this.#ledger.onCleanup(body);
    if (this.#isOutage) throw new Error('no connection');
  }

  async attempt(context: StepContext, request: Request): Promise<Request> {
    const { key, signal, stepKey } = context as UndoContext;
    const decide = () => this.#ledger.decide(key, request, !this.#dice.oneIn(10));
    this.#landRequests();
    this.#note(`attempt ${JSON.stringify(request)} ${key}`);
    this.#ledger.onAttempt(key, request, stepKey);
    const attemptsLeft = request.isUndo ? 1 : this.#code.statements[request.id]!.attempts - context.attempts - 1;
    // A lost attempt does not count against the limit.
    if (attemptsLeft < 0 && this.#faultCount === 0 && !this.#hasLostWorker)
      this.#ledger.report('a step has too many attempts', request);
    if (attemptsLeft === 0) this.#count("last attempts by a step's own limit");
    if (this.#isOutage || this.#dice.oneIn(5)) throw new Error('no connection');
    if (this.#code.statements[request.id]!.op === 'slowStep' && !request.isUndo) await this.#takeTime(signal, decide);
    if (!decide()) throw reject('refused');
    if (this.#dice.oneIn(12)) await this.#killWorker();
    if (this.#dice.oneIn(6)) throw new Error('the reply was lost');
    return request;
  }

  async #takeTime(signal: AbortSignal, land: () => void): Promise<void> {
    const node = this.#node;
    const delay = this.nextDelay();
    this.#note(`it takes ${delay} ms`);
    if (this.#dice.oneIn(3)) return node.sleep(delay, signal);
    const faults = () => this.#faultCount + node.faultPointsReached;
    const before = node.now < this.#faultEndsAt && this.options.nodes ? -1 : faults();
    if (delay < longDelay) this.#inFlight.push({ at: node.now + delay, land });
    await node.sleep(delay);
    // Nothing is promised for a lost attempt that goes on for more than 20 s.
    if (delay === longDelay && faults() !== before) throw new Error('the request has expired');
  }

  #landRequests(): void {
    for (const { at, land } of this.#inFlight) if (at <= this.#node.now) land();
    this.#inFlight = this.#inFlight.filter(({ at }) => at > this.#node.now);
  }

  async #disturb(): Promise<void> {
    const choice = this.#dice.below(16);
    if (choice === 0) this.#isOutage = !this.#isOutage;
    else if (choice === 1) await this.#sendSignal();
    else if (choice === 2) await this.#joinWithSignal();
    else if (choice === 3 && this.#dice.oneIn(2)) await this.#cancel();
    else if (choice === 4 || choice === 5) await this.#retry();
    else if (choice === 6 || choice === 7) await this.#breakNode();
    else if (choice === 8 || choice === 9) await this.#breakWorker();
    else if (choice === 10 || choice === 11) await this.#sendUpdate();
    else if (choice === 12 && this.#dice.oneIn(2)) await this.#reset();
    else if (choice === 13) await (this.#code.isReplaced ? this.#replace() : this.#joinWithSignal());
  }

  async #start(): Promise<void> {
    if (!this.#dice.oneIn(3)) return void (await this.#node.start(this.#saga, '0', { id: 0, round: 0 }));
    if (this.#dice.oneIn(2)) await this.#breakNode();
    if ((await this.#startWithSignal(0, 'join')) !== 'started')
      this.#messages.report('the first start has not started a run', 1);
  }

  async #sendSignal(): Promise<void> {
    const number = this.#messages.nextNumber();
    await this.#run(0).signal(nudge, { number });
    this.#messages.onSignal(number, true);
    this.#note(`signal ${number}: sent`);
  }

  /** Returns "started", "joined" or the refusal. The run's own input has the variant 0. */
  async #startWithSignal(variant: number, reuse: IdReuse): Promise<string> {
    const number = this.#messages.nextNumber();
    const send = (timeout?: number) =>
      this.#node
        .signalWithStart(
          this.#saga,
          '0',
          { id: 0, round: variant },
          nudge,
          { number },
          { reuse, key: `${number}`, timeout },
        )
        .then(run => (run.started ? 'started' : 'joined'), refusal);
    const early = await send(100_000).catch(ignoring('timeout'));
    // A signal waits while its run is stopped.
    if (early === undefined) await this.#retry();
    const outcome = early ?? (await send());
    const isAccepted = outcome === 'started' || outcome === 'joined';
    this.#messages.onSignal(number, isAccepted);
    this.#note(`signal ${number}: ${outcome}`);
    if (isAccepted) this.#count(`signals that ${outcome} a run`);
    return outcome;
  }

  async #joinWithSignal(): Promise<void> {
    const [variant, reuse] = [this.#dice.below(2), this.#dice.pick(['join', 'refuse'] as const)];
    const outcome = await this.#startWithSignal(variant, reuse);
    if (outcome.startsWith('the run has ended')) return;
    const mustRefuse = variant !== 0 && reuse === 'refuse';
    if (mustRefuse) this.#count('refused starts');
    if (!outcome.includes(mustRefuse ? 'exists with another input' : 'joined'))
      this.#ledger.broken.add('a start has ignored its policy');
  }

  async #replace(): Promise<void> {
    const run = (await this.#describe(0))!;
    // A completed run waits for an undo that was retried.
    if (isActive(run) || run.waits_for.length > 0) return;
    await this.#audit(false);
    const mustStart = run.state !== 'compensation_failed';
    if (mustStart) {
      this.#count('replaced runs');
      this.#isHistoryWhole = false;
      this.#ledger.onReplacement(this.#lastRound);
      this.#messages.beforeErasure(run);
    }
    if (((await this.#startWithSignal(0, 'new')) === 'started') !== mustStart)
      this.#ledger.broken.add('a start has ignored its policy');
  }

  /** Returns undefined if the update is still open, or was lost. */
  async #askUpdate(number: number, timeout: number): Promise<string | undefined> {
    const reply = await this.#run(0)
      .update(inquiry, { number }, { key: `${number}`, timeout })
      .catch(refusal)
      .catch(ignoring('timeout', 'unavailable'));
    this.#note(`update ${number}: ${reply}`);
    if (reply !== undefined) this.#messages.onReply(number, `${reply}`);
    return typeof reply === 'number' ? 'answered' : reply;
  }

  async #sendUpdate(): Promise<void> {
    if (this.#updates.length === 0 || !this.#dice.oneIn(4)) this.#updates.push(this.#messages.nextNumber());
    await this.#askUpdate(this.#updates.at(-1)!, 50);
  }

  async #checkMessages(): Promise<void> {
    for (const number of this.#updates) {
      const reply = await this.#askUpdate(number, 60_000);
      if (reply) this.#count(`updates: ${reply}`);
      else this.#messages.report('an update is never answered', number);
    }
    const run = (await this.#describe(0))!;
    await this.#checkSignals(run);
    this.#messages.checkUpdates(run, this.#isHistoryWhole);
    this.#messages.beforeErasure(run);
  }

  async #checkSignals(run: RunDescription | undefined): Promise<void> {
    const letters = await this.#node.deadLetters(this.#saga);
    this.#note(`the dead letters are ${JSON.stringify(letters.map(letter => letter.body))}`);
    this.#messages.onDeadLetters(letters);
    this.#messages.checkSignals(run);
  }

  async #checkErasure(): Promise<void> {
    await this.#node.stopWorker();
    await this.#node.restart({ downFor: pastRetention });
    await this.#node.advance(pastRetention + 5000);
    await this.#node.startWorker();
    if (!(await this.#describe(0))) {
      this.#count('erased runs');
      await this.#checkSignals(undefined);
    }
    const run = await this.#node.start(this.#saga, '0', { id: 0, round: 0 }).catch(ignoring('rejected'));
    if (run?.started) this.#ledger.broken.add('a name has started a second run');
  }

  async #reset(): Promise<void> {
    const step = 1 + this.#dice.below((await this.#describe(0))!.step_count);
    const plan = await this.#run(0).planReset(step).catch(ignoring('rejected'));
    if (!plan) return this.#count('refused resets');
    await this.#audit(false);
    const { steps } = (await this.#describe(0))!;
    const effects = new Map<string, number>();
    for (const { number, kind, name, same_key } of plan.repeated) {
      if (same_key || name === 'clean-up' || name === 'diary/1') continue;
      const request = requestOf(steps[number - 1]!);
      this.#ledger.onRepeat(request);
      if (kind === 'function') effects.set(name, this.#ledger.call(request).effects);
    }
    this.#isHistoryWhole = false;
    if (this.#dice.oneIn(4)) await this.#breakNode();
    if (
      await this.#run(0)
        .reset(plan)
        .then(() => '', refusal)
    )
      return;
    // The plan has named these as dropped. The run owes them again only when its code has registered them anew.
    for (const { number, type } of plan.dropped_compensations) {
      if (type === null) this.#ledger.call(requestOf(steps[number - 1]!)).hasStopped = false;
    }
    this.#count(step === 1 ? 'resets to the beginning' : 'resets to a later step', JSON.stringify(plan));
    if (plan.redelivered > 0) this.#count('resets that redeliver');
    this.#effectsBeforeReset = effects;
  }

  async #breakNode(): Promise<void> {
    const [node, dice] = [this.#node, this.#dice];
    await node.advance(Math.max(this.#faultEndsAt - node.now, 0));
    const how = dice.pick(['restart', 'crash', 'pause', 'isolate'] as const);
    const { nodes = 1 } = this.options;
    const fault = { node: 1 + dice.below(nodes), downFor: dice.below(3000 * nodes) };
    this.#count('faults of nodes', `${how} ${JSON.stringify(fault)}`);
    this.#faultCount++;
    if (nodes === 1 && (how === 'pause' || how === 'isolate'))
      return node.failAt(dice.pick(faultPoints), 1 + dice.below(6));
    this.#faultEndsAt = node.now + fault.downFor;
    await node[how](fault);
  }

  async #breakWorker(): Promise<void> {
    if (!this.#dice.oneIn(4)) return this.#killWorker();
    this.#count('deploys');
    this.#hasLostWorker = true;
    this.isDeployed = true;
    await this.#node.deploy(this.#kinds());
  }

  #kinds() {
    return [this.#saga, this.#bank, this.#diary];
  }

  #killWorker(): Promise<void> {
    this.#count('killed workers');
    this.#hasLostWorker = true;
    return this.#node.killWorker({ downFor: this.#dice.below(3000) });
  }

  async #cancel(): Promise<void> {
    await this.#describe(0);
    this.#count('cancels');
    await this.#run(0).cancel().catch(ignoring('rejected'));
  }

  async #retry(): Promise<void> {
    const run = (await this.#describe(0))!;
    const { state } = run;
    if (state === 'stopped') this.hasBug = false;
    else if (state.endsWith('failed')) {
      await this.#audit(false);
      this.#messages.beforeRetry(run);
      this.#isHistoryWhole = false;
    } else return;
    this.#count(`retries of ${state}`);
    await this.#run(0).retry().catch(ignoring('rejected'));
  }

  async #settle(isFinal: boolean): Promise<void> {
    for (let pass = 1; pass <= 60; pass++) {
      await this.#node.advance(1500 * pass);
      const isQuiet = !isFinal || this.#node.now > this.#busyUntil + 1000;
      const runs = await this.#describeAll();
      if (runs.get(0)!.state === 'stopped') await this.#retry();
      if (isQuiet && ![...runs.values()].some(isActive)) return;
    }
  }

  /** A retry erases what a run has named, so an audit precedes each. */
  async #audit(isFinal: boolean): Promise<void> {
    const runs = await this.#describeAll();
    for (const step of [...runs.values()].flatMap(run => run.unknown_outcomes)) {
      this.#count('unknown outcomes');
      this.#ledger.call(requestOf(step)).isUnknown = true;
    }
    const entries = (await this.#node.state<{ entries: Request[] }>(this.#bank, '1'))?.entries ?? [];
    this.#note(`the bank has ${JSON.stringify(entries)}`);
    this.#landRequests();
    this.#ledger.onBankEntries(entries);
    if (isFinal) {
      this.#count(runs.get(0)!.state);
      const notes = (await this.#node.state<{ notes: Note[] }>(this.#diary, '1'))?.notes ?? [];
      this.#note(`the diary has ${JSON.stringify(notes)}`);
      checkDiary(this.#ledger, notes, [...runs.values()].flatMap(notesOf));
    }
    for (const [id, run] of runs) {
      this.#note(runInWords(run));
      // A run that is cancelled before a worker has seen it has no round.
      const body = { id, round: roundOf(run) ?? this.#lastRound + 1 };
      if (!isActive(run)) this.#auditEnded(body, run);
      else if (isFinal) this.#ledger.report('a run does not end', body);
    }
  }

  #auditEnded(body: Request, run: RunDescription): void {
    const ledger = this.#ledger;
    const named = new Set(run.failed_compensations.map(step => requestOf(step).id));
    if ((named.size === 0) === (run.state === 'compensation_failed'))
      ledger.report('a state hides a failed compensation', body);
    // A run that completes after an undo was given up has the state `compensation_failed`.
    const hasCompleted = !run.failure;
    if (hasCompleted) this.#auditCompleted(body, run, named);
    else ledger.checkUndone(body, named);
    for (let round = 1; body.id === 0 && round < body.round; round++) ledger.checkUndone({ id: 0, round });
    const hasReturned = hasCompleted || run.state === 'failed';
    if (hasReturned) ledger.checkCleanup(body, false);
    const hasCleanedUp = run.state === 'cancelled' && this.#isHistoryWhole && !run.failure?.includes('was skipped');
    if (hasCleanedUp || hasReturned) checkLocks(ledger, body, notesOf(run));
    for (const step of run.steps) this.#auditStep(body, run, step);
  }

  #auditCompleted(body: Request, run: RunDescription, named: ReadonlySet<number>): void {
    const kept = run.steps.filter(({ kind, state }) => state === 'done' && (kind === 'function' || kind === 'ask'));
    // After a late reply, the run waits for its undo.
    if (run.waits_for.length === 0)
      this.#ledger.checkKept(body, new Set([...named, ...kept.map(step => requestOf(step).id)]));
    if (this.#code.hasHandlers && this.#isHistoryWhole) this.#messages.checkHandlers(run);
  }

  #auditStep(body: Request, run: RunDescription, step: StepDescription): void {
    const [ledger, isDone] = [this.#ledger, step.state === 'done'];
    const isCleanup = step.kind === 'on_cancel' && this.#code.statements[body.id]!.cleansUp;
    if (isCleanup && run.state === 'cancelled' && (isDone || this.#isHistoryWhole))
      ledger.checkCleanup(body, !run.failure?.includes('was skipped'));
    if (!this.#code.isReplaced && step.failure?.includes('another input'))
      ledger.report('a retry or a reset counts as a reused id', body);
    const before = this.#effectsBeforeReset.get(step.name);
    if (step.kind !== 'function' || !isDone || run.state !== 'completed' || before === undefined) return;
    this.#count('effects that a reset repeated');
    if (ledger.call(requestOf(step)).effects === before) ledger.report('a reset has kept a key', requestOf(step));
  }

  async #describeAll(): Promise<Map<number, RunDescription>> {
    const bodies = [0, ...this.#code.statements.flatMap(({ op, parts }) => (op === 'child' ? parts : []))];
    const runs = await Promise.all(bodies.map(body => this.#describe(body)));
    return new Map(runs.flatMap((run, index) => (run ? [[bodies[index]!, run]] : [])));
  }

  async #describe(id: number): Promise<RunDescription | undefined> {
    const run = await this.#run(id).describe({ count: 1000 }).catch(ignoring('not_found'));
    if (run?.state !== 'stopped') return run;
    const round = roundOf(run) ?? 0;
    if (run.problem?.includes('a bug')) this.#ledger.call({ id: 1, round }).hasStopped = true;
    else this.#ledger.report(`a run has stopped without a bug: ${run.problem}`, { id, round });
    return run;
  }

  #run(body: number) {
    return this.#node.run(this.#saga, `${body}`);
  }

  #count(what: string, detail = ''): void {
    this.seen.set(what, (this.seen.get(what) ?? 0) + 1);
    this.#note(`${what} ${detail}`);
  }

  #note(text: string): void {
    this.log.push(`${this.#node?.now % 1_000_000} ${text}`);
  }
}

function isActive({ state }: RunDescription): boolean {
  return state === 'running' || state === 'compensating' || state === 'stopped';
}

function roundOf(run: RunDescription): number | undefined {
  return run.steps[0] && Number(run.steps[0].result?.body);
}

function requestOf(step: StepDescription): Request {
  const input = step.input?.body as Request;
  if (step.kind === 'child') return { ...input, id: input.id - 1 };
  return step.name === 'bank/1' ? input : JSON.parse(step.name);
}

function runInWords({ name, state, failure, steps }: RunDescription): string {
  const lines = steps.map(step =>
    [
      step.number,
      step.kind,
      step.name,
      JSON.stringify(step.input?.body),
      step.state,
      step.late_outcome,
      step.failure?.split('\n')[0],
    ].join(' '),
  );
  return [`${name} is ${state}: ${failure?.split('\n')[0]}`, ...lines].join('\n    ');
}

function refusal(error: unknown): string {
  if (error instanceof PosthornError && error.code === 'rejected') return error.message;
  throw error;
}

function ignoring(...codes: string[]): (error: unknown) => undefined {
  return error => {
    if (!(error instanceof PosthornError && codes.includes(error.code))) throw error;
  };
}
