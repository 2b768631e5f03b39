// Hooks surround the code of handlers, and the calls of clients.

import type { Log } from './log.js';
import { describeError } from './source-lines.js';

/** The work that a hook surrounds. */
export interface HookInfo {
  /** `step` includes compensations. `call` is all that a client sends to an actor, a run, a queue or an exchange. */
  readonly type: 'turn' | 'query' | 'workflow' | 'step' | 'activity' | 'call';
  /** The actor or run, `kind/id`. A call may also name a queue or an exchange. */
  readonly actor: string;
  /** The name of the message, step or activity. It is `start` for a workflow, and the routing key for a publish. */
  readonly name: string;
  /** A copy of the input, which is made when a hook first reads it. A step has none. */
  readonly message: unknown;
  /** How many attempts have failed before. */
  readonly attempts: number;
  /** For a workflow, it is the current value of `w.isReplaying`. Otherwise it is false. */
  readonly isReplay: boolean;
  /** The W3C trace context. A hook may set that of a call before it calls `next`. */
  traceparent: string | undefined;
}

/**
 * Surrounds the work that `next` starts, and must call that once. It cannot change the outcome of the work.
 * If it throws before `next`, the work fails with that error. For a workflow, it must not await I/O before `next`.
 *
 * @example
 * const timed: Hook = async (info, next) => {
 *   const start = performance.now();
 *   await next().finally(() => console.log(info.type, info.name, performance.now() - start));
 * };
 */
export type Hook = (info: HookInfo, next: () => Promise<unknown>) => unknown;

export interface HookOptions {
  /** They surround each turn, query, run, step, activity and call. The first is the outermost. */
  hooks?: readonly Hook[];
}

/** The hooks of a worker or a client. */
export class Hooks {
  private constructor(
    private readonly all: readonly Hook[],
    private readonly log: Log,
  ) {}

  /** Returns `undefined` if there are none. */
  static of({ hooks = [] }: HookOptions, log: Log): Hooks | undefined {
    if (!Array.isArray(hooks) || hooks.some(hook => typeof hook !== 'function'))
      throw new TypeError("'hooks' must be an array of functions");
    return hooks.length > 0 ? new Hooks([...hooks], log) : undefined;
  }

  /** Settles like `code`, once that and all hooks have ended. */
  around<T>(info: HookInfo, code: () => T): Promise<Awaited<T>> {
    // A call decodes its message from the bytes that it sends.
    if (info.type !== 'call') copyMessageOnRead(info);
    return this.#enter(0, info, code) as Promise<Awaited<T>>;
  }

  async #enter(index: number, info: HookInfo, code: () => unknown): Promise<unknown> {
    const hook = this.all[index];
    if (!hook) return code();
    let work: Promise<unknown> | undefined;
    let failure: { error: unknown } | undefined;
    let mayStart = true;
    const next = () => {
      if (!mayStart) throw new Error('a hook may call `next` only once, and only before it returns');
      mayStart = false;
      work = this.#enter(index + 1, info, code);
      work.catch(error => {
        failure = { error };
      });
      return work;
    };
    try {
      await hook(info, next);
    } catch (error) {
      if (!work) throw error;
      // The work may have had its effect, so this error must not repeat it.
      if (!failure || failure.error !== error)
        this.log(`${info.actor}: a hook of '${info.name}' failed after \`next\`: ${describeError(error, hook)}`);
    } finally {
      mayStart = false;
    }
    if (!work) throw new Error(`hook ${index + 1} has returned without calling \`next\``);
    return work;
  }
}

function copyMessageOnRead(info: HookInfo): void {
  const { message } = info;
  if (typeof message !== 'object' || message === null) return;
  let copy: unknown;
  Object.defineProperty(info, 'message', { get: () => (copy ??= copyOf(message)) });
}

function copyOf(message: object): unknown {
  try {
    return structuredClone(message);
  } catch {
    // A schema may have added functions.
    return JSON.parse(JSON.stringify(message));
  }
}
