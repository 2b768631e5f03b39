// Decodes the messages of a task into the inputs of handlers.

import { isUtf8 } from 'node:buffer';
import { decodeReason } from '../error-details.js';
import { reject } from '../errors.js';
import { fromExactJson } from '../json-text.js';
import { isMissing, missingValue, type Reader, standsForMissing } from '../missing-message.js';
import { validate } from '../schema.js';
import { bytesAt, type Item, type MessageFields, textAt } from '../wire/items.js';
import type { Answer } from './turn.js';

/** The id of an ask names the handler of its reply, because a worker keeps nothing between turns. */
export function askId(prefix: string, number: number, handler: string): string {
  return `${prefix}${number}:${encodeURIComponent(handler)}`;
}

export function handlerOfAsk(id: string): string {
  return decodeURIComponent(id.slice(id.lastIndexOf(':') + 1));
}

/** Returns a valid message or its promise, or the `Answer` to an ask. A body that is not JSON stays bytes. */
export function inputOf(task: Item, message: MessageFields, reader: Reader, what: string): unknown {
  const { answers: id, type } = message;
  if (id === undefined) return bodyOf(task, message, reader, what);
  if (type === 'posthorn.due')
    return { id, ok: false, reason: 'no reply came in time', timedOut: true } satisfies Answer;
  if (type === 'posthorn.error') {
    const { text, detail } = decodeReason(String(bodyOf(task, message)));
    return { id, ok: false, reason: text, timedOut: false, ...(detail && { detail }) } satisfies Answer;
  }
  return { id, ok: true, value: type === 'posthorn.done' ? undefined : bodyOf(task, message) } satisfies Answer;
}

function bodyOf(task: Item, { body, contentType }: MessageFields, reader?: Reader, what = 'message'): unknown {
  let text: string | undefined;
  let value: unknown;
  if (contentType === undefined || /^[^;]*[/+]json\s*(;|$)/i.test(contentType)) {
    text = textAt(task, body);
    if (isMissing(text) || (reader && standsForMissing(text, reader)))
      return validate(reader?.schema, reader ? missingValue(reader) : {}, what);
    try {
      value = fromExactJson(text);
    } catch (error) {
      throw reject(`the message is not JSON: ${(error as Error).message}`);
    }
  } else {
    const bytes = Buffer.from(bytesAt(task, body) ?? []);
    value = bytes;
    try {
      // MQTT 3 and Kafka have no content type.
      if (contentType === '' && bytes.length > 0 && isUtf8(bytes)) value = fromExactJson(bytes.toString());
    } catch {
      // The body is not JSON.
    }
  }
  return validate(reader?.schema, value, what, text);
}
