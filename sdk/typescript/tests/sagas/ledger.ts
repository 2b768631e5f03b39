// The outside system. It deduplicates by key, as a payment provider does, and checks the promises of docs/services/workflows.md.

import { isUndoneAtOnce, type Program } from './program.js';

/** A *round* is one pass of the outermost run from its beginning. */
export interface Request {
  id: number;
  round: number;
  isUndo?: boolean;
}

class Call {
  effects = 0;
  effectsMax = 1;
  isCleaned = false;
  overlapsCleanup = false;
  /** The run with this body has begun its clean-up. */
  hasCleanedUp = false;
  stands = false;
  hasSucceeded = false;
  hasFailed = false;
  isCompensated = false;
  isUndoneByParent = false;
  hasLateAttempt = false;
  /** A run has named it as of unknown outcome. */
  isUnknown = false;
  /** The run was seen to have stopped after this buggy step, and so must have kept its compensation. */
  hasStopped = false;

  constructor(readonly request: Request) {}
}

export class Ledger {
  readonly broken = new Set<string>();
  readonly #owners = new Map<string, Call>();
  readonly #decisions = new Map<string, boolean>();
  readonly #calls = new Map<string, Call>();

  constructor(private readonly code: Program) {}

  call(request: Request): Call {
    const name = `${request.id} ${request.round} ${Boolean(request.isUndo)}`;
    if (!this.#calls.has(name)) this.#calls.set(name, new Call(request));
    return this.#calls.get(name)!;
  }

  onSuccess(request: Request, result: Request): void {
    const { op } = this.code.statements[request.id]!;
    this.call(request).hasSucceeded = true;
    if (result.round !== request.round) this.report('a step got the result of an undone round', request);
    if (op !== 'child' && op !== 'actorCall') this.#checkEffect(this.call(request));
  }

  /** The code has seen the failure of a step. The effects of the actor are known only at an audit. */
  onFailure(request: Request): void {
    const own = this.call(request);
    const isDue = isUndoneAtOnce(this.code, request.id) && this.code.statements[request.id]!.op !== 'actorCall';
    if (isDue && own.stands && !(own.hasFailed || own.isCompensated || own.isUnknown))
      this.report('the code has seen a failure before its undo', request);
    own.hasFailed = true;
  }

  /** `stepKey` is set for the option `undo`. */
  onAttempt(key: string, request: Request, stepKey?: string): void {
    const own = this.call(request);
    if ((this.#owners.get(key) ?? own) !== own) this.report('a key is shared', request);
    this.#owners.set(key, own);
    own.hasLateAttempt ||= own.isCompensated;
    own.overlapsCleanup ||= own.isCleaned;
    if (!request.isUndo) return;
    const inside = this.#inside(request);
    for (const one of inside) one.isCompensated = true;
    // After a reset, the effect that stands may be that of an earlier key.
    if (own.effectsMax > 1) return;
    if (stepKey && inside[0]!.stands && !(this.#owners.get(stepKey) === inside[0] && this.#decisions.get(stepKey)))
      this.report('an undo has the wrong key of its step', request);
  }

  /** Returns false if the request is refused. The first decision about a key stays. */
  decide(key: string, request: Request, accepts: boolean): boolean {
    if (this.#decisions.has(key)) return this.#decisions.get(key)!;
    this.#decisions.set(key, accepts);
    if (!accepts) return false;
    const own = this.call(request);
    own.overlapsCleanup ||= own.isCleaned;
    if (++own.effects > own.effectsMax) this.report('an effect happened twice', request);
    own.stands = !request.isUndo;
    for (const one of request.isUndo ? this.#inside(request) : []) {
      one.stands = false;
      one.isUndoneByParent = one.request.id !== request.id;
    }
    return true;
  }

  onCleanup(body: Request): void {
    this.call(body).hasCleanedUp = true;
    for (const one of this.#inside(body)) one.isCleaned = true;
    for (const one of this.#ownCalls(body)) {
      const mayBeUndone = isUndoneAtOnce(this.code, one.request.id) && !one.hasSucceeded;
      if (one.isCompensated && !one.isUnknown && !mayBeUndone)
        this.report('a compensation came before the clean-up', body);
    }
  }

  checkCleanup(body: Request, isExpected: boolean): void {
    if (this.call(body).hasCleanedUp === isExpected || this.call(body).isUnknown) return;
    this.report(
      isExpected ? 'a cancelled run has not cleaned up' : 'a run has cleaned up without a cancellation',
      body,
    );
  }

  /** The plan of a reset says that this step is repeated with new keys. The run forgets its first effects. */
  onRepeat(request: Request): void {
    for (const one of this.#inside(request)) {
      one.isUnknown = true;
      one.effectsMax++;
      this.call({ ...one.request, isUndo: true }).effectsMax++;
    }
  }

  /** A new run owes nothing for the one that it replaces. */
  onReplacement(round: number): void {
    for (const one of this.#inside({ id: 0, round })) one.isUnknown = true;
  }

  /** Takes all that the actor has committed so far. */
  onBankEntries(entries: readonly Request[]): void {
    for (const entry of entries) this.call(entry).effects = 0;
    for (const entry of entries) {
      this.call(entry).effects++;
      const own = this.call({ ...entry, isUndo: false });
      const undone = entry.isUndo ? this.call(entry).effects : 0;
      own.stands = !entry.isUndo && !own.isUndoneByParent;
      if (undone > own.effects) this.report('a call was undone without its effect', entry);
      // A retry repeats a call whose outcome its run did not await.
      if (own.effects > 1 && this.code.compensates && !own.isUnknown) this.report('an effect happened twice', entry);
    }
  }

  /** The run with this body has failed or was cancelled in this round, and names these compensations as failed. */
  checkUndone({ id: body, round }: Request, named: ReadonlySet<number> = new Set()): void {
    const { statements, compensates } = this.code;
    for (let id = body; compensates && id < statements[body]!.end; id = named.has(id) ? statements[id]!.end : id + 1) {
      const one = this.call({ id, round });
      const hasUndo = statements[id]!.op !== 'buggyStep' || one.hasStopped;
      if (one.stands && hasUndo && !one.isUnknown && !named.has(id))
        this.report('an effect is neither undone nor named', one.request);
    }
  }

  /** The run with this body has completed in this round, and has received or named these statements. */
  checkKept(body: Request, kept: ReadonlySet<number>): void {
    for (const { request, stands, isUnknown } of this.#ownCalls(body)) {
      if (stands && isUndoneAtOnce(this.code, request.id) && !isUnknown && !kept.has(request.id))
        this.report('an effect is neither kept nor undone', request);
    }
  }

  checkAtEnd(): void {
    for (const one of this.#calls.values()) {
      if (one.overlapsCleanup && !one.isUnknown) this.report('a step went on during the clean-up', one.request);
      if (one.hasLateAttempt && !one.isUnknown) this.report('an attempt started after its compensation', one.request);
      if (this.code.statements[one.request.id]!.op === 'actorCall') this.#checkEffect(one);
    }
  }

  report(promise: string, { id, round }: Request): void {
    this.broken.add(`${promise} (statement ${id}, round ${round})`);
  }

  #checkEffect(call: Call): void {
    if (call.hasSucceeded && call.effects === 0) this.report('a step succeeded without an effect', call.request);
  }

  /** Leaves out the calls of the run's children. */
  *#ownCalls({ id: body, round }: Request): Generator<Call> {
    const { statements } = this.code;
    for (let id = body; id < statements[body]!.end; id = statements[id]!.op === 'child' ? statements[id]!.end : id + 1)
      yield this.call({ id, round });
  }

  /** The compensation of a child undoes all of its calls. */
  #inside({ id, round }: Request): Call[] {
    return Array.from({ length: this.code.statements[id]!.end - id }, (_, n) => this.call({ id: id + n, round }));
  }
}
