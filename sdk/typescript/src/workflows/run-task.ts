import { describeError } from '../source-lines.js';
import { Bodies } from '../wire/items.js';
import type { ResultFields, Task } from '../worker/task.js';
import { explainStall, findNondeterminism } from './diagnosis.js';
import { Execution, type Program } from './execution.js';
import type { ExecutionCache } from './execution-cache.js';
import { type Entry, entryInWords, entryOf, readHistory } from './history.js';

/** Runs a task of the sort `run`: finds or replays the execution, delivers the event, and reports the new entries. */
export async function advanceRun(
  program: Program,
  task: Task,
  cache: ExecutionCache,
  checkReplay: boolean,
): Promise<void> {
  const { item } = task;
  const execution = item.history
    ? new Execution(program, item.actor, await readHistory(task), task.host)
    : cache.claim(item.actor, item.previous);
  if (!execution) return task.miss();
  let known = execution.history.length;
  if (item.history) await execution.replay(task);

  if (item.event && !execution.expected) {
    const event = entryOf(item, item.event);
    if (execution.history.length > known || execution.hasCodeEnded) return task.miss();
    if (execution.accepts(event)) await execution.deliver(event, task);
    else execution.stop(`its code does not wait for ${entryInWords(event)}`);
    known++;
  }

  if (!execution.ending && !execution.firstAwaited) execution.stop(await explainStall(execution));
  if (checkReplay && !item.probe && execution.ending?.verdict !== 'stopped') {
    const reason = await findNondeterminism(execution, known);
    if (reason) discardNewEntries(execution, known, reason);
  }
  if (task.isAborted) return;
  report(task, execution, known);
  if (!item.probe) retain(task, execution, cache);
}

/** Delivers the end of a function in its `step` task, which saves a `run` task. The task stays open if that fails. */
export async function advanceAfterStep(task: Task, cache: ExecutionCache, event: Entry): Promise<void> {
  const cached = cache.findFunction(task.item.actor, task.item.previous, event.step)?.[0];
  const execution = !task.isAborted && cached?.accepts(event) && cache.claim(cached.name, task.item.previous);
  if (!execution) return;
  const known = execution.history.length + 1;
  await execution.deliver(event);
  if (!execution.ending && !execution.firstAwaited) execution.stop(await explainStall(execution));
  report(task, execution, known, event);
  retain(task, execution, cache);
}

function discardNewEntries(execution: Execution, known: number, reason: string): void {
  execution.history.splice(known);
  execution.progress = execution.attributes = undefined;
  // Code that hangs may have started more steps than a result can hold.
  if (!execution.ending?.hung) execution.ending = { verdict: 'stopped', reason };
}

function report(task: Task, execution: Execution, known: number, stepEnd?: Entry): void {
  try {
    task.result(resultOf(execution, known, stepEnd));
  } catch (error) {
    discardNewEntries(execution, known, describeError(error, execution.program.code));
    task.result(resultOf(execution, known, stepEnd));
  }
  execution.progress = execution.attributes = undefined;
}

function resultOf(execution: Execution, known: number, stepEnd: Entry | undefined): ResultFields {
  const { ending, history, matched } = execution;
  const bodies = new Bodies(execution.host.bodyMax);
  return {
    verdict: ending?.verdict ?? 'waiting',
    reason: ending?.reason,
    hung: ending?.hung,
    entries: history
      .slice(known)
      .map(entry => (entry.body === undefined ? entry : { ...entry, body: bodies.add(entry.body, 'the value') })),
    body: bodies.add(ending?.body, 'the result'),
    progress: bodies.add(execution.progress, 'the progress'),
    attributes: execution.attributes,
    matched: matched < known ? matched : undefined,
    ended: (ending?.verdict === 'stopped' && execution.hasCodeEnded) || undefined,
    advanced: stepEnd && { at: stepEnd.at, body: bodies.add(stepEnd.body, 'the result') },
    b: bodies.all,
  };
}

function retain(task: Task, execution: Execution, cache: ExecutionCache): void {
  const { ending } = execution;
  for (const warning of execution.warnings.splice(0)) task.log(warning);
  if (ending?.verdict === 'stopped') task.log(`the run has stopped: ${ending.reason}`);
  if (!ending) cache.keep(execution, task.item.grant);
  else cache.drop(execution.name);
}
