import { types } from 'node:util';
import { checkString, checkText } from '../arguments.js';
import { type Definition as Arguments, definition as definedBy } from '../definition.js';
import { milliseconds } from '../duration.js';
import { kindOptions } from '../kind.js';
import { DeclaredOutputs } from '../output.js';
import { definedKinds } from '../receivers.js';
import { jsonSchemaOf, type Schema } from '../schema.js';
import { lineOfCaller } from '../source-lines.js';
import type { ActorDefinition, ActorOptions } from './actor-types.js';
import { DeclaredFields } from './declared-fields.js';
import { indexOfList } from './lists.js';
import { Allowance } from './open-work.js';
import { type Loss, StateFormat } from './state-format.js';

type Code = (...args: unknown[]) => unknown;
type Definition = ActorDefinition<
  object,
  object,
  Record<string, Schema>,
  string,
  string,
  Record<string, Code>,
  Record<string, Code>
>;

export interface Handler {
  readonly code: Code;
  /** The object that contains the handler, and is its `this`. */
  readonly owner: object;
  readonly schema: Schema | undefined;
  readonly allowance: Allowance;
  /** It is `async`, or has returned a promise before. */
  awaits: boolean;
}

/** A state that the kind's code has accepted. */
export interface CheckedState {
  /** The state as a turn would store it. */
  readonly json: string;
  readonly indexes: Record<string, string | null> | undefined;
  /** The paths of the fields that the code would never read. */
  readonly ignored: string[];
  readonly lost: Loss[];
}

const indexValueSizeMax = 200;

/** The checked definition of a kind of actors. */
export class ActorKind {
  readonly definedAt = lineOfCaller();
  readonly [definedBy]: Arguments;
  readonly state: StateFormat;
  /** The time limit of a turn. */
  readonly timeout: number;
  readonly maps: string[];
  readonly outputs: DeclaredOutputs;
  readonly messages: Map<string, Handler>;
  readonly queries: Map<string, Handler>;
  readonly replies: Map<string, Handler>;
  /** It includes the lists. */
  readonly #indexes: (readonly [string, (state: object) => string | null | undefined])[];
  readonly #subscriptions: NonNullable<Definition['subscriptions']>;
  readonly #options: object;
  /** The first check makes it. */
  #declared: DeclaredFields | undefined;

  constructor(
    readonly name: string,
    definition: Definition,
  ) {
    const {
      state,
      version,
      migrations,
      maps,
      schemas = {},
      on,
      queries,
      replies,
      indexes,
      lists,
      outputs,
      subscriptions,
      ...options
    } = definition;
    checkString(name, 'the name of a kind');
    this[definedBy] = ['actor', definition];
    this.state = new StateFormat(state, version, migrations);
    this.maps = Object.keys(maps ?? {});
    this.outputs = new DeclaredOutputs(name, outputs);
    this.messages = handlersOf(on, schemas);
    this.queries = handlersOf(queries, schemas);
    this.replies = handlersOf(replies, {});
    this.#indexes = Object.entries(indexes ?? {});
    for (const [list, compute] of Object.entries(lists ?? {})) {
      if (Object.hasOwn(indexes ?? {}, list))
        throw new TypeError(`the kind '${name}' has both an index and a list '${list}'`);
      this.#indexes.push(indexOfList(list, compute));
    }
    this.#subscriptions = subscriptions ?? [];
    this.#options = actorOptions(name, options);
    this.timeout = milliseconds(options.timeout) || Number.POSITIVE_INFINITY;
    this.#checkNames(schemas);
    definedKinds.set(name, type => (this.messages.get(type) ?? this.queries.get(type))?.schema);
  }

  /** Returns the value of each index. An actor without a state has none. */
  indexValues(stateJson: string | undefined): Record<string, string | null> | undefined {
    if (this.#indexes.length === 0) return undefined;
    const state = stateJson === undefined ? undefined : this.state.parse(stateJson, this.state.version).state;
    return Object.fromEntries(
      this.#indexes.map(([name, compute]) => {
        const value = (state && compute(state)) ?? null;
        return [name, value === null ? null : checkString(value, `the value of the index '${name}'`)];
      }),
    );
  }

  /** Runs the migrations, indexes and lists on a state that this code may not have written. Throws if it is unusable. */
  check(given: string, version: number): CheckedState {
    if (!/^\s*\{/.test(given)) throw new TypeError('the state must be an object');
    const { state, cleared, lost } = this.state.examine(given, version);
    const { indexes: ofIndexes = {}, lists = {} } = this[definedBy][1] as Definition;
    this.#declared ??= new DeclaredFields(this.state.given, [
      ...[...this.messages.values(), ...this.queries.values(), ...this.replies.values()].map(({ code }) => code),
      ...Object.values({ ...ofIndexes, ...lists }),
    ]);
    const ignored = this.#declared.ignoredIn(state);
    const json = this.state.stringify(state, cleared);
    const indexes = this.indexValues(json);
    for (const name in ofIndexes)
      checkText(indexes![name] ?? '', `the value of the index '${name}'`, indexValueSizeMax);
    return { json, indexes, ignored, lost };
  }

  manifest(): object {
    const forms = (handlers: Map<string, Handler>) =>
      Object.fromEntries([...handlers].map(([type, { schema }]) => [type, { schema: jsonSchemaOf(schema) }]));
    return {
      name: this.name,
      type: 'actor',
      format: 'json',
      version: this.state.version,
      messages: forms(this.messages),
      queries: forms(this.queries),
      indexes: this.#indexes.map(([name]) => name),
      maps: this.maps,
      outputs: this.outputs.manifest(),
      subscriptions: this.#subscriptions,
      options: this.#options,
    };
  }

  #checkNames(schemas: object): void {
    const mistake = (text: string) => new TypeError(`the kind '${this.name}' has ${text}`);
    for (const type of this.queries.keys()) {
      if (this.messages.has(type)) throw mistake(`both a message and a query '${type}'`);
    }
    for (const type of Object.keys(schemas)) {
      if (!this.messages.has(type) && !this.queries.has(type)) throw mistake(`a schema for '${type}', but no handler`);
    }
    for (const { message } of this.#subscriptions) {
      if (!this.messages.has(message)) throw mistake(`a subscription for '${message}', but no handler`);
    }
  }
}

function handlersOf(owner: object = {}, schemas: Record<string, Schema>): Map<string, Handler> {
  return new Map(
    Object.entries(owner).map(([type, code]) => {
      const schema = Object.hasOwn(schemas, type) ? schemas[type] : undefined;
      if (typeof code !== 'function') throw new TypeError(`the handler '${type}' is not a function`);
      if (type === 'then' || type === 'toJSON') throw new TypeError(`a handler cannot have the name '${type}'`);
      if (schema && !schema['~standard'])
        throw new TypeError(`the schema of '${type}' does not implement Standard Schema`);
      return [type, { code, owner, schema, allowance: new Allowance(), awaits: types.isAsyncFunction(code) }];
    }),
  );
}

function actorOptions(name: string, options: ActorOptions): object {
  const { attempts, retryMin, retryMax, strictOrder, forgetAfter, stashMax, changes, ...rest } = options;
  const { changesTombstones, ...common } = rest;
  if (changesTombstones && !changes)
    throw new TypeError(`the kind '${name}' has 'changesTombstones', but no 'changes'`);
  return {
    ...kindOptions(name, common),
    attempts,
    retryMin: milliseconds(retryMin),
    retryMax: milliseconds(retryMax),
    strictOrder,
    forgetAfter: milliseconds(forgetAfter),
    stashMax,
    changes,
    changesTombstones,
  };
}
