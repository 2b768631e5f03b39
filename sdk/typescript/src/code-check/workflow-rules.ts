// The mistakes that are refused in a workflow.

import * as crypto from 'node:crypto';
import type { AnyNode } from 'acorn';
import { type FunctionSource, isFunction, keyOf } from './function-source.js';
import { Data, type Frame, type Slot, type Value } from './values.js';
import { type Call, type Place, Walker } from './walker.js';

type Fact = {
  readonly slot: Slot;
  readonly place: Place;
} /** A function that a replay skips has changed the slot. */ & (
  | { readonly is: 'changed'; readonly by: string }
  /** A compensation reads the empty variable. It has `missed` the value once the code has waited. */
  | { readonly is: 'captured' | 'missed'; readonly pass: object }
);

/** What keeps the code of a `finally` block from running. */
interface Finally {
  /** The run can be cancelled while its `try` block waits. */
  readonly followsWait?: boolean;
  /** The code awaits `w.continueAsNew` in the `try` block, so it never gets here. */
  readonly isSkipped?: boolean;
  /** The `conditionCount` at its start, if the code gets here after `w.continueAsNew`. Any step then stops the run. */
  readonly continuedAt?: number;
}

const waits = /^(sleep|sleepUntil|signal|update|condition|any)$/;
const effects = /^(step|call|activity|child)$/;
const logs = /^(log|trace|debug|info|warn|error)$/;
const otherEffects = /^(send|publish|write|onFailure|setAttributes|report)$/;
const disposers = /\bSymbol\.(dispose|asyncDispose)$/;
const emptyValues = /^(undefined|void 0|null|false|!1|''|"")$/;

const skippedByContinuation =
  'a step in a `finally` block never runs after `w.continueAsNew`. Continue as new after the block';
const skippedByCancellation =
  'a cancellation skips this clean-up, because it runs no `finally` block. ' +
  'Register the clean-up with `w.onCancel` too, behind `w.version` if runs are open';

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
  #awaitCount = 0;
  /** For each `w.continueAsNew`, the call that returns its promise without awaiting it. */
  readonly #continuations: (Frame | undefined)[] = [];
  /** The counts at the start of the innermost `try` block. */
  #atTry = { awaitCount: 0, continuationCount: 0 };
  /** It is empty outside of `finally` blocks, callbacks of `.finally`, and disposers. */
  #finally: Finally = {};
  /** The effects that a cancellation would skip. */
  readonly #cleanUps: Place[] = [];
  #hasOnCancel = false;

  check(code: object): void {
    this.readAll(this.follow(code, [{ is: 'context' }, new Data('recorded')]));
    const atEnd = this.facts.filter(fact => fact.is === 'changed');
    for (const walk of [...this.#later]) {
      this.facts = atEnd;
      walk();
    }
    // Code that was not read may register the handler.
    if (this.#hasOnCancel || this.gaps.size > 0) return;
    for (const place of this.#cleanUps) if (!this.mistakes.has(place.node)) this.refuse(place, skippedByCancellation);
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
    this.#awaitCount++;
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

  protected override evaluate(node: AnyNode | null | undefined): Value {
    const value = super.evaluate(node);
    if (value?.is !== 'closure' || value.node !== node) return value;
    const parent = value.source.parentOf(value.node);
    if (parent?.type === 'Property' && disposers.test(value.source.textOf(parent.key))) {
      const { facts } = this;
      this.#inFinally({ followsWait: true }, () => this.enter(value));
      this.facts = facts;
    }
    return value;
  }

  protected override walk(node: AnyNode): void {
    const outer = this.#atTry;
    if (node.type === 'TryStatement')
      this.#atTry = { awaitCount: this.#awaitCount, continuationCount: this.#continuations.length };
    super.walk(node);
    this.#atTry = outer;
  }

  protected override walkFinally(block: AnyNode, paths: readonly (readonly Fact[])[]): void {
    const continuations = this.#continuations.slice(this.#atTry.continuationCount);
    const own = {
      followsWait: this.#awaitCount > this.#atTry.awaitCount,
      isSkipped: continuations.some(frame => frame !== this.frame),
      continuedAt: continuations.length > 0 ? this.conditionCount : undefined,
    };
    this.#inFinally(own, () => super.walkFinally(block, paths));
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
    // The check does not follow a class, whose methods may register the handler.
    if (node.type === 'NewExpression' && call.args.some(one => this.isContext(one)))
      this.#hasOnCancel ||= /\bonCancel\b/.test(String(this.real(callee)));
    const result = this.#inFinally({ followsWait: call.method === 'finally' }, () => super.onCall(call));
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
    if (isAwaitable || otherEffects.test(member)) this.#checkFinally(place);
    if (isAwaitable) this.#mayBeLogging = false;
    if (isAwaitable && member !== 'condition') this.#stepCount++;
    for (const value of args) this.readAll(value);

    this.#hasOnCancel ||= member === 'onCancel';
    if (member === 'continueAsNew') this.#continuations.push(isReturned(node, place.source) ? this.frame : undefined);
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

  /** Code is skipped with each block around it. */
  #inFinally<T>({ followsWait, isSkipped, continuedAt }: Finally, walk: () => T): T {
    const outer = this.#finally;
    this.#finally = {
      followsWait: followsWait || outer.followsWait,
      isSkipped: isSkipped || outer.isSkipped,
      continuedAt: continuedAt ?? outer.continuedAt,
    };
    const result = walk();
    this.#finally = outer;
    return result;
  }

  #checkFinally(place: Place): void {
    const { followsWait, isSkipped, continuedAt } = this.#finally;
    if (isSkipped || continuedAt === this.conditionCount) this.refuse(place, skippedByContinuation);
    else if (followsWait) this.#cleanUps.push(place);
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

/** Returns true if the expression is the operand of `return`, also in the forms that a minifier makes. */
function isReturned(node: AnyNode, source: FunctionSource): boolean {
  const parent = source.parentOf(node)!;
  const isPassedOn = /^(Conditional|Sequence|Logical)Expression$/.test(parent.type);
  return isPassedOn ? isReturned(parent, source) : parent.type === 'ReturnStatement';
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
