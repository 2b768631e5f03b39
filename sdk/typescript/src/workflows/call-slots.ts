import { setTimeout } from 'node:timers/promises';
import type { Task } from '../worker/task.js';
import type { ActivityKind } from './activity-kind.js';

/** The node also stops counting an attempt this long after its abort. */
const abortedTimeMax = 60_000;
const pollInterval = 20;
const heartbeatsPerTimeout = 4;

/** The calls of an activity that are running, each with the time from which it no longer counts. */
type Running = Map<Task, number>;

/** Keeps activities within their `concurrency`. The node counts only the attempts of the current connection. */
export class CallSlots {
  readonly #running = new Map<ActivityKind, Running>();

  /** Calls `attempt` when a slot is free, unless the task is aborted before. */
  run(task: Task, kind: ActivityKind, attempt: () => Promise<void>): Promise<void> {
    // On a test node, another worker replaces a lost one.
    if (!kind.concurrency || !task.host.environment.isRealTime) return attempt();
    const running: Running = this.#running.get(kind) ?? new Map();
    this.#running.set(kind, running);
    return runInSlot(task, kind, running, attempt);
  }
}

async function runInSlot(
  task: Task,
  kind: ActivityKind,
  running: Running,
  attempt: () => Promise<void>,
): Promise<void> {
  const { now } = task.host.environment;
  const limit = kind.concurrency as number;
  const heartbeatInterval = ((task.item.heartbeatTimeout ?? 0) as number) / heartbeatsPerTimeout;
  let heartbeatAt = now();
  while (!task.isAborted && running.size >= limit && [...running.values()].filter(end => end > now()).length >= limit) {
    if (heartbeatInterval > 0 && now() >= heartbeatAt) {
      heartbeatAt = now() + heartbeatInterval;
      task.host.send({ t: 'progress', grant: task.item.grant });
    }
    await setTimeout(pollInterval);
  }
  if (task.isAborted) return;
  if (running.size >= limit) {
    task.log(
      "a call exceeds the activity's concurrency, because another has ignored its abort for a minute: use its 'signal'",
    );
  }
  running.set(task, Number.POSITIVE_INFINITY);
  task.signal.addEventListener('abort', () => running.has(task) && running.set(task, now() + abortedTimeMax));
  try {
    await attempt();
  } finally {
    running.delete(task);
  }
}
