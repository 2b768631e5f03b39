// Decodes the messages of a task into the inputs of handlers.

import { isUtf8 } from 'node:buffer';
import { decodeReason } from '../error-details.js';
import { reject } from '../errors.js';
import { losesDigits } from '../exact-numbers.js';
import { isMissing, missingValue, type Reader, standsForMissing } from '../missing-message.js';
import { type Site, warnAt } from '../strict.js';
import { bytesAt, type Item, type MessageFields, textAt } from '../wire/items.js';
import type { Answer } from './turn.js';

/** The id of an ask names the handler of its reply, because a worker keeps nothing between turns. */
export function askId(prefix: string, number: number, handler: string): string {
  return `${prefix}${number}:${encodeURIComponent(handler)}`;
}

export function handlerOfAsk(id: string): string {
  return decodeURIComponent(id.slice(id.lastIndexOf(':') + 1));
}

/** Returns parsed JSON, the bytes of any other body, or the `Answer` to an ask. */
export function inputOf(task: Item, message: MessageFields, reader: Reader = {}, site?: Site): unknown {
  const { answers: id, type } = message;
  if (id === undefined) return bodyOf(task, message, reader, site);
  if (type === 'posthorn.due')
    return { id, ok: false, reason: 'no reply came in time', timedOut: true } satisfies Answer;
  if (type === 'posthorn.error') {
    const { text, detail } = decodeReason(String(bodyOf(task, message)));
    return { id, ok: false, reason: text, timedOut: false, ...(detail && { detail }) } satisfies Answer;
  }
  return { id, ok: true, value: type === 'posthorn.done' ? undefined : bodyOf(task, message) } satisfies Answer;
}

/** A strict service rejects a message whose numbers would be rounded. `json` must be valid. */
export function checkDigits(json: string, site: Site): void {
  if (!losesDigits(json)) return;
  const text = 'the message has a number with more digits than JavaScript keeps: send it as a string';
  // The mistake is the sender's, who gets this reason. So it has no line of this program.
  if (site.host.strict) throw reject(text);
  warnAt(site, text);
}

function bodyOf(task: Item, { body, contentType }: MessageFields, reader: Reader = {}, site?: Site): unknown {
  let text: string | undefined;
  let value: unknown;
  if (contentType === undefined || /^[^;]*[/+]json\s*(;|$)/i.test(contentType)) {
    text = textAt(task, body);
    if (isMissing(text) || standsForMissing(text, reader)) return site ? missingValue(reader, site) : {};
    try {
      value = JSON.parse(text!);
    } catch (error) {
      throw reject(`the message is not JSON: ${(error as Error).message}`);
    }
  } else {
    const bytes = Buffer.from(bytesAt(task, body) ?? []);
    if (contentType !== '' || !isUtf8(bytes)) return bytes;
    // MQTT 3 and Kafka have no content type.
    try {
      text = bytes.toString();
      value = JSON.parse(text);
    } catch {
      return bytes;
    }
  }
  if (site) checkDigits(text!, site);
  return value;
}
