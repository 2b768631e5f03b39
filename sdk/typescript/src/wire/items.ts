// The items of the protocol `posthorn.v1`, which docs/internals/worker-protocol.md specifies.

import { invalidValue } from '../invalid-values.js';

/** A string is sent as UTF-8. */
export type Body = string | Uint8Array;

/** An item with its bodies. Fields such as `body` and `state` are indexes into `b`. */
export interface Item {
  t: string;
  /** In a frame, this field has the sizes of the bodies instead. */
  b?: Body[];
  [field: string]: unknown;
}

export interface Welcome extends Item {
  node: string;
  worker?: string;
  /** With it, the worker may open direct connections to the other nodes. */
  joinKey?: string;
  /** It is equal for two logins exactly if the node deduplicates their calls together. */
  account?: string;
  features?: string[];
  frameMax: number;
  bodyMax: number;
  silenceMax: number;
  debug?: boolean;
}

export interface TaskItem extends Item {
  do: string;
  grant: string;
  actor: string;
  now: number;
}

export interface TurnsItem extends TaskItem {
  state?: number;
  version?: number;
  askPrefix: string;
  /** The state of this `index` task is a candidate from an import. */
  check?: boolean;
  messages?: MessageFields[];
}

export interface MessageFields {
  type: string;
  body?: number;
  contentType?: string;
  attempts?: number;
  caller?: string;
  answers?: string;
  exchange?: string;
  routingKey?: string;
  headers?: Record<string, unknown>;
  traceparent?: string;
  user?: string;
}

export function bytesAt(item: Item, index: unknown): Uint8Array | undefined {
  const body = item.b?.[index as number];
  return typeof body === 'string' ? Buffer.from(body) : body;
}

export function textAt(item: Item, index: unknown): string | undefined {
  const body = index === undefined ? undefined : item.b?.[index as number];
  if (body === undefined || typeof body === 'string') return body;
  return (Buffer.isBuffer(body) ? body : Buffer.from(body)).toString();
}

export function checkSize(body: string, sizeMax: number, what: string): string {
  // A UTF-16 code unit takes at most three bytes.
  if (body.length * 3 <= sizeMax || Buffer.byteLength(body) <= sizeMax) return body;
  throw invalidValue(
    new RangeError(`${what} has ${Buffer.byteLength(body)} bytes, but the node accepts at most ${sizeMax}`),
  );
}

/** Collects the bodies of an outgoing item. */
export class Bodies {
  readonly all: string[] = [];

  constructor(private readonly sizeMax: number) {}

  /** Returns the body's index. Throws if the node would not accept its size. */
  add(body: string | undefined, what: string): number | undefined {
    return body === undefined ? undefined : this.all.push(checkSize(body, this.sizeMax, what)) - 1;
  }
}
