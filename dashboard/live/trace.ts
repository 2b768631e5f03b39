// The answer of `/api/trace`, and the way from one of its messages to the user's own tracer.

export interface Station {
  station: string;
  where: string;
  detail: string;
  /** So long after the message was published, and after the station before. */
  at_us: number;
  after_us: number;
  /** The message that was sent on has this number. */
  message?: number;
}

export interface Traced {
  /** Each node numbers its own messages. */
  node: string;
  number: number;
  cause?: number;
  at: number;
  exchange: string;
  routing_key: string;
  message_id: string;
  traceparent: string;
  payload_bytes: number;
  last: Station;
  stations?: Station[];
}

export interface TraceAnswer {
  state: 'none' | 'watching' | 'following' | 'ended';
  watch?: Record<string, string | number>;
  ends_at?: number;
  stations_lost: number;
  messages: Traced[];
}

export const traceIdOf = (traceparent: string): string | undefined =>
  /^[\da-f]{2}-([\da-f]{32})-[\da-f]{16}-/.exec(traceparent)?.[1];

/** The user has typed the address. The message gives it nothing but 32 hexadecimal digits. */
export function tracerLink(address: string, traceparent: string): string | null {
  const id = traceIdOf(traceparent);
  return id && /^https?:\/\/[^/{]+\/.*\{id\}/.test(address) ? address.replaceAll('{id}', id) : null;
}
