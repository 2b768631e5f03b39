// Checks the signals and updates of the outermost run. This is a port of tests/simulator/saga_messages.hpp.

import type { RunDescription } from 'posthorn';
import { isDeclined, type Numbered } from './interpreter.js';

const answerTo = (number: number) => (isDeclined(number) ? 'declined' : `${number}`);
const numberIn = (shown: RunDescription['result']) => (shown!.body as Numbered).number;
const repeatedIn = (numbers: number[]) => numbers.filter((number, at) => numbers.indexOf(number) !== at);

function numbersRead(run: RunDescription, kind: string): number[] {
  return run.steps.filter(step => step.kind === kind && step.state === 'done').map(step => numberIn(step.result));
}

export class MessageLedger {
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

  /** A retry may erase the signals that the run has read. */
  beforeRetry(run: RunDescription): void {
    for (const number of numbersRead(run, 'signal')) this.#owed.delete(number);
  }

  beforeReplacement(): void {
    this.#owed.clear();
  }

  /** `reply` is the number in the answer, or an error. */
  onReply(number: number, reply: string): void {
    if ((this.#replies.get(number) ?? reply) !== reply) this.report('an update got two replies', number);
    this.#replies.set(number, reply);
    if (reply !== answerTo(number) && !reply.startsWith('the run has ended'))
      this.report(`an update got the wrong reply ${reply}`, number);
  }

  checkSignals(run: RunDescription): void {
    const kept = [...numbersRead(run, 'signal'), ...run.unread_signals.map(numberIn)];
    for (const number of this.#owed) if (!kept.includes(number)) this.report('a signal is lost', number);
    for (const number of repeatedIn(kept)) this.report('a signal came twice', number);
    for (const number of kept)
      if (this.#refused.has(number)) this.report('a refused start has delivered its signal', number);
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
