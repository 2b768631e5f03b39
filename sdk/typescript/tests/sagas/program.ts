// Workflows as data, and their generator. This is a port of tests/simulator/saga_program.hpp.

import { seeded } from '#internal/testing/seeded.js';

export class Dice {
  readonly #next: () => number;

  constructor(seed: number) {
    this.#next = seeded(seed).random;
  }

  below(limit: number): number {
    return Math.floor(this.#next() * limit);
  }

  oneIn(count: number): boolean {
    return this.below(count) === 0;
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.below(choices.length)]!;
  }
}

const leaves = ['step', 'slowStep', 'actorCall', 'sleep', 'signal', 'update'] as const;
const groups = ['sequence', 'any', 'race', 'all'] as const;

/** A `buggyStep` registers its compensation after the step, and then throws until a fix is deployed. */
export type Op = (typeof leaves)[number] | (typeof groups)[number] | 'child' | 'buggyStep';

export interface Statement {
  op: Op;
  /** The length of a sleep, or a timeout. */
  time: number | undefined;
  /** Its failure is caught. */
  isOptional: boolean;
  /** A step has the option `undo`, instead of `w.onFailure` before it. */
  hasUndoOption: boolean;
  attemptTimeout: number | undefined;
  attempts: number;
  /** It is the body of a run that has clean-up code. */
  cleansUp: boolean;
  /** Its `undo` runs only if the run fails or is cancelled. */
  reconciles?: boolean;
  /** A signal or an update races a sleep, instead of having a timeout. */
  isRaced?: boolean;
  /** It takes a lock, and releases it in `finally` or at a cancellation. */
  hasLock?: boolean;
  /** The first deploy adds its lock, behind a version guard. */
  isLockNew?: boolean;
  parts: number[];
  /** The statements inside of it have the ids from its own up to this one. */
  end: number;
}

/** The id of a statement is its index. Statement 0 is the body of "saga/0", and a child is named after its body. */
export interface Program {
  /** Each step, call and child has a compensation, or none has. */
  compensates: boolean;
  /** Starts with the policy `new` replace the run and its children. */
  isReplaced: boolean;
  /** Handlers take the signals and updates of the outermost run. */
  hasHandlers?: boolean;
  statements: Statement[];
}

/** Returns whether this statement is undone as soon as the code cannot get its success. */
export function isUndoneAtOnce(code: Program, id: number): boolean {
  const { op, hasUndoOption, reconciles } = code.statements[id]!;
  const hasUndo = op === 'actorCall' || ((op === 'step' || op === 'slowStep') && hasUndoOption);
  return code.compensates && hasUndo && !reconciles;
}

/** Makes the choices that leave the shape of the program as it is. */
export function addStyles(code: Program, dice: Dice): Program {
  code.hasHandlers = dice.oneIn(4);
  for (const one of code.statements) {
    one.reconciles = dice.oneIn(5);
    one.isRaced = dice.oneIn(2);
    if (code.hasHandlers && (one.op === 'signal' || one.op === 'update')) one.op = 'sleep';
  }
  if (dice.oneIn(2)) addLocks(code, dice, 0);
  // The bug would pass through `finally`.
  if (code.statements[1]!.op === 'buggyStep') code.statements[0]!.hasLock = false;
  return code;
}

/** A branch beside others gets none, because its run may end without it. */
function addLocks(code: Program, dice: Dice, id: number): void {
  const one = code.statements[id]!;
  one.hasLock = one.op !== 'buggyStep' && dice.oneIn(2);
  one.isLockNew = dice.oneIn(4);
  // A child that releases a lock at its cancellation has cleaned up, so its retry needs a new round.
  if (one.op === 'sequence' || (one.op === 'child' && code.compensates))
    for (const part of one.parts) addLocks(code, dice, part);
}

export function generate(dice: Dice): Program {
  const statements: Statement[] = [];
  const compensates = !dice.oneIn(4);
  const add = (op: Op, depth: number): number => {
    const hasTime = op === 'sleep' || op === 'signal' || op === 'update' || (op !== 'buggyStep' && dice.oneIn(4));
    const made: Statement = {
      op,
      time: hasTime ? 1 + dice.below(4000) : undefined,
      isOptional: depth !== 0 && dice.oneIn(4),
      hasUndoOption: op !== 'buggyStep' && !dice.oneIn(4),
      attemptTimeout: dice.oneIn(4) ? 1 + dice.below(3000) : undefined,
      attempts: dice.pick([2, 4, 4, 6]),
      cleansUp: depth === 0 && dice.oneIn(2),
      parts: [],
      end: 0,
    };
    const id = statements.push(made) - 1;
    if (depth === 0 && dice.oneIn(6)) made.parts.push(add('buggyStep', 1));
    // `w.any` takes only steps.
    const choices: readonly Op[] = depth >= 3 ? leaves : [...leaves, 'child', ...(op === 'any' ? [] : groups)];
    const count = op === 'child' ? 1 : groups.some(one => one === op) ? 2 + dice.below(2) : 0;
    for (let n = 0; n < count; n++) made.parts.push(add(dice.oneIn(3) ? 'step' : dice.pick(choices), depth + 1));
    // A child that has cleaned up is retried from its beginning, which needs a new round.
    if (op === 'child') statements[id + 1]!.cleansUp = compensates && dice.oneIn(2);
    made.end = statements.length;
    return id;
  };
  add('sequence', 0);
  return { compensates, isReplaced: dice.oneIn(4), statements };
}
