import type { ResultFields, Task } from '../worker/task.js';
import { reportFailure, runAttempt } from './attempt.js';
import { Execution, type Program } from './execution.js';
import type { ExecutionCache } from './execution-cache.js';
import { type Entry, readHistory } from './history.js';
import { advanceAfterStep } from './run-task.js';
import { SharedReplay } from './shared-replay.js';
import { callFunction, type StepFunction } from './step-function.js';

/** After a longer function, this clock may have drifted from the node's. */
const advanceTimeMax = 1000;

/** Runs a task of the sort `step`: one attempt of a step's function or of a compensation. */
export async function attemptStep(
  program: Program,
  task: Task,
  cache: ExecutionCache,
  checkReplay: boolean,
): Promise<void> {
  const { item } = task;
  const { environment } = task.host;
  const step = item.step as number;
  const startedAt = environment.now();
  const found =
    cache.findFunction(item.actor, item.previous, step) ?? (await functionOfHistory(program, task, cache, checkReplay));
  if (!found) return;
  const [execution, code] = found;
  const change = execution.changedSteps?.functions.get(step);
  if (change) return stopRun(task, change);
  const { definedAt, outputs } = program;
  const origin = { what: `step ${step}`, definedAt, outputs, isCompensation: !execution.open.has(step) };
  const name = task.host.hooks ? execution.nameOf(step) : '';
  let result: ResultFields | undefined;
  execution.attemptCount++;
  try {
    result = await runAttempt(task, origin, { type: 'step', name, message: undefined }, context =>
      callFunction(code, context),
    );
  } catch (error) {
    if (execution.misuse && error === execution.misuse)
      return task.result({ verdict: 'stopped', reason: execution.misuse.message, started: true });
    return reportFailure(task, origin, error);
  } finally {
    execution.attemptCount--;
    // The run may go on in another execution than the one that the function has misused.
    if (execution.misuse) cache.findFunction(item.actor, item.previous, step)?.[0].stop(execution.misuse.message);
  }
  if (!result) return;
  // With another open step, the node might record that one's end first, and the run would need a replay.
  if (item.mayAdvance && result.verdict === 'done' && execution.awaitsOnly(step)) {
    const took = Math.floor(environment.now() - startedAt);
    const at = item.now + took;
    const since = item.inOrder ? at : undefined;
    const event: Entry = { e: 'ended', step, at, since, end: 'done', body: result.b?.[0] };
    if (took <= advanceTimeMax) await advanceAfterStep(task, cache, event, checkReplay);
  }
  if (!task.hasEnded) task.result(result);
}

/** Ends the task if it finds no function. */
async function functionOfHistory(
  program: Program,
  task: Task,
  cache: ExecutionCache,
  checkReplay: boolean,
): Promise<[Execution, StepFunction] | undefined> {
  const { actor, history, historyId } = task.item;
  const step = task.item.step as number;
  if (!history) return void task.miss();
  if (!historyId || checkReplay || !cache.isEnabled) {
    cache.dropShared(actor);
    return replayFunction(program, task, await readHistory(task));
  }
  const shared = await SharedReplay.of(program, task, cache);
  if (!shared || task.isAborted) return undefined;
  const code = shared.functionFor(step);
  return code ? [shared, code] : replayFunction(program, task, shared.historyFor(step));
}

/** Ends the task if it finds no function. */
async function replayFunction(
  program: Program,
  task: Task,
  entries: Entry[],
): Promise<[Execution, StepFunction] | undefined> {
  const { actor, step } = task.item;
  const isRecorded = entries.some(entry => entry.step === step);
  const execution = new Execution(program, actor, entries, task.host);
  execution.isCut = true;
  await execution.replay(task);
  if (task.isAborted) return undefined;
  const code = isRecorded && execution.functions.get(step as number);
  if (code) return [execution, code];
  stopRun(task, execution.ending?.reason ?? `its code does not reach step ${step}`, { hung: execution.ending?.hung });
  return undefined;
}

function stopRun(task: Task, reason: string, fields?: { hung?: true }): void {
  task.log(`the run has stopped: ${reason}`);
  task.result({ verdict: 'stopped', reason, ...fields });
}
