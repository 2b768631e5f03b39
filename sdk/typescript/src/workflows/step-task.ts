import type { UserFunction } from '../source-lines.js';
import type { Task } from '../worker/task.js';
import { reportFailure, runAttempt } from './attempt.js';
import type { UndoContext } from './context.js';
import { deliver } from './deliveries.js';
import { Execution, type Program } from './execution.js';
import type { ExecutionCache } from './execution-cache.js';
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
  try {
    await runAttempt(task, code as (context: UndoContext) => unknown);
  } catch (error) {
    if (execution.misuse && error === execution.misuse)
      return task.result({ verdict: 'stopped', reason: execution.misuse.message, started: true });
    reportFailure(task, `step ${task.item.step}`, error, code);
  } finally {
    execution.attemptCount--;
  }
}

function stop(task: Task, reason: string): void {
  task.log(`the run has stopped: ${reason}`);
  task.result({ verdict: 'stopped', reason });
}
