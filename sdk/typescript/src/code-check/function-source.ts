// Parses the text of a function, and resolves its names by scope.

import { type AnyNode, type Function as Callable, type Identifier, type MemberExpression, parse } from 'acorn';
import { positionOf, type Scope, scopesOf } from '../inspector.js';
import { originalLine } from '../source-lines.js';

export type FunctionNode = AnyNode & Callable;

/** A variable that the function declares. */
export interface Binding {
  readonly owner: FunctionNode;
  readonly declaration: Identifier;
  /** It does not include the declaration. */
  readonly uses: Identifier[];
  /** The functions that assign it outside of its first declaration. */
  readonly assigners: Set<FunctionNode>;
}

const sources = new WeakMap<object, FunctionSource>();
const freePaths = new Map<string, string[][] | undefined>();
const blockTypes = /^(BlockStatement|For\w*Statement|SwitchStatement|StaticBlock)$/;

export function isFunction(node: AnyNode | undefined): node is FunctionNode {
  return node?.type.includes('Function') === true;
}

/** Returns the children in the order of the text, without the names of properties and labels. */
export function childrenOf(node: AnyNode): AnyNode[] {
  const isName = (field: string) => /^(key|property|label|meta)$/.test(field) && !('computed' in node && node.computed);
  return Object.entries(node)
    .flatMap(([field, value]) => (isName(field) ? [] : value))
    .filter(value => typeof value?.type === 'string')
    .sort((a, b) => a.start - b.start);
}

/** Returns the name of a member or property. Returns `undefined` if the code computes it. */
export function keyOf(node: MemberExpression | { key: AnyNode; computed: boolean }): string | undefined {
  const key = 'key' in node ? node.key : node.property;
  if (key.type === 'Literal') return String(key.value);
  return key.type === 'Identifier' && !node.computed ? key.name : undefined;
}

/** Returns the variables that a pattern assigns. */
function targetsOf(node: AnyNode | null | undefined): Identifier[] {
  if (node?.type === 'Identifier') return [node];
  if (node?.type === 'AssignmentPattern') return targetsOf(node.left);
  if (node?.type === 'Property') return targetsOf(node.value);
  return node && /Pattern$|RestElement/.test(node.type) ? childrenOf(node).flatMap(targetsOf) : [];
}

/** Undoes the translation of an async function into `return helper(this, args, function* () { … })`. */
function restoreAsync(node: FunctionNode): void {
  const [first, second] = node.body.type === 'BlockStatement' ? node.body.body : [];
  const call = first?.type === 'ReturnStatement' && !second ? first.argument : node.body;
  if (node.async || call?.type !== 'CallExpression' || call.arguments.length < 3) return;
  const [receiver, inner] = [call.arguments[0]!, call.arguments.at(-1)!];
  if (inner.type !== 'FunctionExpression' || !inner.generator) return;
  if (!/^(ThisExpression|UnaryExpression)$/.test(receiver.type) && !('raw' in receiver && receiver.raw === 'null'))
    return;
  Object.assign(node, { async: true, body: inner.body, params: inner.params.length > 0 ? inner.params : node.params });
}

export class FunctionSource {
  readonly root: FunctionNode;
  /** The uses of variables from outside of the function. */
  readonly free: Identifier[] = [];
  /** The parsed text, in which the function is an expression or a method. */
  readonly #text: string;
  /** The offset of the position that V8 reports for the function. */
  readonly #anchor: number;
  readonly #parents = new Map<AnyNode, AnyNode>();
  readonly #declared = new Map<AnyNode, Map<string, Binding>>();
  readonly #bindings = new Map<AnyNode, Binding>();
  #scopes: Scope[] | undefined;

  /** Throws if the text cannot be parsed. */
  static of(code: object): FunctionSource {
    if (!sources.has(code)) sources.set(code, new FunctionSource(code));
    return sources.get(code)!;
  }

  private constructor(private readonly code: object) {
    const text = Function.prototype.toString.call(code);
    try {
      this.#text = `(${text})`;
      this.root = firstFunction(this.#text);
    } catch {
      this.#text = `(class{${text}})`;
      this.root = firstFunction(this.#text);
    }
    const { type, start, params, body } = this.root;
    this.#anchor = type === 'ArrowFunctionExpression' ? start : this.#text.lastIndexOf('(', (params[0] ?? body).start);
    const [names, assigned]: [Identifier[], Identifier[]] = [[], []];
    this.#visit(this.root, names, assigned);
    for (const name of names) this.#resolve(name);
    for (const name of assigned) this.bindingOf(name)?.assigners.add(this.#functionAround(name));
  }

  parentOf(node: AnyNode): AnyNode | undefined {
    return this.#parents.get(node);
  }

  /** Returns `undefined` for a variable from outside. */
  bindingOf(name: AnyNode): Binding | undefined {
    return this.#bindings.get(name);
  }

  textOf({ start, end }: AnyNode): string {
    return this.#text.slice(start, end);
  }

  /** Returns the present value of a variable from outside. Throws without an inspector. */
  captured(name: string): unknown {
    this.#scopes ??= scopesOf(this.code);
    if (!this.#scopes) throw new Error('random calls and functions from outside need the inspector of Node.js');
    return this.#scopes.find(({ object }) => name in object)?.object[name];
  }

  /** Returns `file:line:column`, or `undefined` without an inspector. */
  lineOf(node: AnyNode): string | undefined {
    const start = positionOf(this.code);
    if (!start) return undefined;
    const lines = this.#text.slice(this.#anchor, node.start).split(/\r\n|[\n\r\u2028\u2029]/);
    const columnNumber = lines.at(-1)!.length + (lines.length > 1 ? 0 : (start.columnNumber ?? 0));
    return originalLine(start.url, { lineNumber: start.lineNumber + lines.length - 1, columnNumber });
  }

  #visit(node: AnyNode, names: Identifier[], assigned: Identifier[]): void {
    const declare = (pattern: AnyNode | null | undefined, scope: AnyNode) => {
      const declared = this.#declared.get(scope) ?? new Map<string, Binding>();
      this.#declared.set(scope, declared);
      const owner = isFunction(scope) ? scope : this.#functionAround(scope);
      for (const name of targetsOf(pattern)) {
        if (declared.has(name.name)) assigned.push(name);
        else declared.set(name.name, { owner, declaration: name, uses: [], assigners: new Set() });
      }
    };
    const block = () => this.#around(node, one => blockTypes.test(one.type));
    if (isFunction(node)) restoreAsync(node);
    if (isFunction(node)) for (const parameter of node.params) declare(parameter, node);
    if (node.type === 'Identifier') names.push(node);
    else if (node.type === 'ClassExpression') declare(node.id, node);
    else if (node.type === 'FunctionDeclaration' || node.type === 'ClassDeclaration') declare(node.id, block());
    else if (node.type === 'CatchClause') declare(node.param, node);
    else if (node.type === 'UpdateExpression') assigned.push(...targetsOf(node.argument));
    else if (node.type === 'VariableDeclaration')
      for (const { id } of node.declarations) declare(id, node.kind === 'var' ? this.#functionAround(node) : block());
    else if (node.type === 'AssignmentExpression' || node.type === 'ForOfStatement' || node.type === 'ForInStatement')
      assigned.push(...targetsOf(node.left));
    for (const child of childrenOf(node)) {
      this.#parents.set(child, node);
      this.#visit(child, names, assigned);
    }
    // The function's own variables hide its name.
    if (node.type === 'FunctionExpression' && !this.#declared.get(node)?.has(node.id?.name ?? ''))
      declare(node.id, node);
  }

  #resolve(name: Identifier): void {
    const scope = this.#around(name, one => this.#declared.get(one)?.has(name.name) === true);
    const binding = this.#declared.get(scope)?.get(name.name);
    if (!binding) return void this.free.push(name);
    this.#bindings.set(name, binding);
    if (name !== binding.declaration) binding.uses.push(name);
  }

  #functionAround(node: AnyNode): FunctionNode {
    return this.#around(node, isFunction) as FunctionNode;
  }

  /** Returns the nearest ancestor that matches, or else the root. */
  #around(node: AnyNode, matches: (ancestor: AnyNode) => boolean): AnyNode {
    let ancestor = this.parentOf(node);
    while (ancestor && !matches(ancestor)) ancestor = this.parentOf(ancestor);
    return ancestor ?? this.root;
  }
}

function firstFunction(text: string): FunctionNode {
  // The function is cut out of its module or class, so `import.meta`, `super` and private names lack their context.
  const leniency = { allowImportExportEverywhere: true, allowSuperOutsideMethod: true, checkPrivateFields: false };
  let node: AnyNode | undefined = parse(text, { ecmaVersion: 'latest', ...leniency });
  while (node && !isFunction(node)) node = childrenOf(node).at(-1);
  if (!node) throw new SyntaxError('it is not a function');
  return node;
}

/**
 * Returns each use of a variable from outside, with the members that follow it: `['order', 'id']`.
 * Returns `undefined` if the function cannot be parsed, or may reach other data through `this` or the like.
 */
export function freePathsOf(code: object): string[][] | undefined {
  // A loop makes many functions with one text.
  const text = Function.prototype.toString.call(code);
  if (!freePaths.has(text)) freePaths.set(text, findFreePaths(code));
  return freePaths.get(text);
}

function findFreePaths(code: object): string[][] | undefined {
  const usesThis = (node: AnyNode): boolean =>
    /^(ThisExpression|Super)$/.test(node.type) || childrenOf(node).some(usesThis);
  try {
    const source = FunctionSource.of(code);
    if (usesThis(source.root) || source.free.some(({ name }) => name === 'arguments' || name === 'eval'))
      return undefined;
    const membersAfter = (node: AnyNode): string[] => {
      const parent = source.parentOf(node)!;
      const key = parent.type === 'MemberExpression' && parent.object === node ? keyOf(parent) : undefined;
      return key === undefined ? [] : [key, ...membersAfter(parent)];
    };
    return source.free.map(name => [name.name, ...membersAfter(name)]);
  } catch {
    return undefined;
  }
}
