// Decides whether a run can go on although its code gives recorded steps other data. See "Digests and notes" in
// docs/internals/worker-protocol.md.

import { subjectOf } from './digest.js';
import { type Entry, type StepSpec, stepInWords } from './history.js';

/** The digests of the steps with one kind, name and type that differ from their history. */
interface Digests {
  readonly recorded: Set<number>;
  readonly given: Set<number>;
}

const causes = {
  sameRelease: 'although its release is the same. Take random values and settings from `w`',
  swapped: 'and such steps have swapped places. Keep their order',
  mayRun: 'and its function may still have to run',
};

export type Cause = keyof typeof causes;

/** The recorded steps of one execution whose digests its code has not repeated. */
export class ChangedSteps {
  /** The reason for each function that must not run. Only a replay of a cut history goes on beyond them. */
  readonly functions = new Map<number, string>();
  readonly #digests = new Map<string, Digests>();
  readonly #ended: Set<number>;

  /** `entries` includes the event that the task brings. */
  constructor(
    entries: readonly Entry[],
    private readonly release: number,
  ) {
    this.#ended = new Set(entries.filter(({ e }) => e === 'ended').map(({ step }) => step));
    // A cancellation ends all steps before it, and the history lacks their withdrawals.
    const cleanUp = entries.find(({ kind }) => kind === 'on_cancel')?.step;
    const cancellation = entries.findIndex(({ e, step }) => e === 'ended' && step === cleanUp);
    for (const { step } of entries.slice(0, Math.max(cancellation, 0))) this.#ended.add(step);
  }

  /** Adds a start to which the code gives this digest. Returns `undefined` if the run can go on. */
  add(start: Entry, digest: number): Cause | undefined {
    if (start.release === this.release) return 'sameRelease';
    const key = stepInWords(start);
    const { recorded, given } = this.#digests.get(key) ?? { recorded: new Set(), given: new Set() };
    this.#digests.set(key, { recorded: recorded.add(start.digest!), given: given.add(digest) });
    if (recorded.has(digest) || given.has(start.digest!)) return 'swapped';
    const mayRun =
      start.kind === 'function' ? !this.#ended.has(start.step) : start.kind === 'on_failure' && !start.type;
    return mayRun && start.release !== undefined ? 'mayRun' : undefined;
  }

  /** Returns true if a new step has the data of a recorded one that the code has changed. */
  isRepeatedBy(spec: StepSpec, digest: number): boolean {
    return this.#digests.get(stepInWords(spec))?.recorded.has(digest) === true;
  }
}

/** `revision` is that of the code. Without a `cause`, the text is a warning. */
export function describeChange(spec: StepSpec, revision: number, cause?: Cause): string {
  const subject = subjectOf(spec);
  const what = `its code gives ${spec.kind} '${subject}' other data than its history has recorded`;
  const option = `\`revisions: { '${subject}': ${revision + 1} }\``;
  return `${what}${cause ? `, ${causes[cause]}` : ''}. For a change on purpose, use \`w.version\`, or the option ${option}`;
}
