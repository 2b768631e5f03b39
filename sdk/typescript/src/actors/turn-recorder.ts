import { checkInteger, checkNoOthers, checkString } from '../arguments.js';
import { bindMethods } from '../bound-methods.js';
import { checkNoDelay, type DelayOptions, delayOf } from '../delay.js';
import { type Duration, milliseconds, timeLimit } from '../duration.js';
import { type ErrorDetail, encodeReason } from '../error-details.js';
import { handled } from '../errors.js';
import { addressOf, stub } from '../handles.js';
import { resultJson, toJson, untyped } from '../json.js';
import { type Kind, outgoing, type PublishOptions, publication, sender } from '../kind.js';
import type { Output } from '../output.js';
import type { Scope } from '../scope.js';
import { type User, userOf } from '../user.js';
import { Bodies, bytesAt, type Item, type MessageFields, type TurnsItem } from '../wire/items.js';
import type { Task } from '../worker/task.js';
import type { ActorKind } from './actor-kind.js';
import { MapValues } from './map-values.js';
import { askId } from './messages.js';
import type { Deferred, Envelope, ReminderTime, TimerTime, Turn } from './turn.js';
import { TurnMap } from './turn-map.js';

interface Effect {
  do: string;
  [field: string]: unknown;
}

const writeAfterForget =
  'the handler writes a state, a map, a reminder or a timer after `turn.forget()`, which erases that too: reset the state instead of forgetting it, or write in a later turn';
const erasedEffects = ['put', 'remind', 'timer'];

/** The `Turn` or `View` that a handler gets. It collects the effects for the result. */
export class TurnRecorder implements Turn<object, unknown, string>, Scope {
  readonly bodies: Bodies;
  effects: Effect[] | undefined;
  isOpen = true;
  hasReadUser = false;
  onLateUse: (() => void) | undefined;
  readonly #kind: ActorKind;
  readonly #task: Task<TurnsItem>;
  readonly #message: MessageFields;
  #maps: Record<string, TurnMap> | undefined;
  #values: MapValues | undefined;
  #user: User | undefined;
  #atForget: { state: string | undefined; effectCount: number } | undefined;

  constructor(
    kind: ActorKind,
    task: Task<TurnsItem>,
    readonly at: number,
    readonly of: 'turn' | 'query',
    public state: object,
    readonly now: number,
  ) {
    this.#kind = kind;
    this.#task = task;
    this.#message = task.item.messages![at]!;
    this.bodies = new Bodies(task.bodyMax);
  }

  get id(): string {
    return this.self.slice(this.#kind.name.length + 1);
  }

  get self(): string {
    return this.#task.item.actor;
  }

  get attempts(): number {
    return this.#message.attempts ?? 0;
  }

  get signal(): AbortSignal {
    return this.#task.signal;
  }

  get traceparent(): string | undefined {
    return this.#message.traceparent;
  }

  get user(): User | undefined {
    this.hasReadUser = true;
    this.#user ??= userOf(this.#message.user);
    return this.#user;
  }

  get envelope(): Envelope {
    const {
      type,
      contentType = 'application/json',
      exchange,
      routingKey,
      headers = {},
      traceparent,
      body,
    } = this.#message;
    const bytes = bytesAt(this.#task.item, body) ?? new Uint8Array();
    return { type, contentType, exchange, routingKey, headers, traceparent, bytes };
  }

  get maps(): Record<string, TurnMap> {
    if (this.of === 'turn') this.#values ??= new MapValues(this);
    this.#maps ??= Object.fromEntries(this.#kind.maps.map(name => [name, new TurnMap(this, name, this.#values)]));
    return this.#maps;
  }

  send<S>(to: Kind | string, idOrType: string | { name: string }, message?: unknown, options?: DelayOptions): S {
    if (typeof to !== 'string') return sender(to, idOrType as string, message, (...args) => this.send(...args));
    const delay = delayOf(options);
    const { type, body } = outgoing(to, idOrType, message);
    return this.record({ do: 'send', to, type, delay }, body) as S;
  }

  ask<S>(kind: Kind, id: string, options: { within: Duration; onReply: string }): S {
    const { within, onReply } = options;
    checkNoDelay(options, 'an ask');
    if (!this.#kind.replies.has(onReply))
      throw new TypeError(`the kind '${this.#kind.name}' has no '${onReply}' in its replies`);
    if (within === undefined) throw new TypeError("an ask needs the option 'within'");
    const to = addressOf(kind, id);
    return stub((type, message) => {
      const ask = askId(this.#task.item.askPrefix, this.#task.nextNumber(), onReply);
      this.record({ do: 'ask', to, type, within: timeLimit(within), id: ask }, outgoing(to, type, message).body);
      return ask;
    });
  }

  publish(exchange: string, routingKey: string, message: unknown, options?: PublishOptions): void {
    checkNoDelay(options, 'a publish');
    const { type, body } = publication(exchange, routingKey, message, options?.type);
    this.record({ do: 'publish', exchange, routingKey, type }, body);
  }

  write(output: Output, value: unknown): void {
    const body = this.#kind.outputs.encode(output, value);
    this.record({ do: 'write', output: output.name }, body);
  }

  defer<T>(): Deferred<T> {
    this.record({ do: 'defer' });
    return this.#caller as Deferred<T>;
  }

  reply(caller: Deferred, value: unknown): void {
    if (checkString(caller, 'the caller')) this.record({ do: 'reply', caller }, resultJson(value, 'the reply'));
  }

  replyError(caller: Deferred, reason: string, detail?: ErrorDetail): void {
    if (checkString(caller, 'the caller'))
      this.record({ do: 'reply', caller, error: encodeReason(String(reason), detail) });
  }

  remind<S>(self: Kind, name: string, when: ReminderTime): S {
    return this.#later(self, name, { do: 'remind', ...reminderFields(when) });
  }

  cancelReminder(name: string): void {
    this.record({ do: 'cancelReminder', name: checkString(name, 'the name') });
  }

  timer<S>(self: Kind, name: string, { after, every, ...others }: TimerTime): S {
    checkNoOthers(others, 'a timer');
    if ((after === undefined) === (every === undefined)) throw new TypeError("a timer needs either 'after' or 'every'");
    return this.#later(self, name, { do: 'timer', after: milliseconds(after), every: periodOf(every) });
  }

  cancelTimer(name: string): void {
    this.record({ do: 'cancelTimer', name: checkString(name, 'the name') });
  }

  stash(): Deferred<never> {
    this.record({ do: 'stash' });
    return this.#caller as Deferred<never>;
  }

  unstash(): void {
    this.record({ do: 'unstash' });
  }

  forget(): void {
    this.#values?.storeChanges();
    this.record({ do: 'forget' });
    this.#atForget ??= { state: snapshotOf(this.state), effectCount: this.effects!.length };
  }

  key(): Promise<string> {
    return handled(this.read({ what: 'key' }).then(value => value.key as string));
  }

  read(fields: object): Promise<Item> {
    this.#checkOpen();
    return this.#task.read({ at: this.at, ...fields });
  }

  record(effect: Effect, body?: string): void {
    this.#checkOpen();
    if (this.of === 'query') throw new TypeError('a query can only read');
    effect.body = this.bodies.add(body, 'the value');
    this.effects ??= [];
    this.effects.push(effect);
  }

  /** Stores the changed values of maps. Throws if the handler has written something that `forget` would erase. */
  finish(): void {
    this.#values?.storeChanges();
    if (!this.#atForget) return;
    const { state, effectCount } = this.#atForget;
    const hasEffect = this.effects!.slice(effectCount).some(one => erasedEffects.includes(one.do));
    if (hasEffect || snapshotOf(this.state) !== state) throw new TypeError(writeAfterForget);
  }

  snapshot(): string | undefined {
    return snapshotOf([this.state, this.#values?.all]);
  }

  has(effect: string): boolean {
    return this.effects?.some(one => one.do === effect) ?? false;
  }

  /** Encodes the handler's result as the reply of this turn. */
  replyOf(result: unknown): string | undefined {
    if (!this.has('defer') && !this.has('stash')) return resultJson(result, 'the result');
    if (result === undefined || result === this.#caller) return undefined;
    throw new TypeError('a handler that defers or stashes cannot also return a reply');
  }

  get #caller(): string {
    return this.#message.caller ?? '';
  }

  #later<S>(self: Kind, name: string, effect: Effect): S {
    const kind = this.#kind;
    if (self.name !== kind.name)
      throw new TypeError(`reminders and timers go to the actor itself: pass the kind '${kind.name}' first`);
    return stub((type, message) => {
      if (!kind.messages.has(type)) throw new TypeError(`the kind '${kind.name}' has no handler '${type}'`);
      this.record({ ...effect, name: checkString(name, 'the name'), type }, outgoing(this.self, type, message).body);
    });
  }

  #checkOpen(): void {
    if (this.isOpen) return;
    this.onLateUse?.();
    throw new Error(`the turn of '${this.self}' has ended: await all its work in the handler`);
  }
}

bindMethods(TurnRecorder, ['read', 'record', 'finish', 'has', 'replyOf']);

function snapshotOf(state: object): string | undefined {
  try {
    return toJson(state, 'the state', untyped);
  } catch {
    return undefined;
  }
}

function periodOf(every: Duration | undefined): number | undefined {
  return every === undefined ? undefined : checkInteger(milliseconds(every), "'every'");
}

function reminderFields(when: { after?: Duration; at?: Date | number; cron?: string; every?: Duration }): object {
  const { after, at, cron, every, ...others } = when;
  checkNoOthers(others, 'a reminder');
  const delay = at === undefined ? (after ?? every) : after;
  if ([delay, at, cron].filter(one => one !== undefined).length !== 1) {
    throw new TypeError("a reminder needs one of 'after', 'at', 'every' and 'cron'");
  }
  if (cron !== undefined) return { cron: checkString(cron, "'cron'") };
  if (at !== undefined) return { at: checkInteger(Math.ceil(Number(at)), "'at'", 0), every: periodOf(every) };
  return { after: milliseconds(delay), every: periodOf(every) };
}
