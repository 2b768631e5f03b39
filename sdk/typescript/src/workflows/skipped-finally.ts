// The promise of `w.continueAsNew` never settles, so the `finally` blocks of code that awaits it never run.
// A replay in which it resolves shows whether one of them has a step.

import { linesOfCallers } from '../source-lines.js';
import { Execution } from './execution.js';
import type { StepSpec } from './history.js';
import { commentOrString, sourceAt } from './sources.js';

/** A `try` block and a `finally` block are searched for this many lines. */
const linesMax = 200;
const verdictsMax = 1000;
const followedByFinally = new Map<string, boolean>();

class ResumingReplay extends Execution {
  readonly dropped: [spec: StepSpec, trace: Error][] = [];
  #hasResumed = false;

  override continuation(): Promise<never> | undefined {
    if (this.#hasResumed) return undefined;
    this.#hasResumed = true;
    return Promise.resolve() as Promise<never>;
  }

  override onDroppedStep(spec: StepSpec, trace: Error): void {
    this.dropped.push([spec, trace]);
  }

  override refuse(): void {}
}

/** Returns true if `reportSkippedFinally` may find a step. */
export function maySkipFinally({ ending, continuedAt }: Execution): boolean {
  return ending?.verdict === 'continued' && linesOfCallers(continuedAt!).some(isFollowedByFinally);
}

export async function reportSkippedFinally(original: Execution): Promise<void> {
  const replay = new ResumingReplay(original.program, original.name, [...original.history], original.host);
  await replay.replay();
  const found = replay.dropped.find(([, trace]) => linesOfCallers(trace).some(isInFinally));
  if (found) original.onDroppedStep(...found);
}

function isFollowedByFinally(place: string): boolean {
  const known = followedByFinally.get(place);
  if (known !== undefined) return known;
  const { lines = [], number = 1 } = sourceAt(place) ?? {};
  const verdict = lines.slice(number - 1, number + linesMax).some(line => /\bfinally\s*(?:[{(]|$)/.test(line));
  if (followedByFinally.size < verdictsMax) followedByFinally.set(place, verdict);
  return verdict;
}

function isInFinally(place: string): boolean {
  const { lines = [], number = 1, column = 1 } = sourceAt(place) ?? {};
  const before = [...lines.slice(0, number - 1).slice(-linesMax), lines[number - 1]?.slice(0, column - 1)].join('\n');
  const open: string[] = [];
  for (const [token] of before.replace(commentOrString, '').matchAll(/(?:\bfinally\s*)?[{(]|[})]/g)) {
    if (token === '}' || token === ')') open.pop();
    else open.push(token);
  }
  return open.some(token => token.startsWith('finally'));
}
