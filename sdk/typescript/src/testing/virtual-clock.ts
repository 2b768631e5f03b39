interface Timer {
  readonly at: number;
  readonly action: () => void;
}

/** The time of a test, and the timers of its side of the pipe. */
export class VirtualClock {
  /** Milliseconds since 1970. */
  now = 0;
  /** Timers of the same time keep their order. */
  readonly #timers: Timer[] = [];

  get nextDue(): number {
    return this.#timers[0]?.at ?? Number.POSITIVE_INFINITY;
  }

  /** Returns a function that cancels the timer. */
  after(delay: number, action: () => void): () => void {
    const timer = { at: this.now + delay, action };
    this.#timers.splice(this.#timers.findLastIndex(other => other.at <= timer.at) + 1, 0, timer);
    return () => {
      const index = this.#timers.indexOf(timer);
      if (index >= 0) this.#timers.splice(index, 1);
    };
  }

  sleep(delay: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const onAbort = () => {
        cancel();
        reject(signal?.reason);
      };
      const cancel = this.after(delay, () => {
        signal?.removeEventListener('abort', onAbort);
        resolve();
      });
      signal?.addEventListener('abort', onAbort, { once: true });
    });
  }

  takeDue(): (() => void) | undefined {
    return this.nextDue <= this.now ? this.#timers.shift()?.action : undefined;
  }
}
