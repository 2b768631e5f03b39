import { type Entry, isEvent, type StepSpec, stepInWords } from './history.js';
import { PassedSteps } from './passed-steps.js';

/** One call of a handler of `w.onUpdate`. */
export interface Handling {
  readonly update: string;
}

export interface OpenStep {
  readonly spec: StepSpec;
  readonly number?: number;
  /** How the code uses a function, call or child that has not lost a race. Any other step has none. */
  readonly use?: 'awaited' | 'unawaited' | undefined;
  /** The stack of its start. Only a replay that looks for the line has it. */
  readonly trace?: Error | undefined;
  /** The handler of an update that has started it. */
  readonly handling?: Handling | undefined;
  onEvent(event: Entry): void;
}

/** An estimate of the memory for an entry without its bodies. */
const entrySize = 200;

/** The position of an execution in its history. The code must repeat the entries after it, and then appends its own. */
export class Cursor {
  /** The steps that wait for an event, by their numbers. */
  readonly open = new Map<number, OpenStep>();
  matched = 0;
  size = 0;
  stepCount = 0;
  /** It is made on demand, since most runs have no guard. */
  passed: PassedSteps | undefined;
  /** The steps that only the code, or only the history, has withdrawn since the last event. */
  #unpaired: Map<number, { index: number; codeDoes: string }> | undefined;

  constructor(readonly history: Entry[]) {}

  /** The entry that the code must repeat next. There is none after the replay. */
  get expected(): Entry | undefined {
    return this.history[this.matched];
  }

  get isReplaying(): boolean {
    return this.matched < this.history.length || Boolean(this.#unpaired?.size);
  }

  isCancellation(entry: Entry): boolean {
    return isEvent(entry) && this.open.get(entry.step)?.spec.kind === 'on_cancel';
  }

  passedSteps(): PassedSteps {
    this.passed ??= new PassedSteps(this.history, entry => this.isCancellation(entry));
    return this.passed;
  }

  /** Passes the entries before one that `matches`, if that is allowed. Returns the next entry in any case. */
  seek(matches: (entry: Entry) => boolean, isIdle = false): Entry | undefined {
    while (this.expected && !matches(this.expected)) {
      if (this.#passWithdrawal(this.expected)) continue;
      const found = this.passedSteps().find(this.matched, matches, isIdle);
      for (const entry of this.history.slice(this.matched, found))
        if (this.pass(entry).e === 'started') this.passedSteps().add(entry);
      break;
    }
    return this.expected;
  }

  pass(entry: Entry): Entry {
    this.history[this.matched++] = entry;
    if (entry.e === 'started') this.stepCount++;
    this.size += entrySize + (entry.body?.length ?? 0) + (entry.reason?.length ?? 0) + (entry.note?.length ?? 0);
    return entry;
  }

  /** Matches or appends the withdrawal of an open step. The history may have it anywhere between the same two events. */
  withdraw(step: number, spec: StepSpec): void {
    if (this.#unpaired?.delete(step)) return;
    const matches = (entry: Entry) => entry.end === 'withdrawn' && entry.step === step;
    const entry = this.seek(matches) ?? { e: 'ended', step, end: 'withdrawn' };
    if (matches(entry)) this.pass(entry);
    else if (!this.isCancellation(entry)) this.#addUnpaired(step, `withdraws ${stepInWords(spec)}`);
  }

  /** Moves back to the first withdrawal that only one side has made, and returns what the code does there. */
  rewindToUnpaired(): string | undefined {
    const first = this.#unpaired?.values().next().value;
    if (first) this.matched = first.index;
    return first?.codeDoes;
  }

  #passWithdrawal(entry: Entry): boolean {
    if (entry.end !== 'withdrawn') return false;
    const open = this.open.get(entry.step);
    if (open && !this.#unpaired?.has(entry.step)) this.#addUnpaired(entry.step, `waits for ${stepInWords(open.spec)}`);
    else if (open || !this.#unpaired?.delete(entry.step)) return false;
    this.pass(entry);
    return true;
  }

  #addUnpaired(step: number, codeDoes: string): void {
    this.#unpaired ??= new Map();
    this.#unpaired.set(step, { index: this.matched, codeDoes });
  }
}
