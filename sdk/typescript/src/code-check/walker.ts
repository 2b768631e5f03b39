// Walks through a function in the order in which it would run, and into the functions that it calls.
// The rules are subclasses, which see each read, write, call and `await`.

import type { AnyNode, CallExpression, MemberExpression, NewExpression, ObjectExpression } from 'acorn';
import { targetOf } from '../inspector.js';
import { childrenOf, FunctionSource, isFunction, keyOf } from './function-source.js';
import { type Closure, Data, type Frame, realValue, type Slot, slotsIn, type Value } from './values.js';

export interface Place {
  readonly node: AnyNode;
  readonly source: FunctionSource;
}

export interface Call {
  readonly node: CallExpression | NewExpression;
  readonly receiver: Value;
  readonly method: string | undefined;
  readonly callee: Value;
  readonly args: readonly Value[];
}

const visitsMax = 200_000;
/** These methods of arrays and promises call their function as a part of the calling code. */
const callingMethods = /^(forEach|map|flatMap|filter|reduce|some|every|find\w*|sort|toSorted|from|then|catch|finally)$/;

export abstract class Walker<Fact> {
  readonly mistakes = new Map<AnyNode, Place & { text: string }>();
  /** The reasons why parts of the code were not checked. */
  readonly gaps = new Set<string>();
  /** Each fact holds on at least one path that leads here. */
  protected facts: readonly Fact[] = [];
  protected frame!: Frame;
  /** It is false in a function that was passed to unknown code, which may call it at any time. */
  protected isDirect = true;
  /** It grows in a branch, in a loop and after a jump. Code with an unchanged count is certain to run. */
  protected conditionCount = 0;
  /** The facts at each `return` of this function, and at each `break` or `continue` of this loop. */
  #returned: Fact[] = [];
  #jumped: Fact[] = [];
  #visitCount = 0;

  abstract check(code: object): void;
  /** Returns true if the check follows a function from outside that gets this value. */
  protected abstract isContext(value: Value): boolean;
  protected abstract onRead(slot: Slot): void;
  /** `assigned` is the expression of the new value, or null for a declaration without one. */
  protected abstract onWrite(slot: Slot, target: AnyNode, assigned?: AnyNode | null): void;
  protected abstract onAwait(operand: () => Value): void;

  protected here(node: AnyNode): Place {
    return { node, source: this.frame.closure.source };
  }

  protected refuse(place: Place, text: string): void {
    this.mistakes.set(place.node, { ...place, text });
  }

  protected readAll(value: Value): void {
    for (const slot of slotsIn(value)) this.onRead(slot);
  }

  /** Walks through a real function. */
  protected follow(code: object, args: readonly Value[]): Value {
    const isNative = /\{\s*\[native code\]\s*\}$/.test(Function.prototype.toString.call(code));
    const bound = isNative ? targetOf(code) : undefined;
    if (bound) return this.follow(bound.target, [...Array(bound.boundCount), ...args]);
    if (isNative && this.frame) return { is: 'result' };
    const source = this.#attempt(() => FunctionSource.of(code));
    if (!this.frame && source?.free.some(({ name }) => name === 'arguments'))
      this.gaps.add('its function uses `arguments`, as after Babel or SWC with a target before ES2017');
    return source && this.enter({ is: 'closure', node: source.root, source }, args);
  }

  /** Walks through a call, and returns its result. Does nothing for an unknown function, or in a recursion. */
  protected enter(closure: Value, args: readonly Value[] = []): Value {
    if (closure?.is !== 'closure' || closure.node.generator) return undefined;
    for (let open: Frame | undefined = this.frame; open; open = open.caller)
      if (open.closure.node === closure.node) return undefined;
    const { params, body } = closure.node;
    const [caller, returned, conditionCount] = [this.frame, this.#returned, this.conditionCount];
    const results: Value[] = [];
    this.frame = { closure, caller, variables: new Map(), results };
    this.#returned = [];
    for (const [index, one] of params.entries())
      this.#assign(one, one.type === 'RestElement' ? { is: 'arguments', values: args.slice(index) } : args[index]);
    const value = this.evaluate(body);
    this.#join(this.#returned);
    [this.frame, this.#returned, this.conditionCount] = [caller, returned, conditionCount];
    return results.length > 1 ? results.find(one => one?.is === 'result') : (results[0] ?? value);
  }

  protected evaluate(node: AnyNode | null | undefined): Value {
    if (!node) return undefined;
    if (++this.#visitCount > visitsMax) throw new Error('it is too large');
    if (isFunction(node)) return this.#closure(node, this.frame);
    switch (node.type) {
      case 'Identifier':
      case 'MemberExpression':
        return this.#read(this.#slotOf(node));
      case 'ChainExpression':
        return this.evaluate(node.expression);
      case 'SequenceExpression':
        return node.expressions.map(one => this.evaluate(one)).at(-1);
      case 'ObjectExpression':
        return this.#object(node);
      case 'ArrayExpression': {
        const array = new Data('array');
        for (const [index, one] of node.elements.entries())
          array.fields.set(`#${index}`, { value: this.evaluate(one) });
        return array;
      }
      case 'CallExpression':
      case 'NewExpression':
        return this.#call(node);
      case 'AwaitExpression':
      case 'YieldExpression': {
        let value: Value;
        this.onAwait(() => (value = this.evaluate(node.argument)));
        return value?.is === 'step' ? new Data('recorded') : value?.is === 'result' ? undefined : value;
      }
      case 'VariableDeclarator':
        return this.#assign(node.id, this.evaluate(node.init), node.init ?? null);
      case 'AssignmentExpression':
        if (node.operator !== '=') this.evaluate(node.left);
        return this.#assign(node.left, this.evaluate(node.right), node.right);
      case 'UpdateExpression':
        return this.#assign(node.argument, this.evaluate(node.argument));
      case 'UnaryExpression':
        return node.operator === 'delete' ? this.#assign(node.argument, undefined) : void this.evaluate(node.argument);
      case 'SpreadElement':
        return void this.readAll(this.evaluate(node.argument));
      case 'ClassDeclaration':
      case 'ClassExpression':
        return undefined;
      default:
        return void this.walk(node);
    }
  }

  /** Handles the nodes that have no value of interest, and those that branch. */
  protected walk(node: AnyNode): void {
    switch (node.type) {
      case 'IfStatement':
      case 'ConditionalExpression':
        this.evaluate(node.test);
        this.#branch([node.consequent, node.alternate]);
        break;
      case 'LogicalExpression':
        this.evaluate(node.left);
        this.#branch([node.right, undefined]);
        break;
      case 'SwitchStatement':
        this.evaluate(node.discriminant);
        this.#breakable(() => this.#branch([...node.cases, undefined]));
        break;
      case 'ForOfStatement':
      case 'ForInStatement':
        this.#readContents(this.evaluate(node.right));
        if ('await' in node && node.await) this.onAwait(() => undefined);
        this.repeat(() => {
          this.#assign(node.left.type === 'VariableDeclaration' ? node.left.declarations[0]!.id : node.left, undefined);
          this.evaluate(node.body);
        });
        break;
      case 'ForStatement':
        this.evaluate(node.init);
        this.repeat(() => [node.test, node.body, node.update].map(one => this.evaluate(one)));
        break;
      case 'WhileStatement':
      case 'DoWhileStatement':
        this.repeat(() => childrenOf(node).map(one => this.evaluate(one)));
        break;
      case 'TryStatement': {
        const [before, returnedCount] = [this.facts, this.#returned.length];
        this.evaluate(node.block);
        const after = this.facts;
        this.#join([...before, ...this.#returned.slice(returnedCount)]);
        const atAnyEnd = this.facts;
        this.#branch([node.handler]);
        this.facts = node.handler ? [...after, ...this.facts] : after;
        // The block also runs for the paths that leave the function.
        if (node.finalizer) this.walkFinally(node.finalizer, [atAnyEnd, this.facts]);
        break;
      }
      case 'ReturnStatement':
        this.frame.results.push(this.evaluate(node.argument));
        this.#leave(this.#returned);
        break;
      case 'ThrowStatement':
        this.evaluate(node.argument);
        this.#leave([]);
        break;
      case 'BreakStatement':
      case 'ContinueStatement':
        this.#leave(this.#jumped);
        break;
      default:
        for (const child of childrenOf(node)) this.evaluate(child);
    }
  }

  /** Walks through the block once for the facts of each path. */
  protected walkFinally(block: AnyNode, paths: readonly (readonly Fact[])[]): void {
    for (const facts of paths) {
      this.facts = facts;
      this.evaluate(block);
    }
  }

  /** Walks through code that runs any number of times. A second pass shows it the facts that it has made. */
  protected repeat(pass: () => void): void {
    const before = this.facts;
    this.conditionCount++;
    this.#breakable(pass);
    if (this.facts.some(fact => !before.includes(fact))) this.#breakable(pass);
    this.conditionCount--;
    this.#join(before);
  }

  protected onCall({ node, receiver, method = '', callee, args }: Call): Value {
    if (node.type === 'CallExpression' && callee?.is === 'closure') return this.enter(callee, args);
    if (
      node.type === 'CallExpression' &&
      args.some(one => [...slotsIn(one)].some(({ value }) => this.isContext(value)))
    ) {
      const code = this.real(callee);
      if (typeof code === 'function') return this.follow(code, args);
    }
    if (node.type === 'NewExpression' && /^(Map|Set)$/.test(this.frame.closure.source.textOf(node.callee)))
      if ([Map, Set].includes(this.real(callee) as never)) return new Data('collection');
    if (args[0]?.is === 'closure' && node.callee.type === 'Identifier' && keepsName(this.real(callee))) return args[0];
    if (receiver?.is === 'data' && receiver.isChangedBy(method))
      this.onWrite(receiver.contents, node.callee.type === 'MemberExpression' ? node.callee.object : node);
    const { isDirect } = this;
    this.isDirect &&= callingMethods.test(method);
    for (const value of args) {
      if (value?.is === 'closure') this.repeat(() => this.enter(value));
      else this.readAll(value);
    }
    this.isDirect = isDirect;
    return { is: 'result' };
  }

  protected real(value: Value): unknown {
    return this.#attempt(() => realValue(value));
  }

  #attempt<T>(get: () => T): T | undefined {
    try {
      return get();
    } catch (error) {
      this.gaps.add(error instanceof SyntaxError ? 'a function could not be parsed' : (error as Error)?.message);
      return undefined;
    }
  }

  #call(node: CallExpression | NewExpression): Value {
    const member = node.callee.type === 'MemberExpression' ? node.callee : undefined;
    const receiver = this.evaluate(member?.object);
    const callee = member ? this.#read(this.#memberOf(receiver, member)) : this.evaluate(node.callee);
    const args: Value[] = [];
    let hasPositions = true;
    for (const one of node.arguments) {
      const value = this.evaluate(one.type === 'SpreadElement' ? one.argument : one);
      if (one.type === 'SpreadElement' && value?.is !== 'arguments') hasPositions = false;
      if (!hasPositions) this.readAll(value);
      else args.push(...(one.type === 'SpreadElement' && value?.is === 'arguments' ? value.values : [value]));
    }
    return this.onCall({ node, receiver, method: member && keyOf(member), callee, args });
  }

  #object({ properties }: ObjectExpression): Data {
    const object = new Data('object');
    for (const one of properties) {
      if (one.type === 'Property' && one.computed) this.evaluate(one.key);
      const value = this.evaluate(one.type === 'Property' ? one.value : one);
      const key = one.type === 'Property' && one.kind === 'init' ? keyOf(one) : undefined;
      // A spread or a computed key may replace the fields before it, and `Object.assign` may replace a default.
      if (key === undefined) object.fields.clear();
      else object.fields.set(key, { value: value?.is === 'outer' ? undefined : value });
    }
    return object;
  }

  #assign(target: AnyNode, value: Value, assigned?: AnyNode | null): undefined {
    if (target.type === 'Identifier' || target.type === 'MemberExpression') {
      const slot = this.#slotOf(target);
      slot.value = slot.binding?.assigners.size === 0 ? value : undefined;
      this.onWrite(slot, target, assigned);
    } else if (target.type === 'AssignmentPattern') {
      this.#branch([target.right, undefined]);
      this.#assign(target.left, value);
    } else if (target.type === 'RestElement') {
      this.#assign(target.argument, value?.is === 'arguments' ? value : undefined);
    } else if (target.type === 'ObjectPattern') {
      for (const one of target.properties) {
        if (one.type === 'RestElement') this.#assign(one, undefined);
        else this.#assign(one.value, this.#read(this.#memberOf(value, one)));
      }
    } else if (target.type === 'ArrayPattern') {
      this.#readContents(value);
      for (const one of target.elements) if (one) this.#assign(one, undefined);
    }
  }

  #read(slot: Slot): Value {
    this.onRead(slot);
    return slot.value;
  }

  #readContents(value: Value): void {
    if (value?.is === 'data') this.onRead(value.contents);
  }

  #slotOf(node: MemberExpression | (AnyNode & { type: 'Identifier' })): Slot {
    if (node.type === 'MemberExpression') return this.#memberOf(this.evaluate(node.object), node);
    const { source } = this.frame.closure;
    const binding = source.bindingOf(node);
    if (!binding) return { value: { is: 'outer', get: () => source.captured(node.name) } };
    let frame = this.frame;
    while (frame.closure.node !== binding.owner && frame.closure.outer) frame = frame.closure.outer;
    if (!frame.variables.has(binding)) {
      const declared = source.parentOf(binding.declaration);
      const isHoisted = isFunction(declared) && declared.id === binding.declaration && binding.assigners.size === 0;
      frame.variables.set(binding, { binding, value: isHoisted ? this.#closure(declared, frame) : undefined });
    }
    return frame.variables.get(binding)!;
  }

  #memberOf(object: Value, node: Parameters<typeof keyOf>[0]): Slot {
    const member = keyOf(node);
    if (member === undefined && node.computed) this.evaluate('key' in node ? node.key : node.property);
    if (object?.is === 'data') {
      this.onRead(object.contents);
      return member === undefined || (object.sort === 'array' && /^\d|^length$/.test(member))
        ? object.contents
        : object.field(member);
    }
    if (member === undefined) return {};
    if (object?.is === 'context' && !object.member) return { value: { is: 'context', member } };
    return object?.is === 'outer' ? { value: { is: 'outer', member, get: () => Object(object.get())[member] } } : {};
  }

  #closure(node: Closure['node'], outer: Frame): Closure {
    return { is: 'closure', node, source: outer.closure.source, outer };
  }

  #branch(arms: readonly (AnyNode | null | undefined)[]): void {
    const before = this.facts;
    this.conditionCount++;
    const ends = arms.flatMap(arm => {
      this.facts = before;
      this.evaluate(arm);
      return this.facts;
    });
    this.conditionCount--;
    this.facts = [...new Set(ends)];
  }

  #breakable(walk: () => void): void {
    const outer = this.#jumped;
    this.#jumped = [];
    walk();
    this.#join(this.#jumped);
    this.#jumped = outer;
  }

  #leave(target: Fact[]): void {
    target.push(...this.facts);
    this.facts = [];
    this.conditionCount++;
  }

  #join(facts: readonly Fact[]): void {
    this.facts = [...new Set([...this.facts, ...facts])];
  }
}

/** Returns true for the function by which a bundler keeps the name of another: `keep(code, 'name')`. */
function keepsName(code: unknown): boolean {
  return (
    typeof code === 'function' && /\(\w+,\s*["']name["'],\s*\{\s*value\b/.test(Function.prototype.toString.call(code))
  );
}
