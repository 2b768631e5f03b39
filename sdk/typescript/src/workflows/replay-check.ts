// The option `checkReplay`: after each event, a replay must repeat what the code has done.

import { lineOfCaller, lineOfFunction, withDeepStack, withLine } from '../source-lines.js';
import { Execution } from './execution.js';
import { type Entry, entryInWords, type StepSpec, stepInWords } from './history.js';

/** Up to this many entries, a history is checked at every event. */
const shortHistory = 512;
const comparedFields = ['body', 'until', 'routingKey', 'answers', 'reason'] as const;

/** A replay that also compares the messages and durations of the entries that `original` has made. */
class ComparingReplay extends Execution {
  readonly #first: number;

  constructor(original: Execution) {
    super(original.program, original.name, [...original.history], original.host);
    this.#first = original.givenCount;
  }

  protected override checkRecorded(entry: Entry, spec: StepSpec): void {
    // The time that is left of a deadline depends on the task.
    const limit = spec.due === undefined ? 'within' : 'due';
    const isCompared = this.matched >= this.#first && spec.kind !== 'run';
    if (isCompared && (entry[limit] !== spec[limit] || comparedFields.some(field => entry[field] !== spec[field])))
      this.stop(withLine(`${stepInWords(spec)} has other arguments`, lineOfCaller(withDeepStack(() => new Error()))));
    else super.checkRecorded(entry, spec);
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
  const isBetweenChecks = Math.floor((first - 1) / stride) === Math.floor(length / stride);
  if (length > shortHistory && isBetweenChecks && !original.runEnding) return original;
  const replay = new ComparingReplay(original);
  await replay.replay();
  const difference = differenceOf(original, replay);
  if (difference)
    return `its code is not deterministic. Take random values from \`w\`, and let steps return their results. In a replay, ${difference}`;
  // The original reports these.
  replay.progress = replay.attributes = undefined;
  replay.logLines.length = replay.skips.length = 0;
  replay.unsentNotes = original.unsentNotes;
  replay.rules = original.rules;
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
