// Decodes the messages of a task into the inputs of handlers.

import { isUtf8 } from 'node:buffer';
import { reject } from '../errors.js';
import { fromJson } from '../json.js';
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
export function inputOf(task: Item, message: MessageFields): unknown {
  const { answers: id, type } = message;
  if (id === undefined) return bodyOf(task, message);
  const failure = (reason: string, timedOut: boolean): Answer => ({ id, ok: false, reason, timedOut });
  if (type === 'posthorn.due') return failure('no reply came in time', true);
  if (type === 'posthorn.error') return failure(String(bodyOf(task, message)), false);
  return { id, ok: true, value: type === 'posthorn.done' ? undefined : bodyOf(task, message) } satisfies Answer;
}

function bodyOf(task: Item, { body, contentType }: MessageFields): unknown {
  if (contentType === undefined || /^[^;]*[/+]json\s*(;|$)/i.test(contentType)) {
    try {
      return fromJson(textAt(task, body) || '{}');
    } catch (error) {
      throw reject(`the message is not JSON: ${(error as Error).message}`);
    }
  }
  const bytes = Buffer.from(bytesAt(task, body) ?? []);
  if (contentType !== '' || !isUtf8(bytes)) return bytes;
  // MQTT 3 and Kafka have no content type.
  try {
    return JSON.parse(bytes.toString());
  } catch {
    return bytes;
  }
}
