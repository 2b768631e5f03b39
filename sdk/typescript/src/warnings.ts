import type { Log } from './log.js';
import type { Item } from './wire/items.js';

/** The problems that a worker may report to the node. */
export type WarningProblem = 'unread_signal' | 'stalled_run';

const countMax = 256;
const textSizeMax = 2000;

/** Logs each distinct warning once, and sends it on each connection of a worker. */
export class Warnings {
  readonly #items = new Map<string, Item>();
  #send: ((item: Item) => void) | undefined;

  constructor(private readonly log: Log) {}

  add(kind: string, fullText: string, problem: WarningProblem): void {
    const text = fullText.slice(0, textSizeMax);
    const line = `warning for '${kind}': ${text}`;
    if (this.#items.size === countMax || this.#items.has(line)) return;
    const item = { t: 'warning', kind, text, problem };
    this.#items.set(line, item);
    this.log(line);
    if (this.#items.size === countMax) this.log(`there are ${countMax} different warnings, and no more are reported`);
    this.#send?.(item);
  }

  /** The node forgets the warnings of a closed connection. */
  onConnection(send: (item: Item) => void): void {
    this.#send = send;
    for (const item of this.#items.values()) send(item);
  }
}
