// Generates workflows that wait for signals and deadlines, with the times of those signals and of faults.

import assert from 'node:assert/strict';
import fc from 'fast-check';
import { type Step, signal, type WorkflowContext, workflow } from 'posthorn';

/** Signals are sent in the middle of a tick. The offsets of deadlines keep them apart from those and from each other. */
export const tick = 10_000;
const [deadlineOffset, timeoutOffset] = [3000, 70];

/** Each field has a type that JSON lacks. */
export const messageOf = (n: number) => ({ at: new Date(n), id: BigInt(n) << 64n, bytes: [Uint8Array.of(n)] });
type Message = ReturnType<typeof messageOf>;

export const signals = { a: signal<Message>('a'), b: signal<Message>('b') };

/** The test sets this to the clock of its node. */
export const clock = { sleep: (_: number) => Promise.resolve() };

type Name = keyof typeof signals;

/** A `deadline` is one of those that the run sets at its start. A `timeout` or `within` counts ticks from now. */
type Source = { signal: Name; within?: number } | { deadline: number } | { timeout: number };

/** A `loop` repeats its `any` while a signal wins. A `pause` is the length of a slow step after each `any`. */
interface Statement {
  sources: Source[];
  isLoop: boolean;
  pause: number | undefined;
}

interface Program {
  /** A pause is a slow function instead of a sleep. A fault then repeats it, which delays all later code. */
  hasSlowFunctions: boolean;
  deadlines: number[];
  statements: Statement[];
}

export interface Scenario {
  program: Program;
  ticks: { sends: Name[]; fault: 'killWorker' | 'crash' | 'restart' | undefined }[];
  /** The worker is absent during these ticks. */
  outage: { from: number; to: number } | undefined;
}

const tickCount = 5;

/** With an outage, a program sets no deadline after its start, except for its pauses. */
export function scenarios(hasOutage: boolean): fc.Arbitrary<Scenario> {
  const name = fc.constantFrom<Name>('a', 'b');
  const soon = fc.nat(1);
  const deadline = fc.record({ deadline: fc.nat(1) });
  const relative = [fc.record({ signal: name, within: soon }), fc.record({ timeout: soon })];
  const source = fc.oneof<fc.Arbitrary<Source>[]>(fc.record({ signal: name }), ...(hasOutage ? [] : relative));
  const others = fc.uniqueArray(source, { minLength: 1, maxLength: 2, selector: one => Object.values(one)[0] });
  const statement = fc.record({
    sources: fc
      .tuple(others, deadline, fc.boolean())
      .map(([some, last, isLast]) => (isLast ? [...some, last] : [last, ...some])),
    isLoop: fc.boolean(),
    pause: fc.option(soon, { nil: undefined, freq: 2 }),
  });
  const fault = fc.option(fc.constantFrom('killWorker', 'crash', 'restart'), { nil: undefined, freq: 2 });
  const index = fc.nat(tickCount - 1);
  return fc.record({
    program: fc.record({
      hasSlowFunctions: hasOutage ? fc.boolean() : fc.constant(false),
      deadlines: fc.uniqueArray(fc.integer({ min: 1, max: tickCount }), { minLength: 2, maxLength: 2 }),
      statements: fc.array(statement, { minLength: 1, maxLength: 3 }),
    }),
    ticks: fc.array(fc.record({ sends: fc.array(name, { maxLength: 3 }), fault }), {
      minLength: tickCount,
      maxLength: tickCount,
    }),
    outage: hasOutage
      ? fc.tuple(index, index).map(([from, more]) => ({ from, to: from + more }))
      : fc.constant(undefined),
  });
}

/** Throws if a type was lost. */
function numberOf(value: unknown): number | undefined {
  const n = (value as Message | undefined)?.at.getTime();
  if (n !== undefined) assert.deepEqual(value, messageOf(n));
  return n;
}

async function interpret(w: WorkflowContext, { hasSlowFunctions, deadlines, statements }: Program): Promise<string[]> {
  const sleeps = deadlines.map(ticks => w.sleep(ticks * tick + deadlineOffset));
  const later = (ticks: number) => ticks * tick + timeoutOffset;
  const stepOf = (source: Source): Step<unknown> => {
    if ('deadline' in source) return sleeps[source.deadline]!;
    if ('timeout' in source) return w.sleep(later(source.timeout));
    return w.signal(signals[source.signal], { within: source.within === undefined ? undefined : later(source.within) });
  };
  const seen: string[] = [];
  for (const { sources, isLoop, pause } of statements) {
    for (let goesOn = true; goesOn; ) {
      const { key, value } = await w.any(sources.map(stepOf));
      seen.push(`${JSON.stringify(sources[key])} ${numberOf(value)}`);
      goesOn = isLoop && value !== undefined;
      if (pause === undefined) continue;
      const result = await w.step('work', [value], async given => {
        if (hasSlowFunctions) await clock.sleep(later(2 * pause));
        return given;
      });
      seen.push(`result ${numberOf(result)}`);
      if (!hasSlowFunctions) await w.sleep(later(pause));
    }
  }
  // A run that has ended would refuse the last signals.
  await w.sleep(tickCount * tick);
  return seen;
}

export const timedKinds = {
  kept: workflow('kept', { idleAfter: '1h' }, interpret),
  evicted: workflow('evicted', { idleAfter: 100 }, interpret),
};
