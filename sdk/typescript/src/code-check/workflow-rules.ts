// The mistakes that are refused in a workflow.

import * as crypto from 'node:crypto';
import type { AnyNode } from 'acorn';
import { type FunctionSource, isFunction, keyOf } from './function-source.js';
import { Data, type Slot, type Value } from './values.js';
import { type Call, type Place, Walker } from './walker.js';

type Fact = {
  readonly slot: Slot;
  readonly place: Place;
} /** A function that a replay skips has changed the slot. */ & (
  | { readonly is: 'changed'; readonly by: string }
  /** A compensation reads the empty variable. It has `missed` the value once the code has waited. */
  | { readonly is: 'captured' | 'missed'; readonly pass: object }
);

const waits = /^(sleep|sleepUntil|signal|update|condition|any)$/;
const effects = /^(step|call|activity|child)$/;
const logs = /^(log|trace|debug|info|warn|error)$/;
const messages = /^(send|publish|write)$/;
const emptyValues = /^(undefined|void 0|null|false|!1|''|"")$/;

export class WorkflowRules extends Walker<Fact> {
  /** It exists inside of the function of a step, a compensation or `w.run`. */
  #accesses: { reads: Set<Slot>; writes: Map<Slot, Place> } | undefined;
  /** The handlers and compensations, which may run after any other code. */
  readonly #later: (() => void)[] = [];
  /** The variables that have had a value. */
  readonly #filled = new Set<Slot>();
  /** It identifies this pass of the innermost loop. */
  #pass = {};
  readonly #declaredIn = new Map<Slot, object>();
  #stepCount = 0;
  /** The code has read `w.isReplaying` since its last step, so a random value may be only for a log or metric. */
  #mayBeLogging = false;
  #continuations = { count: 0, countAtTry: 0 };
  /** The `conditionCount` at the start of a `finally` block that `w.continueAsNew` skips. */
  #skippedAt: number | undefined;

  check(code: object): void {
    this.readAll(this.follow(code, [{ is: 'context' }, new Data('recorded')]));
    const atEnd = this.facts.filter(fact => fact.is === 'changed');
    for (const walk of [...this.#later]) {
      this.facts = atEnd;
      walk();
    }
  }

  protected isContext(value: Value): boolean {
    return value?.is === 'context';
  }

  protected onRead(slot: Slot): void {
    this.#mayBeLogging ||= slot.value?.is === 'context' && slot.value.member === 'isReplaying';
    if (this.#accesses) this.#accesses.reads.add(slot);
    else if (this.isDirect) this.#checkRead(slot);
  }

  protected onWrite(slot: Slot, target: AnyNode, assigned?: AnyNode | null): void {
    const place = this.here(target);
    if (this.#accesses) return void this.#accesses.writes.set(slot, place);
    const own = this.facts.filter(fact => fact.slot === slot);
    this.facts = this.facts.filter(fact => fact.slot !== slot);
    if (slot.binding?.declaration === target) this.#declaredIn.set(slot, this.#pass);
    if (assigned === null || (assigned && emptyValues.test(place.source.textOf(assigned)))) return;
    this.#filled.add(slot);
    // A variable from before a loop has its value in the next pass.
    const missed = own.find(fact => fact.is === 'missed' && fact.pass === this.#declaredIn.get(slot));
    if (missed && !own.some(fact => fact.is === 'captured')) {
      const text = `a compensation reads '${place.source.textOf(target)}', which the workflow fills only after a later step, so it would see no value`;
      this.refuse(missed.place, `${text}. Use the \`result\` of an \`undo\`, or register it afterwards`);
    }
  }

  protected onAwait(operand: () => Value): void {
    const stepCount = this.#stepCount;
    operand();
    if (this.#stepCount === stepCount) return;
    this.facts = this.facts.map(fact =>
      fact.is === 'captured' && this.#isLocal(fact.slot) ? { ...fact, is: 'missed' } : fact,
    );
  }

  protected override repeat(pass: () => void): void {
    const outer = this.#pass;
    super.repeat(() => {
      this.#pass = {};
      pass();
    });
    this.#pass = outer;
  }

  protected override walk(node: AnyNode): void {
    const continuations = this.#continuations;
    const { count, countAtTry } = continuations;
    if (node.type === 'TryStatement') continuations.countAtTry = count;
    super.walk(node);
    continuations.countAtTry = countAtTry;
  }

  protected override walkFinally(block: AnyNode): void {
    const [{ count, countAtTry }, skippedAt] = [this.#continuations, this.#skippedAt];
    if (count > countAtTry) this.#skippedAt = this.conditionCount;
    super.walkFinally(block);
    [this.#continuations.count, this.#skippedAt] = [count, skippedAt];
  }

  protected override onCall(call: Call): Value {
    const { node, callee, receiver } = call;
    if (this.#accesses) return super.onCall(call);
    if (callee?.is === 'context' && callee.member) return this.#onMember(callee.member, call);
    if (this.isDirect && callee?.is === 'outer' && /^(random|getRandom)/.test(callee.member ?? 'random')) {
      const isForLog = this.#mayBeLogging || isLogged(node, this.here(node).source);
      if (!isForLog && randomFunctions().includes(this.real(callee)))
        this.refuse(
          this.here(node),
          'its own code makes a random value, which differs in a replay. Use `w.random()`, `w.uuid()` or `w.run`',
        );
    }
    const result = super.onCall(call);
    // `w.call(kind, id)` returns an object whose methods return steps.
    if (receiver?.is !== 'step') return result;
    if (fateOf(node, this.here(node).source) === 'tested') this.#refuseTest(node);
    return receiver;
  }

  #onMember(member: string, { node, args }: Call): Value {
    const place = this.here(node);
    const [code] = args.filter(one => one?.is === 'closure');
    const isAwaitable = waits.test(member) || effects.test(member);
    const fate = isAwaitable ? fateOf(node, place.source) : 'used';
    if (fate === 'tested') this.#refuseTest(node);
    if (fate === 'dropped' && waits.test(member))
      this.refuse(place, `nothing awaits \`w.${member}\`, so the code goes on at once. Add \`await\``);
    if ((isAwaitable || messages.test(member)) && this.conditionCount === this.#skippedAt)
      this.refuse(
        place,
        'a step in a `finally` block never runs after `w.continueAsNew`. Continue as new after the block',
      );
    if (isAwaitable) this.#mayBeLogging = false;
    if (isAwaitable && member !== 'condition') this.#stepCount++;
    for (const value of args) this.readAll(value);

    if (member === 'continueAsNew') this.#continuations.count++;
    else if (member === 'condition') this.enter(code);
    else if (member === 'run') this.#walkSkipped(code, 'the function of `w.run`');
    else if (member === 'onFailure') this.#addCompensation(code, place);
    else if (member === 'step') {
      const options = args.at(-1);
      this.#walkSkipped(code, 'a step');
      if (options?.is === 'data') this.#addCompensation(options.fields.get('undo')?.value, place);
    } else if (/^on(Signal|Update|Cancel)$/.test(member)) {
      if (member !== 'onCancel') this.repeat(() => this.enter(code));
      this.#later.push(() => this.enter(code));
    }
    return isAwaitable ? { is: 'step' } : undefined;
  }

  #addCompensation(code: Value, place: Place): void {
    const isEmpty = (slot: Slot) =>
      this.#isLocal(slot) &&
      !this.#filled.has(slot) &&
      [...slot.binding!.assigners].every(one => one === slot.binding!.owner);
    const empty = this.#walkSkipped(code, 'a compensation').filter(isEmpty);
    this.facts = [...this.facts, ...empty.map(slot => ({ is: 'captured' as const, slot, place, pass: this.#pass }))];
    this.#later.push(() => this.#walkSkipped(code, 'a compensation'));
  }

  /**
   * Walks through a function that a replay does not run, and returns what it reads.
   * That excludes what it also writes, which may be a cache that it fills when it finds it empty.
   */
  #walkSkipped(code: Value, by: string): Slot[] {
    const [before, reads, writes] = [this.facts, new Set<Slot>(), new Map<Slot, Place>()];
    this.#accesses = { reads, writes };
    this.readAll(this.enter(code));
    this.#accesses = undefined;
    this.facts = before;
    const inputs = [...reads].filter(slot => !writes.has(slot));
    for (const slot of inputs) this.#checkRead(slot);
    this.facts = [...before, ...[...writes].map(([slot, place]) => ({ is: 'changed' as const, slot, place, by }))];
    return inputs;
  }

  #checkRead(slot: Slot): void {
    for (const fact of this.facts) {
      if (fact.is !== 'changed' || fact.slot !== slot) continue;
      const text = `${fact.by} changes '${fact.place.source.textOf(fact.place.node)}', which the workflow's other code reads`;
      this.refuse(fact.place, `${text}. A replay does not run that function, so return the value instead`);
    }
  }

  #refuseTest(node: AnyNode): void {
    this.refuse(this.here(node), 'a promise is used as a truth value, and is always true. Add `await`');
  }

  #isLocal(slot: Slot): boolean {
    return slot.binding !== undefined && this.frame?.variables.get(slot.binding) === slot;
  }
}

function randomFunctions(): unknown[] {
  const { randomBytes, randomFillSync, randomInt, randomUUID, getRandomValues, webcrypto } = crypto;
  return [
    Math.random,
    randomBytes,
    randomFillSync,
    randomInt,
    randomUUID,
    getRandomValues,
    webcrypto.randomUUID,
    webcrypto.getRandomValues,
  ];
}

/** Returns true if the value only goes to calls such as `console.log(…)`, perhaps through a variable. */
function isLogged(node: AnyNode, source: FunctionSource, followsVariable = true): boolean {
  const parent = source.parentOf(node);
  if (!parent || isFunction(parent) || /Statement$|^AssignmentExpression$/.test(parent.type)) return false;
  if (parent.type === 'VariableDeclarator') {
    const uses = followsVariable ? source.bindingOf(parent.id)?.uses : undefined;
    return uses?.every(use => isLogged(use, source, false)) ?? false;
  }
  const callee = parent.type === 'CallExpression' && parent.callee !== node ? parent.callee : undefined;
  const isLog = callee?.type === 'MemberExpression' && logs.test(keyOf(callee) ?? '');
  // The result of `Math.log` is used.
  return (isLog && fateOf(parent, source) === 'dropped') || isLogged(parent, source, followsVariable);
}

/** Returns what the code does with the value of an expression. A minifier changes the form, but not this. */
function fateOf(node: AnyNode, source: FunctionSource, followsVariable = true): 'dropped' | 'tested' | 'used' {
  const parent = source.parentOf(node)!;
  const passedOn = () => fateOf(parent, source, followsVariable);
  if ('test' in parent && parent.test === node) return 'tested';
  switch (parent.type) {
    case 'ExpressionStatement':
    case 'ForStatement':
      return 'dropped';
    case 'UnaryExpression':
      return parent.operator === '!' ? 'tested' : parent.operator === 'void' ? 'dropped' : 'used';
    case 'SequenceExpression':
      return parent.expressions.at(-1) === node ? passedOn() : 'dropped';
    case 'LogicalExpression':
      return parent.left === node && parent.operator === '&&' ? 'tested' : passedOn();
    case 'ConditionalExpression':
    case 'ChainExpression':
      return passedOn();
    case 'VariableDeclarator': {
      const uses = followsVariable ? source.bindingOf(parent.id)?.uses : undefined;
      if (uses?.length === 0) return 'dropped';
      return uses?.every(use => fateOf(use, source, false) === 'tested') ? 'tested' : 'used';
    }
    default:
      return 'used';
  }
}
