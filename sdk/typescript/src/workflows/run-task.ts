import { describeError } from '../source-lines.js';
import { Bodies } from '../wire/items.js';
import type { ResultFields, Task } from '../worker/task.js';
import { diagnose, isSuspect } from './diagnosis.js';
import { Execution, type Program } from './execution.js';
import type { ExecutionCache } from './execution-cache.js';
import { type Entry, entryInWords, entryOf, readHistory } from './history.js';
import { checkByReplay } from './replay-check.js';

/** A result has at most this many notes. The others follow with later results. */
const notesMax = 500;

/** Runs a task of the sort `run`: finds or replays the execution, delivers the event, and reports the new entries. */
export async function advanceRun(
  program: Program,
  task: Task,
  cache: ExecutionCache,
  checkReplay: boolean,
): Promise<void> {
  const { item } = task;
  const history = item.history ? await readHistory(task) : undefined;
  const cached = history ? undefined : cache.claim(item.actor, item.previous);
  if (!history && !cached) return task.miss();
  const event = item.event ? entryOf(item, item.event) : undefined;
  const execution = cached
    ? prepare(cached, task)
    : await Execution.replayToGoOn(
        () => prepare(new Execution(program, item.actor, [...history!], task.host), task, event),
        task,
      );
  let known = (history ?? execution.history).length;

  if (event && !execution.expected) {
    if (execution.history.length > known || (execution.hasCodeEnded && execution.runEnding)) return task.miss();
    execution.isLive = !item.probe;
    if (execution.accepts(event)) await execution.deliver(event, task);
    else execution.stop(`its code does not wait for ${entryInWords(event)}`);
    known++;
  }

  const successor = await check(execution, known, checkReplay && !item.probe);
  if (task.isAborted) return;
  report(task, execution, known);
  if (!item.probe) retain(task, execution, cache, successor);
}

/** Delivers the end of a function in its `step` task, which saves a `run` task. The task stays open if that fails. */
export async function advanceAfterStep(
  task: Task,
  cache: ExecutionCache,
  event: Entry,
  checkReplay: boolean,
): Promise<void> {
  const cached = cache.findFunction(task.item.actor, task.item.previous, event.step)?.[0];
  const execution = !task.isAborted && cached?.accepts(event) && cache.claim(cached.name, task.item.previous);
  if (!execution) return;
  const known = execution.history.length + 1;
  execution.taskTime = task.item.now;
  execution.isLive = true;
  await execution.deliver(event);
  const successor = await check(execution, known, checkReplay);
  report(task, execution, known, event);
  retain(task, execution, cache, successor);
}

/** Looks for mistakes in what the code has just done. Returns the execution to keep. */
async function check(execution: Execution, known: number, checkReplay: boolean): Promise<Execution> {
  if (isSuspect(execution)) await diagnose(execution);
  if (!checkReplay || execution.ending?.verdict === 'stopped') return execution;
  const checked = await checkByReplay(execution, known);
  if (typeof checked !== 'string') return checked;
  discardNewEntries(execution, known, checked);
  return execution;
}

function prepare(execution: Execution, { item }: Task, event?: Entry): Execution {
  execution.nextEvent = event;
  execution.taskTime = item.now;
  execution.rules = item.rules ? 1 : undefined;
  execution.traceparent = item.traceparent as string | undefined;
  execution.isLive = !item.probe && !item.event;
  return execution;
}

function discardNewEntries(execution: Execution, known: number, reason: string): void {
  execution.history.splice(known);
  execution.progress = execution.attributes = undefined;
  // Code that hangs may have started more steps than a result can hold.
  if (!execution.ending?.hung) execution.ending = { verdict: 'stopped', reason };
}

function report(task: Task, execution: Execution, known: number, stepEnd?: Entry): void {
  const { since } = stepEnd ?? ((task.item.event ?? {}) as Entry);
  try {
    task.result(resultOf(execution, known, since, stepEnd));
  } catch (error) {
    discardNewEntries(execution, known, describeError(error, execution.program.code));
    task.result(resultOf(execution, known, since, stepEnd));
  }
  execution.progress = execution.attributes = undefined;
}

function resultOf(execution: Execution, known: number, since?: number, stepEnd?: Entry): ResultFields {
  const { runEnding: ending, history, matched } = execution;
  const bodies = new Bodies(execution.host.bodyMax);
  const isComplete = ending?.verdict === 'done' || ending?.verdict === 'continued';
  return {
    verdict: ending?.verdict ?? 'waiting',
    reason: ending?.reason,
    hung: ending?.hung,
    entries: history
      .slice(known)
      .map(entry => (entry.body === undefined ? entry : { ...entry, body: bodies.add(entry.body, 'the value') })),
    // If the code has stopped before it acted on a message, the repaired code may read that in another way.
    notes: ending?.verdict === 'stopped' && history.length <= known ? undefined : takeNotes(execution, bodies),
    since,
    body: bodies.add(ending?.body, 'the result'),
    unread: isComplete ? execution.unawaited.unreadSignals?.map(step => ({ step })) : undefined,
    progress: bodies.add(execution.progress, 'the progress'),
    attributes: execution.attributes,
    matched: matched < known ? matched : undefined,
    ended: (ending?.verdict === 'stopped' && execution.hasCodeEnded) || undefined,
    advanced: stepEnd && { at: stepEnd.at, body: bodies.add(stepEnd.body, 'the result') },
    b: bodies.all,
  };
}

/** Takes the newest notes first, so that the note of an event is stored with it. */
function takeNotes({ unsentNotes, host }: Execution, bodies: Bodies): object[] | undefined {
  if (unsentNotes.length === 0) return undefined;
  const notes: object[] = [];
  for (let size = 0; unsentNotes.length > 0 && notes.length < notesMax && size < host.bodyMax / 4; ) {
    const { step = 0, note } = unsentNotes.pop()!;
    size += note!.length;
    notes.push({ step, body: bodies.add(note, 'the note') });
  }
  return notes;
}

function retain(task: Task, execution: Execution, cache: ExecutionCache, successor: Execution): void {
  const { runEnding: ending } = execution;
  for (const line of execution.logLines.splice(0)) task.log(line);
  for (const skip of execution.skips.splice(0)) cache.skippedSignals.add(execution, skip);
  if (ending?.verdict === 'stopped') task.log(`the run has stopped: ${ending.reason}`);
  if (ending) {
    cache.drop(execution.name);
    cache.dropShared(execution.name);
  } else {
    cache.keep(execution, task.item.grant, successor);
  }
}
