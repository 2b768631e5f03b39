// Finds mistakes in workflow code by running it a second time.

import { promiseHooks } from 'node:v8';
import { currentScope } from '../scope.js';
import { lineOfCaller, lineOfFunction, withLine } from '../source-lines.js';
import { Execution } from './execution.js';
import { type Entry, entryInWords, isEvent, type StepSpec, stepInWords } from './history.js';

/** Up to this many entries, a history is checked at every event. */
const shortHistory = 512;
const comparedFields = ['body', 'within', 'until', 'routingKey', 'answers', 'reason'] as const;

/** A replay that also compares the messages and durations of the entries from `first` on. */
class StrictReplay extends Execution {
  constructor(
    original: Execution,
    private readonly first: number,
  ) {
    super(original.program, original.name, [...original.history], original.host);
  }

  override start(spec: StepSpec): Entry | undefined {
    const entry = super.start(spec);
    if (
      entry &&
      this.matched > this.first &&
      spec.kind !== 'run' &&
      comparedFields.some(field => entry[field] !== spec[field])
    ) {
      this.stop(withLine(`${stepInWords(spec)} has other arguments`, lineOfCaller()));
    }
    return entry;
  }
}

/** Returns how a replay differs from `original`, whose entries from `first` on are new. */
export async function findNondeterminism(original: Execution, first: number): Promise<string | undefined> {
  const { length } = original.history;
  // A longer history is checked 16 times while it doubles, and at its end, so that the total cost stays linear.
  const stride = 2 ** Math.floor(Math.log2(length)) / 16;
  if (length > shortHistory && !original.ending && Math.floor((first - 1) / stride) === Math.floor(length / stride))
    return undefined;
  const replay = new StrictReplay(original, first);
  await replay.replay();
  const difference = differenceOf(original, replay);
  return (
    difference &&
    `its code is not deterministic. Take times and random values from \`w\`, and let steps return their results. In a replay, ${difference}`
  );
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

/** Explains why the code waits although no step is open. Only this replay pays for a stack trace of each `await`. */
export async function explainStall({ program, name, history, host }: Execution): Promise<string> {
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
  const lines = [...awaits.values()].map(stack => lineOfCaller(stack));
  const open = [...new Set(lines.filter(line => line && !line.includes('node_modules')))].slice(-5);
  const reason = 'its code awaits something that is not a step: do I/O in `w.step`, and wait with `w.sleep`';
  return (open.length > 0 ? open : [lineOfFunction(program.code)]).reduce<string>(withLine, reason);
}
