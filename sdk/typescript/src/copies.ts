// A process may contain several copies of this package: in a monorepo, in a bundle, or as CommonJS and as ES modules.

/** Returns a value that all copies share. Its shape must stay the same in later versions, or else its name must change. */
export function sharedByCopies<T>(name: string, make: () => T): T {
  const key = Symbol.for(`posthorn.${name}`);
  if (!(key in globalThis)) Object.defineProperty(globalThis, key, { value: make() });
  return Reflect.get(globalThis, key);
}

/** Makes `instanceof` accept the instances of the same class in other copies. */
export function matchAcrossCopies(type: abstract new (...args: never) => object, name: string): void {
  const brand = Symbol.for(`posthorn.${name}`);
  Object.defineProperty(type.prototype, brand, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      // A subclass inherits this method.
      if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value);
      return typeof value === 'object' && value !== null && brand in value;
    },
  });
}
