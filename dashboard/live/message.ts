// Messages as they are looked at: what their octets are, and why they died. Pure, tested without a browser.

import { hex, printable } from '../parts/words';
import { parseReply } from './exact-json';

export interface Message {
  place: number;
  exchange: string;
  routing_key: string;
  type: string;
  /** The name of the struct, if `type` is an id that the node knows. */
  type_name?: string;
  content_type: string;
  message_id: string;
  payload_bytes: number;
  /** A text, octets in base64, or what the node made of a Cap'n Proto message whose type it knows. */
  payload: unknown;
  payload_encoding: 'json' | 'string' | 'base64';
  death?: { reason: string; text: string; queue: string };
  payload_cut?: boolean;
  state?: 'ready' | 'held' | 'delayed' | 'dead';
  consumer_id?: number;
  failures?: number;
  age_ms?: number;
  properties?: { headers?: Record<string, unknown> };
}

export interface Body {
  kind: 'JSON' | 'text' | 'binary' | 'Cap’n Proto';
  /** In one line, for lists. */
  line: string;
  /** With its lines, for who looks closer. */
  text: string;
  /** The octets that are there, when the node did not send all of them; else 0. */
  cutAt: number;
}

function octetsOf(base64: string): Uint8Array {
  return Uint8Array.from(atob(base64), c => c.charCodeAt(0));
}

/** The node cuts long bodies, perhaps in the middle of a letter. */
function textOf(octets: Uint8Array, isCut: boolean): string | null {
  for (const lost of isCut ? [0, 1, 2, 3] : [0]) {
    try {
      return new TextDecoder('utf-8', { fatal: true }).decode(octets.subarray(0, octets.length - lost));
    } catch {
      // Fewer octets may be whole letters.
    }
  }
  return null;
}

export function bodyOf(message: Message): Body {
  if (message.payload_encoding === 'json') {
    return {
      kind: 'Cap’n Proto',
      line: JSON.stringify(message.payload),
      text: JSON.stringify(message.payload, null, 2),
      cutAt: 0,
    };
  }
  const given = String(message.payload);
  const isText = message.payload_encoding === 'string';
  const octets = isText ? new TextEncoder().encode(given) : octetsOf(given);
  const isCut = message.payload_cut ?? octets.length < message.payload_bytes;
  const cutAt = isCut ? octets.length : 0;
  const text = isText ? given : textOf(octets, isCut);
  // Texts have no zeros; what has them is shown with them.
  if (text === null || text.includes('\0')) {
    const shown = hex(octets);
    return {
      kind: 'binary',
      line: [...octets.subarray(0, 40)].map(one => one.toString(16).padStart(2, '0')).join(' '),
      text: shown,
      cutAt,
    };
  }
  if (!isCut && /^\s*[[{]/.test(text)) {
    try {
      const value = parseReply(text);
      return { kind: 'JSON', line: text.replace(/\s+/g, ' '), text: JSON.stringify(value, null, 2), cutAt };
    } catch {
      // It only looks so.
    }
  }
  return { kind: 'text', line: printable(text.slice(0, 400).replace(/\s+/g, ' ')), text, cutAt };
}

export interface DeathGroup {
  /** How many of them a workflow has handled. */
  handled: number;
  reason: string;
  queue: string;
  text: string;
  count: number;
  /** Chooses its messages. */
  filter: string;
}

const deathWords: Record<string, string> = {
  rejected: 'rejected by a consumer',
  expired: 'expired',
  maxlen: 'the queue was full',
  delivery_limit: 'delivery limit reached',
  no_queue: 'it had no queue',
  refused: 'its queue refused it',
  no_route: 'its dead letter had no route',
  queue_full: 'the dead-letter queue was full',
  no_kind: 'the kind of its actor was missing',
};
export const deathWord = (reason: string): string => deathWords[reason] ?? reason;

/** Whether a dead letter with this reason never entered the queue that it names. */
export const neverArrived = (reason: string): boolean => ['no_queue', 'refused'].includes(reason);

/** Nothing is said of a message that is simply ready. */
export const stateWord = (message: Message): string =>
  ({ ready: '', held: 'unacked', delayed: 'awaiting retry', dead: 'unroutable' })[message.state ?? 'ready'];

/** The body as it is written, for an editor; null: it is no whole text. */
export function editableText(message: Message): string | null {
  const body = bodyOf(message);
  if (body.kind === 'binary' || body.cutAt > 0) return null;
  return message.payload_encoding === 'json' ? body.text : String(message.payload);
}
