// One attempt of a step's function or of an activity.

import { Rejection } from '../errors.js';
import { fromJson, resultJson } from '../json.js';
import { describeError, type UserFunction } from '../source-lines.js';
import { checkSize, textAt } from '../wire/items.js';
import type { Task } from '../worker/task.js';
import type { UndoContext } from './context.js';
import { Heartbeats } from './heartbeats.js';

/** Sends the code's heartbeats, and returns its result as JSON. Throws what the code throws. */
export async function runAttempt(task: Task, code: (context: UndoContext) => unknown): Promise<string | undefined> {
  const heartbeats = new Heartbeats(task);
  let result: unknown;
  try {
    result = await code(contextOf(task, heartbeats));
  } finally {
    heartbeats.close();
  }
  const body = resultJson(result, 'the result');
  return body && checkSize(body, task.bodyMax, 'the result');
}

export function reportResult(task: Task, body: string | undefined): void {
  task.result(body === undefined ? { verdict: 'done' } : { verdict: 'done', body: 0, b: [body] });
}

export function reportFailure(task: Task, what: string, error: unknown, code: UserFunction): void {
  const isRejected = error instanceof Rejection;
  const reason = isRejected ? error.message : describeError(error, task.isAborted ? undefined : code);
  if (!isRejected && !task.isAborted) task.log(`${what} failed: ${reason}`);
  task.result({ verdict: isRejected ? 'rejected' : 'failed', reason });
}

function contextOf(task: Task, heartbeats: Heartbeats): UndoContext {
  const { item } = task;
  return {
    key: item.key as string,
    attempts: (item.attempts ?? 0) as number,
    traceparent: item.traceparent as string | undefined,
    heartbeat: progress => heartbeats.add(progress),
    progress: fromJson(textAt(item, item.progress)),
    stepKey: item.stepKey as string,
    result: fromJson(textAt(item, item.stepResult)),
    get signal() {
      return task.signal;
    },
  };
}
