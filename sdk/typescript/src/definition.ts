// A kind keeps the arguments that defined it, so that another copy of this package can define it again.

export const definition: unique symbol = Symbol.for('posthorn.definition');

/** The name of the function, and the arguments of its class after the kind's name. Later versions must keep this form. */
export type Definition = readonly [type: 'actor' | 'workflow' | 'activity', first: unknown, second?: unknown];
