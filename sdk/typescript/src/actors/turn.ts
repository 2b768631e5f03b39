import type { DelayOptions } from '../delay.js';
import type { Duration } from '../duration.js';
import type { ErrorDetail } from '../error-details.js';
import type { Arguments, Kind, PublishOptions, Sender } from '../kind.js';
import type { Output } from '../output.js';
import type { User } from '../user.js';
import type { Signal } from '../workflows/signal.js';
import type { ActorMap, MapOf, ReadonlyActorMap } from './maps.js';

/** The address of a caller that waits for a `T`. It is a string, so a state or a message can hold it. */
export type Deferred<T = unknown> = string & { readonly '~reply': [T] };

/** The outcome of `turn.ask`. `id` is what that call returned. */
export type Answer<T = unknown> =
  | { id: string; ok: true; value: T }
  | { id: string; ok: false; reason: string; timedOut: boolean; detail?: ErrorDetail };

/** When a reminder is due. `cron` is in UTC, such as `"30 3 * * 1-5"`. */
export type ReminderTime =
  | { after: Duration; every?: Duration }
  | { at: Date | number; every?: Duration }
  | { every: Duration }
  | { cron: string };

export type TimerTime = { after: Duration; every?: never } | { every: Duration; after?: never };

/** How a message was published. */
export interface Envelope {
  readonly type: string;
  /** It is empty if the sender gave none. */
  readonly contentType: string;
  readonly exchange?: string;
  readonly routingKey?: string;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly traceparent?: string;
  /** The body as it was sent. */
  readonly bytes: Uint8Array;
}

type ValueOf<M> = M extends MapOf<infer V> ? V : never;

/** What a query can read besides the state. */
export interface View<Maps = unknown> {
  /** The actor's id. */
  readonly id: string;
  /** The actor's name, `kind/id`. */
  readonly self: string;
  /** The node's time at the start of this turn, in milliseconds since 1970. */
  readonly now: number;
  readonly envelope: Envelope;
  /**
   * The user that has called through an SDK or HTTP. A message from an actor, a timer or another protocol has none.
   * Watches of different users share a query's result unless the query reads this.
   */
  readonly user: User | undefined;
  /** Aborts when the result can no longer count, as after a timeout. Pass it to `fetch` and its like. */
  readonly signal: AbortSignal;
  readonly maps: { readonly [K in keyof Maps]: ReadonlyActorMap<ValueOf<Maps[K]>> };
}

/**
 * One call of a handler. Its state and effects are committed together when it returns, and discarded if it throws.
 * The methods copy their messages, and throw after the turn has ended.
 */
export interface Turn<State = object, Maps = unknown, Replies extends string = never> extends View<Maps> {
  /** The actor's state. Change it in place, or replace it. */
  state: State;
  /** How often this message has failed before. */
  readonly attempts: number;
  readonly maps: { readonly [K in keyof Maps]: ActorMap<ValueOf<Maps[K]>> };

  /** Sends to an actor, or starts a run: `turn.send(stock, 'lamp').add({ count: 1 })`. */
  send<M>(kind: Kind<M>, id: string, options?: DelayOptions): Sender<M>;
  /** Sends a signal to the run `kind/id`. */
  send<T>(to: string, signal: Signal<unknown, T>, ...args: Arguments<NoInfer<T>, [options?: DelayOptions]>): void;
  /** Sends to a queue or an actor by its name. */
  send(to: string, type: string, message?: unknown, options?: DelayOptions): void;

  /**
   * Sends a request, and returns its id. The outcome is a later turn of the handler `onReply` in `replies`.
   *
   * @example
   * turn.ask(stock, 'lamp', { within: '5s', onReply: 'taken' }).take({ count: 1 });
   */
  ask<M, Q>(kind: Kind<M, Q>, id: string, options: { within: Duration; onReply: Replies }): Sender<M & Q, string>;

  /** Publishes JSON to an exchange, for consumers in any protocol. */
  publish(exchange: string, routingKey: string, message: unknown, options?: PublishOptions): void;

  /** Appends a value to one of the kind's `outputs`. Readers get it once the turn is committed. */
  write<T>(output: Output<unknown, T>, value: NoInfer<T>): void;

  /** Lets the caller wait for `reply` in a later turn. Return the address, so that the caller's result has the type `T`. */
  defer<T = unknown>(): Deferred<T>;
  /** Replies to a deferred caller, which may have gone. */
  reply<T>(caller: Deferred<T>, value: NoInfer<T>): void;
  /** Fails the call of a deferred caller. */
  replyError(caller: Deferred, reason: string, detail?: ErrorDetail): void;

  /**
   * Sets a durable reminder, which replaces one of the same name. `self` is this actor's own kind.
   *
   * @example
   * turn.remind(cart, 'abandoned', { after: '24h' }).expire();
   */
  remind<M>(self: Kind<M>, name: string, when: ReminderTime): Sender<M>;
  cancelReminder(name: string): void;
  /** Like `remind`, but costs no write, and is lost when the node restarts. */
  timer<M>(self: Kind<M>, name: string, when: TimerTime): Sender<M>;
  cancelTimer(name: string): void;

  /** Postpones this message until `unstash`. Its caller keeps waiting: `return turn.stash()`. */
  stash(): Deferred<never>;
  /** Delivers the stashed messages again, in order and before newer ones. */
  unstash(): void;
  /** Erases the actor's state, maps, reminders, earlier replies and dead letters. This turn's reply and messages are still sent. */
  forget(): void;

  /**
   * Returns an idempotency key that is the same in every attempt at this message.
   * Await it before an effect on another system: it also waits until all earlier turns are durable.
   */
  key(): Promise<string>;
}
