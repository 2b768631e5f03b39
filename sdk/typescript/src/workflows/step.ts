/** The promise of a step's outcome. Unlike other promises, `w.any` can withdraw it. */
export interface Step<T> extends Promise<T> {
  readonly [Symbol.toStringTag]: 'Step';
}
