// Actors and workflows both have a name, typed messages, and options.

import { checkNoOthers, checkString } from './arguments.js';
import { checkNoDelay, type DelayOptions } from './delay.js';
import { type Duration, milliseconds } from './duration.js';
import { addressOf, stub } from './handles.js';
import { messageJson, type Stored } from './json.js';
import { consumerTolerance, toleranceOf } from './receivers.js';
import type { Schema } from './schema.js';

/**
 * A kind of actors or runs, as its callers see it.
 * `Messages` and `Queries` have one method for each message, from its body to its reply.
 * `Rows` has the type of a row for each list.
 */
export interface Kind<Messages = unknown, Queries = unknown, Index extends string = string, Rows = unknown> {
  readonly name: string;
  /** Carries the types. It does not exist at run time. */
  readonly '~types'?: { messages: Messages; queries: Queries; index: Index; rows?: Rows };
}

/** Options of both actors and workflows. */
export interface KindOptions {
  /** A turn or query fails after this time. Default: 30 s. */
  timeout?: Duration;
  /** An idle actor or a waiting run then leaves the node's memory. Default: 1 minute. */
  idleAfter?: Duration;
  /** A repeated idempotency key gets its first reply for this long. Default: 7 days. */
  keyRetention?: Duration;
  /** The most messages that may wait for one actor. Default: no limit. */
  maxLength?: number;
  /** A character. The part of the id before it chooses the shard. Default: the whole id does. */
  shardBy?: string;
  /** The exchange for dead letters. By default, they go to the queue `KIND.dead`. */
  deadLetterExchange?: string;
}

/** Returns the options as a manifest has them. */
export function kindOptions(name: string, options: KindOptions): object {
  const { timeout, idleAfter, keyRetention, maxLength, shardBy, deadLetterExchange, ...others } = options;
  checkNoOthers(others, `the kind '${name}'`);
  return {
    timeout: milliseconds(timeout),
    idleAfter: milliseconds(idleAfter),
    keyRetention: milliseconds(keyRetention),
    maxLength,
    shardBy,
    deadLetterExchange,
  };
}

export type MessageOf<F> = F extends (message: infer M) => unknown ? M : never;
export type ReplyOf<F> = F extends (message: never) => infer R ? Stored<R> : never;

/** A message can be left out if it needs no fields. */
export type Arguments<M, Rest extends unknown[] = []> =
  Record<never, never> extends M
    ? [message?: M, ...Rest]
    : undefined extends M
      ? [message?: M, ...Rest]
      : [message: M, ...Rest];

/** One method for each message, all with the same result. */
export type Sender<Messages, Result = void, Rest extends unknown[] = []> = {
  readonly [K in keyof Messages]: (...args: Arguments<MessageOf<Messages[K]>, Rest>) => Result;
};

/** One method for each message, which resolves with its reply. */
export type Caller<Messages, Options> = {
  readonly [K in keyof Messages]: (
    ...args: Arguments<MessageOf<Messages[K]>, [options?: Options]>
  ) => Promise<ReplyOf<Messages[K]>>;
};

/** An encoded message with its receiver. */
export interface Outgoing {
  readonly to: string;
  readonly type: string;
  readonly body: string;
}

/** Returns the stub of `send(kind, id, options)` in a turn or a workflow. */
export function sender<T>(
  kind: Kind,
  id: string,
  options: unknown,
  send: (to: string, type: string, message: unknown, options: DelayOptions | undefined) => unknown,
): T {
  return stub((type, message, misplaced) => {
    checkNoDelay(misplaced, `the method '${type}'`);
    return send(addressOf(kind, id), type, message, options as DelayOptions | undefined);
  });
}

/** `isUntyped` is for a message that the node stores without its type trailer. */
export function outgoing(
  to: string,
  type: string | { name: string; schema?: Schema | undefined },
  message: unknown,
  isUntyped = false,
): Outgoing {
  checkString(to, 'the receiver');
  const name = checkString(typeof type === 'object' ? type.name : type, 'the type of a message');
  if (!to.includes('/')) return { to, type: name, body: consumerJson(message) };
  const tolerance = toleranceOf(to, name, typeof type === 'object' ? type.schema : undefined, message);
  return { to, type: name, body: messageJson(message, { tolerance, isUntyped }) };
}

function consumerJson(message: unknown): string {
  return message === undefined ? '{}' : messageJson(message, { tolerance: consumerTolerance, isUntyped: true });
}

export interface PublishOptions {
  /** The message's property `type`. Default: none, or `message` in a workflow. */
  type?: string;
}

/** Returns the checked fields of a publish. */
export function publication(exchange: string, routingKey: string, message: unknown, type: string | undefined) {
  return {
    exchange: checkString(exchange, 'the exchange'),
    routingKey: checkString(routingKey, 'the routing key'),
    type: type === undefined ? undefined : checkString(type, 'the type of a message'),
    body: consumerJson(message),
  };
}
