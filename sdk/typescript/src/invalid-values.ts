// A value that the node never accepts fails each retry too. An actor's turn therefore rejects its message at once.

const marked = new WeakSet<object>();

/** Marks the error as the report of such a value, and returns it. */
export function invalidValue<E>(error: E): E {
  if (typeof error === 'object' && error !== null) marked.add(error);
  return error;
}

/** Removes the mark, and returns the error. */
export function repairable<E>(error: E): E {
  marked.delete(error as object);
  return error;
}

export function isInvalidValue(error: unknown): error is Error {
  return marked.has(error as object);
}
