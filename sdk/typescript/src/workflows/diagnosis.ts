// Finds mistakes in workflow code by running it a second time.

import { currentScope } from '../scope.js';
import { lineOfCaller, lineOfFunction, type UserFunction, withDeepStack, withLine } from '../source-lines.js';
import { AwaitGraph } from './await-graph.js';
import { Execution, type Program } from './execution.js';
import { type Entry, entryInWords, isEvent, type StepSpec, stepInWords } from './history.js';
import { LateValues } from './late-values.js';
import { lossesOf, reportLosses } from './lost-messages.js';
import { promiseHooks } from './promise-hooks.js';
import { maySkipFinally, reportSkippedFinally } from './skipped-finally.js';
import type { Effect } from './unawaited.js';
import { Wait } from './wait.js';

/** Up to this many entries, a history is checked at every event. */
export const shortHistory = 512;
const comparedFields = ['body', 'until', 'routingKey', 'answers', 'reason'] as const;
const oversightsMax = 10;
/** The graph of awaits covers this many entries at the end of a history. */
const graphedMax = 2048;

/** A replay that also compares the messages and durations of the entries that `original` has made. */
class ComparingReplay extends Execution {
  readonly lateValues: LateValues;
  readonly #first: number;

  constructor(original: Execution) {
    super(original.program, original.name, [...original.history], original.host);
    this.#first = original.givenCount;
    this.lateValues = new LateValues(original);
  }

  override addFunction(step: number, code: UserFunction): void {
    super.addFunction(step, code);
    if (!this.open.has(step)) this.lateValues.add(code);
  }

  override deliver(...event: Parameters<Execution['deliver']>): Promise<void> {
    this.lateValues.beforeEvent();
    return super.deliver(...event);
  }

  protected override checkRecorded(entry: Entry, spec: StepSpec): void {
    // The time that is left of a deadline depends on the task.
    const limit = spec.due === undefined ? 'within' : 'due';
    if (this.matched < this.#first || spec.kind === 'run') super.checkRecorded(entry, spec);
    else if (entry[limit] !== spec[limit] || comparedFields.some(field => entry[field] !== spec[field]))
      this.stop(withLine(`${stepInWords(spec)} has other arguments`, lineOfCaller(withDeepStack(() => new Error()))));
  }
}

/**
 * Replays `original`, whose entries from `first` on are new. Returns how the replay differs, or else the execution to keep.
 * That is the replay, so that the functions of steps see what they would see after a restart.
 */
export async function checkByReplay(original: Execution, first: number): Promise<Execution | string> {
  const { length } = original.history;
  // A longer history is checked 16 times while it doubles, and at its end, so that the total cost stays linear.
  const stride = 2 ** Math.floor(Math.log2(length)) / 16;
  if (length > shortHistory && !original.ending && Math.floor((first - 1) / stride) === Math.floor(length / stride))
    return original;
  const replay = new ComparingReplay(original);
  await replay.replay();
  const difference = differenceOf(original, replay);
  if (difference)
    return `its code is not deterministic. Take times and random values from \`w\`, and let steps return their results. In a replay, ${difference}`;
  replay.lateValues.report();
  if (original.isRefused) return original;
  // The original reports these.
  replay.progress = replay.attributes = undefined;
  replay.logLines.length = replay.skips.length = 0;
  replay.unsentNotes = original.unsentNotes;
  replay.hasStartedIo = original.hasStartedIo;
  replay.ioCheckedAt = original.ioCheckedAt;
  return replay;
}

function differenceOf(original: Execution, replay: Execution): string | undefined {
  if (replay.ending?.verdict === 'stopped') return replay.ending.reason;
  const extra = replay.history[original.history.length];
  if (!extra && replay.ending?.verdict === original.ending?.verdict && replay.ending?.body === original.ending?.body)
    return undefined;
  return withLine(
    extra ? `it adds ${entryInWords(extra)}` : 'it has another result',
    lineOfFunction(original.program.code),
  );
}

/** Returns true if `diagnose` may find a mistake. */
export function isSuspect(execution: Execution): boolean {
  const { ending, firstAwaited, history } = execution;
  // A logger may start I/O at each event, so its run is examined only when the history has doubled.
  if (!ending) return !firstAwaited || (execution.hasStartedIo && history.length >= 2 * execution.ioCheckedAt);
  if (ending.verdict !== 'done' && ending.verdict !== 'continued') return false;
  return (
    execution.unawaited.isSuspect(openSteps(execution)) || maySkipFinally(execution) || lossesOf(execution).length > 0
  );
}

/** Reports code that waits for something other than a step, or that has ended without awaiting its steps. */
export async function diagnose(execution: Execution): Promise<void> {
  if (maySkipFinally(execution)) await reportSkippedFinally(execution);
  if (execution.ending) await reportLosses(execution);
  if (execution.ending) await reportOversights(execution);
  else if (execution.firstAwaited) await stopIfAwaitingIo(execution);
  else if (execution.conditions?.size) execution.stop(describeEndlessConditions(execution));
  else execution.stop(await explainStall(execution));
}

function openSteps({ open }: Execution): Effect[] {
  return open.size === 0
    ? []
    : [...open.values()].filter(step => step instanceof Wait).filter(step => !step.spec.detached);
}

async function graphOf(replay: Execution, play: () => Promise<void>): Promise<AwaitGraph> {
  const graph = new AwaitGraph();
  const tracedFrom = replay.history.length - graphedMax;
  await graph.record(() => currentScope() === replay && replay.matched > tracedFrom, play);
  return graph;
}

/** None of the open steps can resume main code that awaits a timer or I/O. */
async function stopIfAwaitingIo(original: Execution): Promise<void> {
  original.hasStartedIo = false;
  original.ioCheckedAt = original.history.length;
  const replay = new Execution(original.program, original.name, [...original.history], original.host);
  const graph = await graphOf(replay, () => replay.replay());
  replay.stop('it was only examined');
  const awaits = graph.awaitsOfIo(replay.outcome!);
  if (awaits) original.stop(describeStall(original.program, awaits));
}

/** Only this replay pays for a stack trace of each step. */
async function reportOversights(original: Execution): Promise<void> {
  if (!original.unawaited.isSuspect(openSteps(original))) return;
  const replay = new Execution(original.program, original.name, [...original.history], original.host);
  replay.tracesSteps = true;
  let hasLosers = false;
  let graph: AwaitGraph | undefined;
  if (original.unawaited.busy(openSteps(original)).length === 0) await replay.replay();
  else
    graph = await graphOf(replay, async () => {
      hasLosers = await replayAndFindLosers(replay);
    });
  const isAbandoned = (step: Effect, isLate: boolean) =>
    (isLate && !hasLosers) || graph?.isOrphan(step.promise) === true;
  const found = (one: Execution) => [
    ...one.unawaited.oversights(),
    ...one.unawaited.abandoned(openSteps(one), isAbandoned),
  ];
  // Code that is not deterministic may not get as far in the replay.
  const oversights = found(replay.ending?.verdict === original.ending?.verdict ? replay : original);
  for (const { text, trace } of oversights.slice(0, oversightsMax)) original.refuse(text, trace && lineOfCaller(trace));
}

/** Returns true if the last delivery has decided a race, or has failed a `Promise.all`. Their other steps may stay open. */
async function replayAndFindLosers(replay: Execution): Promise<boolean> {
  const origins = new WeakMap<Promise<unknown>, Error>();
  const last = { entry: undefined as Entry | undefined, origins: [] as Error[] };
  const stopHooks = promiseHooks.createHook({
    init(promise, parent) {
      if (parent === undefined && currentScope() === replay)
        origins.set(
          promise,
          withDeepStack(() => new Error()),
        );
    },
    settled(promise) {
      const origin = origins.get(promise);
      if (!origin) return;
      if (last.entry !== replay.lastEntry) Object.assign(last, { entry: replay.lastEntry, origins: [] });
      last.origins.push(origin);
    },
  });
  await replay.replay().finally(() => stopHooks());
  const frame = new RegExp(`\\.(race|any${replay.unawaited.hasRejected ? '|all' : ''}) \\(<anonymous>\\)`);
  return last.origins.some(origin => frame.test(String(origin.stack)));
}

/** Explains why the code waits although no step is open. Only this replay pays for a stack trace of each `await`. */
async function explainStall({ program, name, history, host }: Execution): Promise<string> {
  const replay = new Execution(program, name, [...history], host);
  const tracedFrom = history.findLastIndex(isEvent) - shortHistory;
  const awaits = new Map<Promise<unknown>, Error>();
  const stopHooks = promiseHooks.createHook({
    init(promise, parent) {
      if (parent !== undefined && currentScope() === replay && replay.matched > tracedFrom)
        awaits.set(promise, new Error());
    },
    before: promise => awaits.delete(promise),
  });
  await replay.replay().finally(() => stopHooks());
  return describeStall(program, [...awaits.values()]);
}

function describeEndlessConditions({ conditions }: Execution): string {
  const reason =
    'its code waits for a condition that nothing can change, because no step is open: use `w.onSignal`, or set `within`';
  return [...conditions!]
    .slice(0, 5)
    .map(({ predicate }) => lineOfFunction(predicate))
    .reduce<string>(withLine, reason);
}

function describeStall(program: Program, awaits: Error[]): string {
  const lines = awaits.map(stack => lineOfCaller(stack));
  const open = [...new Set(lines.filter(line => line && !line.includes('node_modules')))].slice(-5);
  const reason = 'its code awaits something that is not a step: do I/O in `w.step`, and wait with `w.sleep`';
  return (open.length > 0 ? open : [lineOfFunction(program.code)]).reduce<string>(withLine, reason);
}
