// Calls need only the name of a kind, a signal, an update or an output. A browser also uses this module.

import { checkString } from './arguments.js';
import { invalidValue } from './invalid-values.js';

interface Named {
  readonly name: string;
}

/**
 * Refers to a kind without importing its code, which may be in another service or language.
 * It also refers to a signal, an update or an output.
 *
 * @example
 * const stock = remote<typeof import('./shop.js').stock>('stock');
 * const account = remote<Actor<{ Deposit(m: { amount: number }): { balance: number } }>>('account');
 */
export function remote<K extends Named>(name: string): K {
  return { name: checkString(name, 'the name of a kind') } as K;
}

export function addressOf(kind: Named, id: string): string {
  if (checkString(id, 'the id') === '')
    throw invalidValue(new TypeError(`the id of a '${kind.name}' must not be empty`));
  return `${checkString(kind.name, 'the name of a kind')}/${id}`;
}

type Dispatch = (type: string, message: unknown, options: never) => unknown;

const stubTraps: ProxyHandler<{ dispatch: Dispatch }> = {
  get({ dispatch }, type) {
    // Awaiting or printing a stub must not send a message.
    if (typeof type !== 'string' || type === 'then' || type === 'toJSON') return undefined;
    return (message: unknown, options: never) => dispatch(type, message, options);
  },
};

/** Returns an object whose methods all call `dispatch` with their name. */
export function stub<T>(dispatch: Dispatch): T {
  return new Proxy({ dispatch }, stubTraps) as T;
}
