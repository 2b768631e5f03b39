/** A promise with the functions that settle it. Node 20 lacks `Promise.withResolvers`. */
export class Pending<T = void> {
  declare resolve: (value: T) => void;
  declare reject: (error: unknown) => void;
  readonly promise = new Promise<T>((resolve, reject) => {
    this.resolve = resolve;
    this.reject = reject;
  });
}
