// One attempt of a step's function or of an activity.

import type { HookInfo } from '../hooks.js';
import { resultJson } from '../json.js';
import { fromJson } from '../json-text.js';
import type { DeclaredOutputs } from '../output.js';
import { withLine } from '../source-lines.js';
import { checkSize, textAt } from '../wire/items.js';
import { resultOfError } from '../worker/failures.js';
import type { ResultFields, Task } from '../worker/task.js';
import type { UndoContext } from './context.js';
import { afterEventLoop, betweenDeliveries } from './deliveries.js';
import { Heartbeats } from './heartbeats.js';
import { OutputWriter } from './output-writer.js';

/** Names a function in reports. A step's function is a new closure in each run, so finding its own line is too slow. */
export interface Origin {
  readonly what: string;
  /** The line that defines its workflow or activity. */
  readonly definedAt: string | undefined;
  /** No code reads the result of a compensation. */
  readonly isCompensation?: boolean;
  /** The outputs of a step's workflow. */
  readonly outputs?: DeclaredOutputs;
}

/**
 * Runs the function, and sends its heartbeats and writes. Returns its result for the node, or `undefined` if it has not started.
 * Throws what the function throws.
 */
export async function runAttempt(
  task: Task,
  origin: Origin,
  subject: Pick<HookInfo, 'type' | 'name' | 'message'>,
  code: (context: UndoContext) => unknown,
): Promise<ResultFields | undefined> {
  const { hooks } = task.host;
  if (!hooks) return attempt(task, origin, code);
  const { actor, attempts = 0, traceparent } = task.item;
  const info = { ...subject, actor, attempts, isReplay: false, traceparent } as HookInfo;
  let result: ResultFields | undefined;
  // A hook may take time, so the checks before the start follow it.
  await hooks.around(info, async () => {
    let value: unknown;
    result = await attempt(task, origin, async context => (value = await code(context)));
    return value;
  });
  return result;
}

async function attempt(
  task: Task,
  origin: Origin,
  code: (context: UndoContext) => unknown,
): Promise<ResultFields | undefined> {
  for (;;) {
    // The function starts between two deliveries, so that it cannot pass for workflow code.
    await betweenDeliveries();
    if (task.isAborted) return undefined;
    if (task.host.mayStartFunction()) break;
    await new Promise<void>(afterEventLoop);
  }
  const heartbeats = new Heartbeats(task);
  let writer: OutputWriter | undefined;
  let seesAbort = false;
  let hasEnded = false;
  let hasWarned = false;
  const write: UndoContext['write'] = (output, value) => {
    writer ??= new OutputWriter(task, origin.outputs);
    if (hasEnded) writer.close();
    if (hasEnded && !hasWarned && !task.isAborted) {
      hasWarned = true;
      task.log(`a value of '${output.name}' is dropped, because its function has returned: await all its work there`);
    }
    return writer.write(output, value);
  };
  let value: unknown;
  try {
    value = await code(
      contextOf(task, heartbeats, write, () => {
        seesAbort = true;
      }),
    );
    if (writer) await writer.finish();
  } finally {
    hasEnded = true;
    heartbeats.close();
    writer?.close();
  }
  const result = resultOf(task, origin, value);
  // A function that can see its abort may have returned early because of it.
  // The node retracts the values of a lost attempt, so one that has written must run again.
  if (!(seesAbort && task.isAborted) && !writer) task.host.keepResult(task, result);
  return result;
}

export function reportFailure(task: Task, { what, definedAt }: Origin, error: unknown): void {
  task.result(resultOfError(task, what, error, definedAt));
}

/** A value that cannot be stored is not retried, because another attempt would only repeat the effect. */
function resultOf(task: Task, { what, definedAt, isCompensation }: Origin, value: unknown): ResultFields {
  let advice = 'Return plain data, or nothing';
  try {
    const body = resultJson(value, 'the result');
    if (body === undefined) return { verdict: 'done' };
    advice = 'Store the data elsewhere, and return a reference to it';
    return { verdict: 'done', body: 0, b: [checkSize(body, task.bodyMax, 'the result')] };
  } catch (error) {
    if (isCompensation) return { verdict: 'done' };
    const cause = error instanceof Error ? error.message : String(error);
    const reason = withLine(`the function has returned a value that cannot be stored: ${cause}. ${advice}`, definedAt);
    task.log(`${what} failed: ${reason}`);
    return { verdict: 'failed', final: true, reason };
  }
}

/** Calls `onSeesAbort` when the function takes the signal, or when a heartbeat throws because of an abort. */
function contextOf(
  task: Task,
  heartbeats: Heartbeats,
  write: UndoContext['write'],
  onSeesAbort: () => void,
): UndoContext {
  const { item } = task;
  return {
    key: item.key as string,
    attempts: (item.attempts ?? 0) as number,
    traceparent: item.traceparent as string | undefined,
    heartbeat: progress => {
      if (task.isAborted) onSeesAbort();
      heartbeats.add(progress);
    },
    progress: fromJson(textAt(item, item.progress)),
    write,
    stepKey: item.stepKey as string,
    result: fromJson(textAt(item, item.stepResult)),
    get signal() {
      onSeesAbort();
      return task.signal;
    },
  };
}
