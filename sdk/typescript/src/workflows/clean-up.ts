import { failureOf } from '../errors.js';
import { lineOfCaller, withLine } from '../source-lines.js';
import type { OpenStep } from './cursor.js';
import type { Execution } from './execution.js';
import type { Entry } from './history.js';

type Handler = (reason: string) => unknown;

/** The handlers of `w.onCancel`. They share one open step, which the run's cancellation ends. */
export class CleanUp implements OpenStep {
  readonly spec = { kind: 'on_cancel' };
  readonly #registered = new Set<{ handler: Handler }>();

  constructor(private readonly execution: Execution) {
    const entry = execution.start(this.spec);
    if (entry) execution.open.set(entry.step, this);
  }

  /** Returns the function that removes the handler. */
  add(handler: Handler): () => void {
    const { execution } = this;
    const registration = { handler };
    if (execution.isCleaningUp) execution.stop(withLine('its clean-up code uses `w.onCancel`', lineOfCaller()));
    if (execution.mayRecord()) this.#registered.add(registration);
    return () => {
      if (execution.mayRecord()) this.#registered.delete(registration);
    };
  }

  onEvent({ reason = '' }: Entry): void {
    this.execution.cleanUp(() => this.#runHandlers(reason));
  }

  async #runHandlers(reason: string): Promise<void> {
    let firstFailure: Error | undefined;
    for (const registration of [...this.#registered].reverse()) {
      try {
        if (this.#registered.has(registration)) await registration.handler(reason);
      } catch (error) {
        const failure = failureOf(error);
        if (!failure) throw error;
        firstFailure ??= failure;
      }
    }
    if (firstFailure) throw firstFailure;
  }
}
