import { Pending } from '../pending.js';
import type { ResultFields, Task } from '../worker/task.js';

const runningMax = 10_000;
const countMax = 10_000;
const sizeMax = 32 << 20;
const ageMax = 600_000;
const pageCountMax = 512;
const pageSizeMax = 8 << 20;

interface Kept {
  readonly grant: string;
  /** The idempotency key, which all attempts of a call share. */
  readonly key: unknown;
  readonly result: ResultFields;
  readonly size: number;
  readonly at: number;
}

/** Keeps the results of attempts across a reconnect, so that a function that has returned does not run again. */
export class LostAttempts {
  /** The attempts that have lost their connection, and have not ended. */
  readonly #running = new Map<unknown, Pending>();
  /** The keys of those that the node had not aborted, by their grants. */
  readonly #runningKeys = new Map<unknown, unknown>();
  /** The results of earlier connections by their grants, the oldest first. */
  readonly #lost = new Map<unknown, Kept>();
  #lostSize = 0;
  /** The last two pages of results on the open connections. The node does not acknowledge them, so each may still be lost. */
  #lastPage: Kept[] = [];
  #page: Kept[] = [];
  #pageSize = 0;

  constructor(private readonly now: () => number) {}

  /** The function of this task has returned, and cannot have noticed an abort. */
  keep({ item: { grant, key } }: Task, result: ResultFields): void {
    const kept = { grant, key, result, size: (result.b?.[0] ?? result.reason ?? '').length, at: this.now() };
    if (this.#running.has(grant)) {
      this.#addLost([kept]);
      return;
    }
    if (this.#page.length === pageCountMax || this.#pageSize >= pageSizeMax) this.#turnPage();
    this.#page.push(kept);
    this.#pageSize += kept.size;
  }

  onConnectionLost(open: Iterable<Task>): void {
    this.#addLost([...this.#lastPage.splice(0), ...this.#page.splice(0)]);
    this.#pageSize = 0;
    for (const { item, isAborted } of open) {
      if (item.do !== 'step' && item.do !== 'call') continue;
      this.#running.set(item.grant, new Pending());
      if (!isAborted) this.#runningKeys.set(item.grant, item.key);
      if (this.#running.size > runningMax) this.onEnd(this.#running.keys().next().value);
    }
  }

  onEnd(grant: unknown): void {
    this.#running.get(grant)?.resolve();
    this.#running.delete(grant);
    this.#runningKeys.delete(grant);
  }

  /** Answers a task with the result of an attempt that it lists as lost. Calls `attempt` if there is none. */
  answerOr(task: Task, attempt: () => Promise<void>): Promise<void> {
    const { lost } = task.item;
    if (!Array.isArray(lost)) return attempt();
    return this.#answerOr(task, lost.length > 0 ? lost : this.#grantsWith(task.item.key), attempt);
  }

  /** A new leader or a restarted node does not know the grants of the lost attempts. */
  #grantsWith(key: unknown): unknown[] {
    const grants: unknown[] = [];
    for (const kept of this.#lost.values()) if (kept.key === key) grants.push(kept.grant);
    for (const [grant, own] of this.#runningKeys) if (own === key) grants.push(grant);
    return grants;
  }

  #turnPage(): void {
    this.#lastPage = this.#page;
    this.#page = [];
    this.#pageSize = 0;
    this.#trimLost();
  }

  #addLost(results: Kept[]): void {
    for (const kept of results) {
      this.#lostSize += kept.size - (this.#lost.get(kept.grant)?.size ?? 0);
      this.#lost.set(kept.grant, kept);
    }
    this.#trimLost();
  }

  #trimLost(): void {
    for (const { grant, size, at } of this.#lost.values()) {
      if (this.#lost.size <= countMax && this.#lostSize <= sizeMax && this.now() - at <= ageMax) return;
      this.#lost.delete(grant);
      this.#lostSize -= size;
    }
  }

  async #answerOr(task: Task, grants: unknown[], attempt: () => Promise<void>): Promise<void> {
    for (;;) {
      if (task.isAborted) return;
      const kept = grants
        .map(grant => this.#lost.get(grant))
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
