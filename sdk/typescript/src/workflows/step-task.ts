import { Rejection } from '../errors.js';
import { fromJson, resultJson } from '../json.js';

import { describeError, type UserFunction } from '../source-lines.js';
import { Bodies, textAt } from '../wire/items.js';
import type { Task } from '../worker/task.js';
import type { UndoContext } from './context.js';
import { deliver } from './deliveries.js';
import { Execution, type Program } from './execution.js';
import type { ExecutionCache } from './execution-cache.js';
import { Heartbeats } from './heartbeats.js';
import { readHistory } from './history.js';

/** Runs a task of the sort `step`: one attempt of a step's function or of a compensation. */
export async function attemptStep(program: Program, task: Task, cache: ExecutionCache): Promise<void> {
  const { actor, previous, history } = task.item;
  const step = task.item.step as number;
  const cached = cache.findFunction(actor, previous, step);
  if (cached) return attempt(task, ...cached);
  if (!history) return task.miss();

  const entries = await readHistory(task);
  const isRecorded = entries.some(entry => entry.step === step);
  const execution = new Execution(program, actor, entries, task.host);
  await execution.replay();
  const code = isRecorded && execution.functions.get(step);
  if (code) return attempt(task, execution, code);
  stop(task, execution.ending?.reason ?? `its code does not reach step ${step}`);
}

async function attempt(task: Task, execution: Execution, code: UserFunction): Promise<void> {
  // The function starts between two deliveries, so that it cannot pass for workflow code.
  await deliver(undefined, () => {});
  if (task.isAborted) return;
  execution.attemptCount++;
  const heartbeats = new Heartbeats(task);
  try {
    const result = await (code as (context: UndoContext) => unknown)(contextOf(task, heartbeats));
    heartbeats.close();
    const bodies = new Bodies(task.bodyMax);
    const body = bodies.add(resultJson(result, 'the result'), 'the result');
    task.result({ verdict: 'done', body, b: bodies.all });
  } catch (error) {
    heartbeats.close();
    if (execution.misuse && error === execution.misuse)
      return task.result({ verdict: 'stopped', reason: execution.misuse.message, started: true });
    if (error instanceof Rejection) return task.result({ verdict: 'rejected', reason: error.message });
    const reason = describeError(error, task.isAborted ? undefined : code);
    if (!task.isAborted) task.log(`step ${task.item.step} failed: ${reason}`);
    task.result({ verdict: 'failed', reason });
  } finally {
    execution.attemptCount--;
  }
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

function stop(task: Task, reason: string): void {
  task.log(`the run has stopped: ${reason}`);
  task.result({ verdict: 'stopped', reason });
}
