// A run completes or continues only after the handlers of its updates have answered.

import { AsyncLocalStorage } from 'node:async_hooks';
import type { Handling, OpenStep } from './cursor.js';
import type { StepSpec } from './history.js';

interface Run {
  readonly open: ReadonlyMap<number, OpenStep>;
  withdraw(step: number): void;
}

type Verdict = 'done' | 'continued';

const running = new AsyncLocalStorage<Handling>();

export class BusyHandlers {
  /** The number of handlers that have not answered. */
  count = 0;
  /** The run does not wait for an update that was taken under the rules of version 0.5. */
  readonly #awaited = new Set<Handling>();
  #held: { verdict: Verdict; end: () => void } | undefined;

  constructor(private readonly execution: Run) {}

  /** The awaited handler whose code is running, also after an `await`. */
  get current(): Handling | undefined {
    const handling = running.getStore();
    return handling && this.#awaited.has(handling) ? handling : undefined;
  }

  /** The code has returned or continued as new while a handler was busy. */
  get hasHeldEnd(): boolean {
    return this.#held !== undefined;
  }

  /** The update whose handler keeps the run from ending. */
  get blocker(): string | undefined {
    return this.#held && [...this.#awaited][0]?.update;
  }

  /** Calls the handler. It is busy until `onAnswer`. */
  begin<T>(handling: Handling, isAwaited: boolean, handle: () => T): T {
    this.count++;
    if (!isAwaited) return handle();
    this.#awaited.add(handling);
    return running.run(handling, handle);
  }

  onAnswer(handling: Handling): void {
    this.count--;
    this.#release(handling);
  }

  /** Returns false if the run can end now. Otherwise `end` is called after the last answer, unless an earlier end is held. */
  hold(verdict: Verdict, end: () => void): boolean {
    // A handler that continues as new never answers.
    const { current } = this;
    if (verdict === 'continued' && current) this.#release(current);
    if (this.#held) return true;
    if (this.#awaited.size === 0) return false;
    this.#held = { verdict, end };
    for (const [number, { spec, handling }] of this.execution.open)
      if (this.excludes(spec, handling)) this.execution.withdraw(number);
    return true;
  }

  /**
   * Returns true for a wait that must take no message while the end is held. `handling` has started it.
   * A busy handler may depend on the signals of other code, but the next history must not miss them.
   */
  excludes({ kind }: StepSpec, handling: Handling | undefined): boolean {
    if (!this.#held || (handling && this.#awaited.has(handling))) return false;
    return kind === 'update' || (kind === 'signal' && this.#held.verdict === 'continued');
  }

  /** A cancellation abandons the handlers with the other code. */
  abandon(): void {
    this.#held = undefined;
    this.#awaited.clear();
  }

  #release(handling: Handling): void {
    if (this.#awaited.delete(handling) && this.#awaited.size === 0) this.#held?.end();
  }
}
