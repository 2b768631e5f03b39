// Stops a run whose code can never go on, or has ended and left something behind. A second replay finds the line.

import { Pending } from '../pending.js';
import { isOfForEach, promiseHooks, traceOfPromise } from '../promise-hooks.js';
import { currentScope } from '../scope.js';
import { lineOfCaller, lineOfFunction, withDeepStack, withLine } from '../source-lines.js';
import type { Rejected } from './deliveries.js';
import { Execution } from './execution.js';
import { isEvent } from './history.js';
import type { Oversight } from './unawaited.js';

/** The line of a stall is searched in this many entries before the last event. */
const tracedMax = 512;

/** Returns true if `diagnose` may stop the run. */
export function isSuspect(execution: Execution): boolean {
  const { ending } = execution;
  if (!ending) return !execution.firstAwaited;
  if (execution.isPast || (ending.verdict !== 'done' && ending.verdict !== 'continued')) return false;
  return Boolean(execution.races?.hasTakers || oversightOf(execution, false));
}

export async function diagnose(execution: Execution): Promise<void> {
  const blocker = execution.handlers?.blocker;
  if (!execution.ending && blocker) {
    const text = `its code has ended, but the handler of the update '${blocker}' waits for something that no step can bring`;
    return execution.stop(withLine(`${text}. Let the handler answer before the code ends`, execution.origin));
  }
  if (!execution.ending)
    return execution.stop(execution.conditions?.size ? describeConditions(execution) : await describeStall(execution));
  execution.races?.checkEnd();
  if (!oversightOf(execution, false)) return;
  const replay = await TracingReplay.of(execution);
  // Code that is not deterministic may not get as far in the replay.
  const source = replay.ending?.verdict === execution.ending.verdict ? replay : execution;
  const mayHaveLosers = replay.mayHaveLosers || execution.races?.hasOpenPromises === true;
  const found = oversightOf(source, mayHaveLosers && replay.ofForEach.size === 0);
  if (found) execution.refuse(found.text, found.trace && lineOfCaller(found.trace));
}

/** No hook shows which async function awaits a step. So any function that may be left behind excuses all such steps. */
function oversightOf(execution: Execution, mayHaveLosers: boolean): Oversight | undefined {
  const { unawaited, handlers, open } = execution;
  const isExcused = mayHaveLosers || handlers?.count || handlers?.hasHeldEnd || execution.isAfterEnd;
  return unawaited.unread() ?? (isExcused ? undefined : unawaited.abandoned(open.values()));
}

/** Only this replay pays for a stack trace of each step and of each promise. */
class TracingReplay extends Execution {
  override tracesSteps = true;
  /** A `Promise.all` has failed, or a promise that the code may use as a race has settled while a step was open. */
  mayHaveLosers = false;
  /** The running async functions that `forEach` has called. No race can have them, unless the code has made its own. */
  readonly ofForEach = new Set<Promise<unknown>>();
  readonly #ofAll = new WeakSet<Promise<unknown>>();

  static async of({ program, name, history, host }: Execution): Promise<TracingReplay> {
    const replay = new TracingReplay(program, name, [...history], host);
    const constructed = new WeakSet<Promise<unknown>>();
    const init = (promise: Promise<unknown>, parent: unknown) => {
      if (parent !== undefined || currentScope() !== replay) return;
      const trace = withDeepStack(() => traceOfPromise(init));
      const stack = String(trace.stack);
      if (isOfForEach(trace)) replay.ofForEach.add(promise);
      const [, maker] = /(new Promise|\.withResolvers|\.all) \(<anonymous>\)/.exec(stack) ?? [];
      if (maker === '.all') replay.#ofAll.add(promise);
      else if (maker && !stack.includes(`new ${Pending.name} (`)) constructed.add(promise);
    };
    const stopHooks = promiseHooks.createHook({
      init,
      settled(promise) {
        replay.ofForEach.delete(promise);
        if (!constructed.has(promise) || !replay.firstAwaited) return;
        replay.mayHaveLosers = true;
        replay.ofForEach.clear();
      },
    });
    await replay.replay().finally(() => stopHooks());
    return replay;
  }

  override onRejections(rejections: Rejected[]): void {
    this.mayHaveLosers ||= rejections.some(({ promise }) => this.#ofAll.has(promise));
    super.onRejections(rejections);
  }
}

/** Explains why the code waits although no step is open. Only this replay pays for a stack trace of each `await`. */
async function describeStall({ program, name, history, host }: Execution): Promise<string> {
  const replay = new Execution(program, name, [...history], host);
  const tracedFrom = history.findLastIndex(isEvent) - tracedMax;
  const awaits = new Map<Promise<unknown>, Error>();
  const stopHooks = promiseHooks.createHook({
    init(promise, parent) {
      if (parent !== undefined && currentScope() === replay && replay.matched > tracedFrom)
        awaits.set(promise, new Error());
    },
    before: promise => awaits.delete(promise),
  });
  await replay.replay().finally(() => stopHooks());
  const lines = [...awaits.values()].map(stack => lineOfCaller(stack));
  const open = [...new Set(lines.filter(line => line && !line.includes('node_modules')))].slice(-5);
  const reason = 'its code awaits something that is not a step: do I/O in `w.step`, and wait with `w.sleep`';
  return (open.length > 0 ? open : [lineOfFunction(program.code)]).reduce<string>(withLine, reason);
}

function describeConditions({ conditions }: Execution): string {
  const reason =
    'its code waits for a condition that nothing can change, because no step is open: use `w.onSignal`, or set `within`';
  return [...conditions!]
    .slice(0, 5)
    .map(({ predicate }) => lineOfFunction(predicate))
    .reduce<string>(withLine, reason);
}
