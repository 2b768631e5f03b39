import { decodeReason } from '../error-details.js';
import { type ErrorCode, PosthornError } from '../errors.js';
import { fromJson } from '../json-text.js';
import type { Item } from '../wire/items.js';

/** Returns the value of a `reply`, or throws its error. */
export function decodeReply(reply: Item, decode = fromJson): unknown {
  if (reply.error !== undefined) throw new PosthornError(reply.error as ErrorCode, String(reply.text));
  switch (reply.type) {
    case 'posthorn.done':
      return undefined;
    case 'posthorn.error': {
      const { text, detail } = decodeReason(String(bodyOf(reply, fromJson)));
      throw new PosthornError('rejected', text, detail);
    }
    case 'posthorn.conflict':
      throw new PosthornError('conflict', 'the idempotency key was already used for another message');
    default:
      return reply.names ?? bodyOf(reply, decode);
  }
}

function bodyOf(reply: Item, decode: typeof fromJson): unknown {
  try {
    // A body is a string in a browser, and a buffer in Node.js.
    return decode(reply.b?.[reply.body as number]?.toString());
  } catch {
    throw new PosthornError('invalid', `the reply of the type '${reply.type}' is not JSON`);
  }
}
