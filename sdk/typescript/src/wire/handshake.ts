import type { PosthornError } from '../errors.js';
import type { Item, Welcome } from './items.js';

/** The features of the protocol that this package names in its `hello`. */
export const features = ['workflow-controls', 'activities', 'wait-reasons'];

/** Returns a final `error` in place of the `welcome` of a node that is too old, and any other item unchanged. */
export function checkNodeVersion(item: Item): Item {
  if (item.t !== 'welcome' || (item as Welcome).features?.includes('release-0.5')) return item;
  return { t: 'error', text: 'the node is older than 0.5.0: upgrade posthornd', retry: false };
}

/** Only its text tells a refused login from a refused service or a missing permission. */
export function isRefusedLogin(error: PosthornError): boolean {
  return error.message.startsWith('the login was refused');
}
