// Checks the signals and updates of the outermost run. This is a port of tests/simulator/saga_messages.hpp.

import type { RunDescription } from 'posthorn';
import type { TakenMessage } from 'posthorn/testing';
import { isDeclined, type Numbered } from './interpreter.js';

const answerTo = (number: number) => (isDeclined(number) ? 'declined' : `${number}`);
const numberIn = (shown: RunDescription['result']) => (shown!.body as Numbered).number;
const repeatedIn = (numbers: number[]) => numbers.filter((number, at) => numbers.indexOf(number) !== at);

function numbersRead(run: RunDescription, kind: string): number[] {
  return run.steps.filter(step => step.kind === kind && step.state === 'done').map(step => numberIn(step.result));
}

export class MessageLedger {
  /** The code has got these signals. */
  readonly received = new Set<number>();
  readonly #dead = new Set<number>();
  readonly #owed = new Set<number>();
  readonly #refused = new Set<number>();
  readonly #replies = new Map<number, string>();
  #lastNumber = 0;

  constructor(private readonly broken: Set<string>) {}

  nextNumber(): number {
    return ++this.#lastNumber;
  }

  onSignal(number: number, isAccepted: boolean): void {
    (isAccepted ? this.#owed : this.#refused).add(number);
  }

  /** A compensated run starts again, and gets its signals again. Any other retry may erase a signal step. */
  beforeRetry(run: RunDescription): void {
    if (!run.steps.some(step => step.kind === 'compensate')) this.beforeErasure(run);
  }

  /** The run has handled the signals that it has read. It still owes the others. */
  beforeErasure(run: RunDescription): void {
    for (const number of numbersRead(run, 'signal')) this.#owed.delete(number);
  }

  onDeadLetters(letters: readonly TakenMessage[]): void {
    for (const { type, body } of letters) if (type === 'nudge') this.#dead.add((body as Numbered).number);
  }

  /** `reply` is the number in the answer, or an error. */
  onReply(number: number, reply: string): void {
    if ((this.#replies.get(number) ?? reply) !== reply) this.report('an update got two replies', number);
    this.#replies.set(number, reply);
    if (reply !== answerTo(number) && !reply.startsWith('the run has ended'))
      this.report(`an update got the wrong reply ${reply}`, number);
  }

  /** `run` is undefined once it is erased. */
  checkSignals(run: RunDescription | undefined): void {
    const read = run ? numbersRead(run, 'signal') : [];
    const kept = [...read, ...(run?.unread_signals ?? []).map(numberIn)];
    for (const number of this.#owed)
      if (!kept.includes(number) && !this.#dead.has(number)) this.report('a signal is lost', number);
    for (const number of read)
      if (!this.received.has(number) && !this.#dead.has(number))
        this.report('a signal has not reached the code', number);
    for (const number of repeatedIn(kept)) this.report('a signal came twice', number);
    for (const number of kept)
      if (this.#refused.has(number)) this.report('a refused start has delivered its signal', number);
  }

  /** The run has completed. Its handler takes one update at a time, so only the last can be unanswered. */
  checkHandlers(run: RunDescription): void {
    const taken = numbersRead(run, 'update');
    if (taken.length > run.steps.filter(step => step.kind === 'answer').length)
      this.report('a run has completed before its handler', taken.at(-1)!);
  }

  /** The history is whole unless the run was retried, reset or replaced. */
  checkUpdates(run: RunDescription, isWhole: boolean): void {
    const taken = numbersRead(run, 'update');
    for (const number of repeatedIn(taken)) this.report('an update was read twice', number);
    if (!isWhole) return;
    for (const [number, reply] of this.#replies) {
      const isRead = reply === answerTo(number) || reply.endsWith('answered the update');
      if (isRead !== taken.includes(number)) this.report('a reply contradicts the history', number);
    }
    const answered = [...this.#replies].filter(([number, reply]) => reply === answerTo(number));
    if (answered.length !== run.steps.filter(step => step.kind === 'answer').length)
      this.report('an answer has not reached its caller', 0);
  }

  report(promise: string, number: number): void {
    this.broken.add(`${promise} (message ${number})`);
  }
}
