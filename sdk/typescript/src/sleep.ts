/** Waits in real time, in Node.js or a browser. Rejects when the signal aborts. */
export function sleep(time: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const onAbort = () => {
      clearTimeout(timer);
      reject(signal!.reason);
    };
    const timer = setTimeout(() => {
      signal?.removeEventListener('abort', onAbort);
      resolve();
    }, time);
    signal?.addEventListener('abort', onAbort, { once: true });
  });
}
