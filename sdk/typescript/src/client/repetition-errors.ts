// The errors of calls that a client cannot repeat, or has repeated. A browser also uses them.

import { PosthornError } from '../errors.js';
import type { Item, Welcome } from '../wire/items.js';

const notAccepted: unknown[] = ['forbidden', 'invalid', 'not_found', 'overloaded'];

/** Remembers whose calls the node deduplicates. Under another account, it would handle a repeated call again. */
export class Account {
  #last: string | undefined;

  /** Returns true if this login has another user than the last one. */
  update({ account }: Welcome): boolean {
    const hasChanged = this.#last !== undefined && account !== this.#last;
    this.#last = account;
    return hasChanged;
  }
}

export function userChangedError(wasSent: boolean): PosthornError {
  const outcome = wasSent ? 'was not sent again, but may still be handled' : 'was not sent';
  return new PosthornError('closed', `the user has changed at a reconnect, so the call ${outcome}`);
}

/** Returns the error of a call that was sent twice. Its code must not say that a change was not accepted. */
export function repeatedCallError(error: unknown, call: Item, isQuery: boolean): unknown {
  const changesNothing = isQuery || call.type === 'posthorn.join';
  if (changesNothing || !(error instanceof PosthornError) || !notAccepted.includes(error.code)) return error;
  const text = `the call was sent twice, and the first copy may still be handled; the last failed with '${error.code}'`;
  return new PosthornError('timeout', `${text}: ${error.message}`);
}
