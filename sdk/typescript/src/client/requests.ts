import { checkNoOthers, checkString } from '../arguments.js';
import { delayOf } from '../delay.js';
import { PosthornError, Rejection } from '../errors.js';
import { toJson, untyped } from '../json.js';
import { fromExactJson } from '../json-text.js';
import { type Outgoing, type PublishOptions, publication } from '../kind.js';
import { type Schema, validateNow } from '../schema.js';
import { currentScope } from '../scope.js';
import type { CallOptions, Calls, Deadline, Nature, RequestOptions, SendOptions, WaitOptions } from './calls.js';
import type { Poller } from './polling.js';

const advice = {
  turn: 'inside a turn, a client can only query: use turn.send, turn.ask or turn.publish',
  query: 'a query cannot use a client: it may await only its own maps',
  workflow: 'workflow code cannot use a client, because it is replayed: use w.call, w.send or w.step',
};

/** Builds the `call` items of a client. Mistakes in the program throw at once, so that their stack has its line. */
export class Requests {
  constructor(private readonly calls: Calls) {}

  /** Is like `request`, but the call may have a deadline. */
  call<T>(message: Outgoing, nature: Nature, { deadline, ...options }: RequestOptions = {}): Promise<T> {
    return this.request(message, nature, options, deadline ?? (nature === 'change' ? 'default' : undefined));
  }

  request<T>({ to, type, body }: Outgoing, nature: Nature, options: CallOptions = {}, deadline?: Deadline): Promise<T> {
    const traceparent = check(options, nature === 'query');
    const item = { t: 'call', do: 'request', to, type, key: options.key, traceparent, body: 0, b: [body] };
    return this.calls.make(item, nature, options, deadline) as Promise<T>;
  }

  send({ to, type, body }: Outgoing, nature: Nature, { delay: given, ...options }: SendOptions = {}): Promise<void> {
    const delay = delayOf({ delay: given });
    const item = {
      t: 'call',
      do: 'send',
      to,
      type,
      key: options.key,
      traceparent: check(options),
      delay,
      body: 0,
      b: [body],
    };
    return this.calls.make(item, nature, options) as Promise<void>;
  }

  /** Requests the start of a run. `fields` are the members of its body, in JSON. */
  start<T>(to: string, fields: string[], { delay: given, ...options }: SendOptions): Promise<T> {
    const delay = delayOf({ delay: given });
    const body = `{${fields.join()}${delay ? `,"delay":${delay}` : ''}}`;
    const item = {
      t: 'call',
      do: 'request',
      to,
      type: 'posthorn.start',
      key: options.key,
      traceparent: check(options),
      body: 0,
      b: [body],
    };
    return this.calls.make(item, 'change', options) as Promise<T>;
  }

  publish(
    exchange: string,
    routingKey: string,
    message: unknown,
    { type, ...options }: PublishOptions & WaitOptions,
  ): Promise<void> {
    if ('key' in options) throw new TypeError("a publish has no option 'key'");
    const { body, ...fields } = publication(exchange, routingKey, message, type);
    const item = { t: 'call', do: 'publish', ...fields, traceparent: check(options), body: 0, b: [body] };
    return this.calls.make(item, 'idempotent', options) as Promise<void>;
  }

  /** Runs an operation on schedules, limits, searches, jobs or stored states. */
  control<T>(op: string, args: object, nature: Nature, options: WaitOptions = {}): Promise<T> {
    if ('key' in options) throw new TypeError(`'${op}' has no option 'key'`);
    check(options, nature === 'query');
    const item = { t: 'call', do: 'control', op, body: 0, b: [toJson(args, 'the arguments', untyped)] };
    return this.calls.make(item, nature, options) as Promise<T>;
  }

  /** Returns what a watch or a read polls with. Throws inside a handler or workflow code. */
  poller(): Poller {
    check({});
    return this.calls;
  }

  find(fields: object, options: WaitOptions): Promise<string[]> {
    check(options, true);
    return this.calls.make({ t: 'call', do: 'find', ...fields }, 'query', options) as Promise<string[]>;
  }
}

/** Returns a rejected promise if the message is invalid. A run records its input and signals before its code sees them. */
export function refuseInvalid(
  schema: Schema | undefined,
  { body }: Outgoing,
  what: string,
): Promise<never> | undefined {
  try {
    if (schema) validateNow(schema, fromExactJson(body), what, body);
    return undefined;
  } catch (error) {
    return Promise.reject(error instanceof Rejection ? new PosthornError('invalid', error.message) : error);
  }
}

/** Checks the options and the place of a call, and returns its trace context. */
function check({ key, timeout, signal, traceparent, ...others }: CallOptions, isQuery = false): string | undefined {
  const scope = currentScope();
  if (scope && !(isQuery && scope.of === 'turn')) throw new Error(advice[scope.of]);
  if ('deadline' in others) throw new TypeError("the option 'deadline' applies only to `call` of an actor");
  if ('delay' in others) throw new TypeError("the option 'delay' applies only to a send, a signal or a start");
  checkNoOthers(others, 'a call');
  if (key !== undefined && checkString(key, 'the key') === '') throw new TypeError('the key must not be empty');
  return traceparent === undefined ? scope?.traceparent : checkString(traceparent, "'traceparent'");
}
