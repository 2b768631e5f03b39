import { checkInteger, checkNoOthers } from '../arguments.js';
import type { Execution } from './execution.js';
import { SkippedSignals } from './skipped-signals.js';
import type { StepFunction } from './step-function.js';

export interface CacheLimits {
  /** Default: 10,000. */
  runs?: number;
  /** The total size of their histories. The variables of the code are not counted. Default: 128 MiB. */
  bytes?: number;
}

interface Cached {
  readonly execution: Execution;
  /** The grants of all tasks that have advanced the execution. */
  readonly passed: Set<unknown>;
  readonly size: number;
  /** The last of those grants. There is none while a task advances the execution. */
  head: string | undefined;
}

/** Keeps the most recently used executions, at most one for each run, and one for its shared history. */
export class ExecutionCache {
  /** The end of each replay of a shared history that is in progress, by its run. */
  readonly sharedReplays = new Map<string, Promise<void>>();
  /** A run that is replayed does not list its skipped signals again. */
  readonly skippedSignals = new SkippedSignals();
  readonly #runs = new Map<string, Cached>();
  readonly #countMax: number;
  readonly #sizeMax: number;
  #size = 0;

  constructor({ runs = 10_000, bytes = 128 << 20, ...others }: CacheLimits = {}) {
    checkNoOthers(others, "'cache'");
    this.#countMax = checkInteger(runs, "'cache.runs'", 0);
    this.#sizeMax = checkInteger(bytes, "'cache.bytes'", 0);
  }

  get usage(): { runs: number; bytes: number } {
    return { runs: this.#runs.size, bytes: this.#size };
  }

  get isEnabled(): boolean {
    return this.#countMax > 0 && this.#sizeMax > 0;
  }

  /** Returns the execution as the grant `previous` left it, to one caller only. Its functions can still be found. */
  claim(run: string, previous: unknown): Execution | undefined {
    const cached = this.#runs.get(run);
    if (cached?.head === undefined || cached.head !== previous) return undefined;
    cached.head = undefined;
    return cached.execution;
  }

  /** Looks for a step's function in an execution that has passed the grant `previous`. */
  findFunction(run: string, previous: unknown, step: number): [Execution, StepFunction] | undefined {
    const cached = this.#runs.get(run);
    const code = cached?.passed.has(previous) && cached.execution.functions.get(step);
    return code ? [cached!.execution, code] : undefined;
  }

  /** `successor` is a replay of the execution, which takes its place. */
  keep(execution: Execution, grant: string, successor = execution): void {
    const before = this.#runs.get(execution.name);
    const passed = before?.execution === execution ? before.passed : new Set();
    this.#add(execution.name, { execution: successor, passed: passed.add(grant), size: execution.size, head: grant });
  }

  findShared(run: string, historyId: unknown): Execution | undefined {
    const cached = this.#runs.get(sharedKeyOf(run));
    if (!cached?.passed.has(historyId)) return undefined;
    this.#add(sharedKeyOf(run), cached);
    return cached.execution;
  }

  keepShared(execution: Execution, historyId: string): void {
    const { name, size } = execution;
    this.#add(sharedKeyOf(name), { execution, passed: new Set([historyId]), size, head: undefined });
  }

  dropShared(run: string): void {
    this.drop(sharedKeyOf(run));
  }

  /** Drops the execution only if it has passed this grant. */
  dropAfter(run: string, grant: unknown): void {
    if (this.#runs.get(run)?.passed.has(grant)) this.drop(run);
  }

  drop(run: string): void {
    this.#size -= this.#runs.get(run)?.size ?? 0;
    this.#runs.delete(run);
  }

  #add(key: string, cached: Cached): void {
    this.drop(key);
    if (cached.size > this.#sizeMax) return;
    this.#runs.set(key, cached);
    this.#size += cached.size;
    while (this.#runs.size > this.#countMax || this.#size > this.#sizeMax) this.drop(this.#runs.keys().next().value!);
  }
}

/** The name of a run never begins with a slash. */
function sharedKeyOf(run: string): string {
  return `/${run}`;
}
