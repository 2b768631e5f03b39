// Reports the signals and updates that the losers of races still hold when the code has ended.

import { lineOfCaller, type UserFunction } from '../source-lines.js';
import { fingerprintOf } from './closure-fingerprint.js';
import { Execution } from './execution.js';
import type { Entry, StepSpec } from './history.js';
import type { Loss } from './races.js';

const lossesMax = 10;
/** The variables of this many functions are compared. */
const functionsMax = 64;
const partsMax = 10_000;

/** A replay that records what the code does after the message of one step. */
class ObservedReplay extends Execution {
  readonly #specs: StepSpec[] = [];
  readonly #fingerprints: unknown[] = [];
  #isAfterMessage = false;

  private constructor(
    original: Execution,
    private readonly step: number,
    /** The code never gets the message. */
    private readonly withholds: boolean,
  ) {
    super(original.program, original.name, [...original.history], original.host);
  }

  /** Returns true if the code does anything else without the message of that step. */
  static async usesMessage(original: Execution, step: number): Promise<boolean> {
    const effects = (withholds: boolean) => new ObservedReplay(original, step, withholds).#effects();
    return (await effects(false)) !== (await effects(true));
  }

  override deliver(...[event, task]: Parameters<Execution['deliver']>): Promise<void> {
    if (event.step === this.step) {
      this.#isAfterMessage = true;
      if (this.withholds) this.open.set(event.step, { spec: this.open.get(event.step)!.spec, onEvent() {} });
    }
    return super.deliver(event, task);
  }

  override addFunction(step: number, code: UserFunction): void {
    super.addFunction(step, code);
    if (this.#isAfterMessage && this.#fingerprints.length < functionsMax)
      this.#fingerprints.push(fingerprintOf(code, this.program.code, partsMax));
  }

  override warn(): void {}

  override refuse(): void {}

  protected override checkRecorded(_: Entry, spec: StepSpec): void {
    if (this.#isAfterMessage) this.#specs.push(spec);
  }

  async #effects(): Promise<string> {
    await this.replay();
    const { ending, matched, progress, attributes } = this;
    return JSON.stringify([ending, matched, progress, attributes, this.#specs, this.#fingerprints]);
  }
}

/** Returns the losses of code that has ended, apart from the signals that go to the new history. */
export function lossesOf({ races, ending }: Execution): Loss[] {
  const passesOn = ending?.verdict === 'continued';
  return races?.losses.filter(({ wait, isWrapped }) => isWrapped || !passesOn || wait.spec.kind !== 'signal') ?? [];
}

export async function reportLosses(execution: Execution): Promise<void> {
  for (const { wait, isWrapped, text, trace } of lossesOf(execution).slice(-lossesMax)) {
    // A function that has seen the message may have stored it in a variable.
    if (!(isWrapped && (await ObservedReplay.usesMessage(execution, wait.number))))
      execution.refuse(text, lineOfCaller(trace));
  }
}
