// The outside system. It deduplicates by key, as a payment provider does, and checks the promises of docs/workflows.md.

import type { Program } from './program.js';

/** A *round* is one pass of the outermost run from its beginning. */
export interface Request {
  id: number;
  round: number;
  isUndo?: boolean;
}

class Call {
  effects = 0;
  stands = false;
  hasSucceeded = false;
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

  /** `stepKey` is set for the option `undo`. */
  onAttempt(key: string, request: Request, stepKey?: string): void {
    const own = this.call(request);
    if ((this.#owners.get(key) ?? own) !== own) this.report('a key is shared', request);
    this.#owners.set(key, own);
    own.hasLateAttempt ||= own.isCompensated;
    if (!request.isUndo) return;
    const inside = this.#inside(request);
    for (const one of inside) one.isCompensated = true;
    if (stepKey && inside[0]!.stands && !(this.#owners.get(stepKey) === inside[0] && this.#decisions.get(stepKey)))
      this.report('an undo has the wrong key of its step', request);
  }

  /** Returns false if the request is refused. The first decision about a key stays. */
  decide(key: string, request: Request, accepts: boolean): boolean {
    if (this.#decisions.has(key)) return this.#decisions.get(key)!;
    this.#decisions.set(key, accepts);
    if (!accepts) return false;
    const own = this.call(request);
    if (++own.effects > 1) this.report('an effect happened twice', request);
    own.stands = !request.isUndo;
    for (const one of request.isUndo ? this.#inside(request) : []) {
      one.stands = false;
      one.isUndoneByParent = one.request.id !== request.id;
    }
    return true;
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

  checkAtEnd(): void {
    for (const one of this.#calls.values()) {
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

  /** The compensation of a child undoes all of its calls. */
  #inside({ id, round }: Request): Call[] {
    return Array.from({ length: this.code.statements[id]!.end - id }, (_, n) => this.call({ id: id + n, round }));
  }
}
