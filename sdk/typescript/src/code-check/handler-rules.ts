// The mistake that is refused in an actor's handler: `forEach(async …)` with work that comes after the turn has ended.

import type { AnyNode } from 'acorn';
import { Data, type Slot, type Value } from './values.js';
import { type Call, type Place, Walker } from './walker.js';

const text =
  '`forEach` does not wait for its async function, so the handler ends before this change. Use `for … of` or `await Promise.all(…)`';

/** The only fact is that the function of a `forEach` has awaited. */
export class HandlerRules extends Walker<'late'> {
  readonly #turn = new Data('turn');
  #callback: Value;
  readonly #lateWrites = new Map<Slot, Place>();
  /** The late writes whose slots the handler has read. */
  readonly #missed = new Set<Place>();

  check(code: object): void {
    // The result of a call may be a promise that waits for the work.
    if (this.follow(code, [this.#turn, new Data('recorded')])?.is === 'result') return;
    this.readAll(this.#turn);
    for (const place of this.#missed) this.refuse(place, text);
  }

  protected isContext(value: Value): boolean {
    return value === this.#turn || this.#isOfTurn(value);
  }

  protected onRead(slot: Slot): void {
    const place = this.#lateWrites.get(slot);
    if (place && !this.#callback) this.#missed.add(place);
  }

  protected onWrite(slot: Slot, target: AnyNode): void {
    if (this.facts.length > 0) this.#lateWrites.set(slot, this.here(target));
  }

  protected onAwait(operand: () => Value): void {
    operand();
    if (this.#callback === this.frame.closure) this.facts = ['late'];
    if (this.#callback) return;
    // The handler may wait for the work in another way. If it does not, the turn fails when it runs.
    this.#lateWrites.clear();
    this.#missed.clear();
  }

  protected override onCall(call: Call): Value {
    const [callback] = call.args;
    if (this.#isOfTurn(call.callee)) this.onWrite(this.#turn.contents, call.node);
    if (call.method !== 'forEach' || callback?.is !== 'closure' || !this.isDirect) return super.onCall(call);
    const [outer, before] = [this.#callback, this.facts];
    if (callback.node.async) this.#callback = callback;
    this.enter(callback);
    [this.#callback, this.facts] = [outer, before];
    // The `forEach` of a stream returns a promise.
    return call.receiver?.is === 'data' ? undefined : { is: 'result' };
  }

  #isOfTurn(value: Value): boolean {
    return value !== undefined && [...this.#turn.fields.values()].some(field => field.value === value);
  }
}
