// What the check knows about a value without running the code. `undefined` stands for a value that it does not know.

import type { Binding, FunctionNode, FunctionSource } from './function-source.js';

export type Value =
  /** `w`, or one of its members. */
  | { readonly is: 'context'; readonly member?: string }
  /** The promise of a step or a wait. */
  | { readonly is: 'step' }
  /** The result of a function that the check does not follow. */
  | { readonly is: 'result' }
  /** A value from outside. Reading it may run a getter, so the check does that only if it must. */
  | { readonly is: 'outer'; readonly member?: string; readonly get: () => unknown }
  | { readonly is: 'arguments'; readonly values: readonly Value[] }
  | Closure
  | Data
  | undefined;

export interface Closure {
  readonly is: 'closure';
  readonly node: FunctionNode;
  readonly source: FunctionSource;
  /** The call in which the function was created. */
  readonly outer?: Frame;
}

/** One call of a function. */
export interface Frame {
  readonly closure: Closure;
  readonly caller: Frame | undefined;
  readonly variables: Map<Binding, Slot>;
  readonly results: Value[];
}

/** A variable, a field, or the contents of a collection. */
export interface Slot {
  value?: Value;
  readonly binding?: Binding;
}

const changingMethods = {
  array: /^(push|pop|shift|unshift|splice)$/,
  collection: /^(add|set|delete|clear)$/,
  object: /(?!)/,
  // A schema can turn a field into an immutable object whose `add` or `set` returns a copy.
  recorded: /^(push|pop|shift|unshift|splice)$/,
  turn: /^(push|pop|shift|unshift|splice|add|set|delete|clear)$/,
};

/** An object that only the checked code owns. The fields of a recorded value or a turn are such objects too. */
export class Data {
  readonly is = 'data';
  readonly contents: Slot = {};
  readonly fields = new Map<string, Slot>();

  constructor(readonly sort: keyof typeof changingMethods) {}

  field(key: string): Slot {
    const isDeep = this.sort === 'recorded' || this.sort === 'turn';
    if (!this.fields.has(key)) this.fields.set(key, { value: isDeep ? new Data(this.sort) : undefined });
    return this.fields.get(key)!;
  }

  isChangedBy(method: string): boolean {
    return changingMethods[this.sort].test(method);
  }
}

/** Returns the slots of a value at every depth. */
export function slotsIn(value: Value): Set<Slot> {
  const slots = new Set<Slot>([{ value }]);
  // The loop also visits the slots that it adds.
  for (const { value } of slots)
    if (value?.is === 'data') for (const slot of [value.contents, ...value.fields.values()]) slots.add(slot);
  return slots;
}

/** Returns the real value if it is from outside. */
export function realValue(value: Value): unknown {
  return value?.is === 'outer' ? value.get() : undefined;
}
