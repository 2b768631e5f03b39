import { Pending } from '../pending.js';
import type { ResultFields, Task } from '../worker/task.js';

const runningMax = 10_000;
const lostCountMax = 10_000;
const recentCountMax = 1024;
const sizeMax = 32 << 20;
const ageMax = 600_000;

interface Kept {
  /** The idempotency key, which all attempts of a call share. */
  readonly key: unknown;
  readonly result: ResultFields;
  readonly size: number;
  readonly at: number;
}

/** Results by their grants, the oldest first. */
class Results {
  readonly all = new Map<unknown, Kept>();
  #size = 0;

  constructor(private readonly countMax: number) {}

  add(grant: unknown, kept: Kept): void {
    this.#size += kept.size - (this.all.get(grant)?.size ?? 0);
    this.all.set(grant, kept);
  }

  /** Removes the oldest results until the rest is within the limits. */
  trim(now: number): void {
    for (const [grant, { size, at }] of this.all) {
      if (this.all.size <= this.countMax && this.#size <= sizeMax && now - at <= ageMax) return;
      this.all.delete(grant);
      this.#size -= size;
    }
  }
}

/** Keeps the results of attempts across a reconnect, so that a function that has returned does not run again. */
export class LostAttempts {
  /** The attempts that have lost their connection, and have not ended. */
  readonly #running = new Map<unknown, Pending>();
  readonly #lost = new Results(lostCountMax);
  /** The last results of the current connection. The node does not acknowledge them, so each may still be lost. */
  #recent = new Results(recentCountMax);

  constructor(private readonly now: () => number) {}

  /** The function of this task has returned, and cannot have noticed an abort. */
  keep({ item }: Task, result: ResultFields): void {
    const at = this.now();
    const size = (result.b?.[0] ?? result.reason ?? '').length;
    (this.#running.has(item.grant) ? this.#lost : this.#recent).add(item.grant, { key: item.key, result, size, at });
    this.#recent.trim(at);
    this.#lost.trim(at);
  }

  onConnectionLost(open: Iterable<Task>): void {
    for (const [grant, kept] of this.#recent.all) this.#lost.add(grant, kept);
    this.#recent = new Results(recentCountMax);
    this.#lost.trim(this.now());
    for (const { item } of open) {
      if (item.do === 'step' || item.do === 'call') this.#running.set(item.grant, new Pending());
      if (this.#running.size > runningMax) this.onEnd(this.#running.keys().next().value);
    }
  }

  onEnd(grant: unknown): void {
    this.#running.get(grant)?.resolve();
    this.#running.delete(grant);
  }

  /** Answers a task with the result of an attempt that it lists as lost. Calls `attempt` if there is none. */
  answerOr(task: Task, attempt: () => Promise<void>): Promise<void> {
    const { lost } = task.item;
    return Array.isArray(lost) ? this.#answerOr(task, lost, attempt) : attempt();
  }

  async #answerOr(task: Task, grants: unknown[], attempt: () => Promise<void>): Promise<void> {
    for (;;) {
      if (task.isAborted) return;
      const kept = grants
        .map(grant => this.#lost.all.get(grant))
        .find(one => one && one.key === task.item.key && this.now() - one.at <= ageMax);
      if (kept) return task.result(kept.result);
      const running = grants.flatMap(grant => this.#running.get(grant)?.promise ?? []);
      if (running.length === 0) return attempt();
      await task.host.environment.waitFor(
        new Promise<void>(resolve => {
          task.signal.addEventListener('abort', () => resolve(), { once: true });
          void Promise.race(running).then(resolve);
        }),
      );
    }
  }
}
