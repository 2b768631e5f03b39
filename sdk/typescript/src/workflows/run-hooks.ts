import { captureContext, type Isolate } from '../async-context.js';
import type { HookInfo, Hooks } from '../hooks.js';
import { Pending } from '../pending.js';

interface HookedExecution {
  readonly name: string;
  readonly traceparent: string | undefined;
  readonly isReplaying: boolean;
  readonly ending: { readonly reason?: string } | undefined;
  context: Isolate;
}

/** Runs the code of one execution inside the hooks. The run does not wait for what they do after `next`. */
export class RunHooks {
  /** The hooks were entered, and have neither called `next` nor failed. */
  isEntering = false;
  /** The promise of the innermost `next`. */
  #end: Pending<unknown> | undefined;

  constructor(
    private readonly hooks: Hooks,
    private readonly execution: HookedExecution,
  ) {}

  /** Settles like the code, or rejects if a hook keeps the code from running. */
  around(input: unknown, code: () => Promise<unknown>): Promise<unknown> {
    const { execution } = this;
    const { promise, resolve, reject } = new Pending<unknown>();
    const info: HookInfo = {
      type: 'workflow',
      actor: execution.name,
      name: 'start',
      message: input,
      attempts: 0,
      traceparent: execution.traceparent,
      get isReplay() {
        return execution.isReplaying;
      },
    };
    const start = () => {
      if (execution.ending) throw new Error(`the run has stopped: ${execution.ending.reason}`);
      this.isEntering = false;
      this.#end = new Pending();
      // Later deliveries start clean-up code and evaluate predicates, which need the values that the hooks have set.
      execution.context = captureContext();
      try {
        resolve(Promise.resolve(code()));
      } catch (error) {
        reject(error);
      }
      return this.#end.promise;
    };
    this.isEntering = true;
    this.hooks.around(info, start).catch(error => {
      if (!this.isEntering) return;
      this.isEntering = false;
      reject(error);
    });
    return promise;
  }

  /** The code or its clean-up code has returned, or it continues as new. */
  onEnd(result: unknown): void {
    this.#end?.resolve(result);
  }

  onError(error: unknown): void {
    this.#end?.reject(error);
  }
}
