/** Lets code take the methods out of an instance, as in `({ step, sleep }) => …`. Creating an instance costs no more. */
export function bindMethods({ prototype }: { prototype: object }, internal: readonly string[] = []): void {
  for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
    if (typeof value !== 'function' || name === 'constructor' || internal.includes(name)) continue;
    Object.defineProperty(prototype, name, {
      get() {
        return value.bind(this);
      },
      set(replacement: unknown) {
        Object.defineProperty(this, name, { value: replacement, writable: true, configurable: true });
      },
    });
  }
}
