// The workflow that runs a generated program, and the actor that it calls.

import {
  actor,
  type Deferred,
  reject,
  type Step,
  type StepContext,
  StepError,
  signal,
  type UpdateRequest,
  update,
  type Workflow,
  type WorkflowContext,
  workflow,
} from 'posthorn';
import type { diaryKind } from './diary.js';
import type { Request } from './ledger.js';
import type { Dice, Program } from './program.js';

/** The workflow's view of the test. A replay reports its successes again. */
export interface World {
  hasBug: boolean;
  isDeployed: boolean;
  nextRound(): number;
  onSuccess(request: Request, result: Request): void;
  onFailure(request: Request): void;
  onSignal(signal: Numbered): void;
  attempt(context: StepContext, request: Request): Promise<Request>;
  cleanUp(body: Request): void;
  /** Returns how long a slow request takes. */
  nextDelay(): number;
}

/** The signal and the update carry a number, which the answer repeats. */
export type Numbered = { number: number };
export const nudge = signal<Numbered>('nudge');
export const inquiry = update<Numbered, number>('inquiry');
export const isDeclined = (number: number) => number % 3 === 0;

/** Its state lists the requests that it has accepted. It decides some of them later. */
export function bankKind(dice: Dice, world: World) {
  return actor('bank', {
    state: { entries: [] as Request[], waits: 0 },
    on: {
      book(turn, request: Request) {
        if (dice.oneIn(8)) throw new Error('the turn fails');
        if (dice.oneIn(10)) throw reject('refused');
        if (dice.oneIn(2)) return turn.state.entries[turn.state.entries.push(request) - 1];
        const caller = turn.defer<Request>();
        const when = { after: world.nextDelay() };
        turn
          .remind<{ decide(m: object): void }>({ name: 'bank' }, `${turn.state.waits++}`, when)
          .decide({ request, caller });
        return caller;
      },
      decide(turn, { request, caller }: { request: Request; caller: Deferred<Request> }) {
        if (dice.oneIn(10)) return turn.replyError(caller, 'refused');
        turn.state.entries.push(request);
        turn.reply(caller, request);
      },
    },
  });
}

type WriteNote = (isRelease: boolean) => void;
type Actors = { bank: ReturnType<typeof bankKind>; diary: ReturnType<typeof diaryKind> };

export function sagaKind(code: Program, dice: Dice, world: World, { bank, diary }: Actors) {
  const policy = { attempts: 4, retryMin: 400 };
  const options = { idleAfter: dice.oneIn(2) ? 300 : 60_000, reuse: dice.pick(['join', 'refuse'] as const) };
  const saga: Workflow<Request, Request> = workflow('saga', options, async (w, { id, round: given }: Request) => {
    const round = w.run('round', () => (id === 0 ? world.nextRound() : given));
    if (code.statements[id]!.cleansUp) w.onCancel(() => cleanUp(w, { id, round }));
    if (code.hasHandlers && id === 0) {
      w.onSignal(nudge, signal => world.onSignal(signal));
      w.onUpdate(inquiry, asked => handleUpdate(w, asked));
    }
    let number = 0;
    await locked(w, { id, round }, isRelease => w.send(diary, '1').write({ id, round, number: ++number, isRelease }));
    return { id, round };
  });

  async function handleUpdate(w: WorkflowContext, { number }: Numbered): Promise<number> {
    await w.sleep(1000 * (1 + (number % 4)));
    if (isDeclined(number)) throw reject('declined');
    return number;
  }

  async function locked(w: WorkflowContext, request: Request, writeNote: WriteNote): Promise<void> {
    const { hasLock, isLockNew } = code.statements[request.id]!;
    if (!hasLock || (isLockNew && !(world.isDeployed && w.version(`lock ${request.id}`, 1) >= 1)))
      return guarded(request.id, run(w, request, writeNote));
    writeNote(false);
    const remove = w.onCancel(() => writeNote(true));
    try {
      await guarded(request.id, run(w, request, writeNote));
    } finally {
      remove();
      writeNote(true);
    }
  }

  async function cleanUp(w: WorkflowContext, body: Request): Promise<void> {
    await w.step('clean-up', () => world.cleanUp(body), policy);
    await w.sleep(1000);
  }

  async function answer(w: WorkflowContext, time: number, asked?: UpdateRequest<Numbered, number>): Promise<void> {
    if (!asked) return;
    if (time % 2 === 0) await w.sleep(time);
    if (isDeclined(asked.input.number)) asked.refuse('declined');
    else asked.reply(asked.input.number);
  }

  async function guarded(id: number, work: Promise<unknown>): Promise<void> {
    try {
      await work;
    } catch (error) {
      if (!(error instanceof StepError && code.statements[id]!.isOptional)) throw error;
    }
  }

  async function run(w: WorkflowContext, request: Request, writeNote: WriteNote): Promise<void> {
    const { op, parts, isRaced, time } = code.statements[request.id]!;
    const inner = parts.map(id => ({ id, round: request.round }));
    const runPart = (part: Request) => locked(w, part, writeNote);
    if (op === 'sequence') {
      for (const part of inner) await runPart(part);
    } else if (op === 'all') {
      await Promise.all(inner.map(runPart));
    } else if (op === 'race') {
      await Promise.race(inner.map(runPart));
    } else if (op === 'any') {
      const first = await w.any(inner.map(part => start(w, part)));
      await finish(w, inner[first.key]!, first.value);
    } else if (isRaced && (op === 'signal' || op === 'update')) {
      const wait = op === 'signal' ? w.signal(nudge) : w.update(inquiry);
      await finish(w, request, await Promise.race([wait, w.sleep(time!)]));
    } else {
      await finish(w, request, await outcome(w, request));
    }
  }

  async function outcome(w: WorkflowContext, request: Request): Promise<unknown> {
    try {
      return await start(w, request);
    } catch (error) {
      if (error instanceof StepError) world.onFailure(request);
      throw error;
    }
  }

  function start(w: WorkflowContext, request: Request): Step<unknown> {
    const statement = code.statements[request.id]!;
    const { op, time: within, attempts, hasUndoOption, reconciles, attemptTimeout: timeout } = statement;
    if (op === 'sleep') return w.sleep(within!);
    if (op === 'signal') return w.signal(nudge, { within });
    if (op === 'update') return w.update(inquiry, { within });
    if (op === 'actorCall') {
      const undo = { ...request, isUndo: true };
      const call = w.call(bank, '1');
      return call.book(request, code.compensates ? { within, undo: b => b.book(undo), reconciles } : { within });
    }
    if (op === 'child' || (op !== 'buggyStep' && !hasUndoOption)) onFailure(w, request);
    const reuse = code.isReplaced ? 'new' : undefined;
    if (op === 'child')
      return w.child(saga, `${request.id + 1}`, { ...request, id: request.id + 1 }, { within, reuse });
    const undo = code.compensates && hasUndoOption ? { undo: undoOf(request), undoPolicy: policy, reconciles } : {};
    return w.step(JSON.stringify(request), context => world.attempt(context, request), {
      ...policy,
      attempts,
      within,
      timeout,
      ...undo,
    });
  }

  async function finish(w: WorkflowContext, request: Request, result: unknown): Promise<void> {
    const { op, time } = code.statements[request.id]!;
    if (op === 'update') return answer(w, time!, result as UpdateRequest<Numbered, number> | undefined);
    if (op === 'signal' && !result) throw new StepError('no signal came', 'nudge', 'timeout');
    if (op === 'signal') return world.onSignal(result as Numbered);
    if (op === 'sleep') return;
    world.onSuccess(request, result as Request);
    if (op !== 'buggyStep') return;
    onFailure(w, request);
    if (world.hasBug) throw new Error('a bug');
  }

  function onFailure(w: WorkflowContext, request: Request): void {
    if (code.compensates) w.onFailure(JSON.stringify(request), undoOf(request), policy);
  }

  function undoOf(request: Request) {
    return (context: StepContext) => world.attempt(context, { ...request, isUndo: true });
  }

  return saga;
}
