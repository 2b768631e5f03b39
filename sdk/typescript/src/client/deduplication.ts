import type { Item } from '../wire/items.js';

interface SenderNumber {
  sender: string;
  number: number;
}

/** Numbered requests under one key. An actor drops its recorded replies to those below `firstOpen`. */
interface Session {
  readonly key: string;
  readonly open: Set<unknown>;
  firstOpen: number;
  last: number;
}

const sessionSpanMax = 4096;

/** Makes the keys and numbers by which an actor recognises a message that was sent again. */
export class Deduplication {
  #count = 0;
  #session: Session | undefined;
  #recent = new Map<unknown, SenderNumber>();
  #older = new Map<unknown, SenderNumber>();

  /** No other client may have the same `prefix`. */
  constructor(
    private readonly prefix: string,
    private readonly generationSize = 50_000,
  ) {}

  /** Adds the fields that make a request or a send happen once. */
  mark(call: Item, hasDeadline: boolean): void {
    if (call.do === 'send') Object.assign(call, this.#nextNumber(call.to));
    else if (hasDeadline) this.#addToSession(call);
    else call.key = this.#nextName();
  }

  /** Names the sender of a send that has a key, so that it keeps its place among the client's other sends. */
  markKeyed(call: Item): void {
    if (call.do === 'send') call.session = this.#nextNumber(call.to, 0).sender;
  }

  onEnded(call: Item): void {
    const session = this.#session;
    if (!session || call.key !== session.key) return;
    session.open.delete(call.number);
    while (session.firstOpen <= session.last && !session.open.has(session.firstOpen)) session.firstOpen++;
  }

  /** A copy of a repeated call may arrive after its reply, so no later call may declare that it has ended. */
  onRepeated(call: Item): void {
    if (call.key === this.#session?.key) this.#session = undefined;
  }

  #addToSession(call: Item): void {
    // One slow call must not make the actors keep the replies to all later ones.
    if (!this.#session || this.#session.last - this.#session.firstOpen >= sessionSpanMax) {
      this.#session = { key: this.#nextName(), open: new Set(), firstOpen: 1, last: 0 };
    }
    const session = this.#session;
    session.open.add(++session.last);
    call.key = session.key;
    call.generated = true;
    call.number = session.last;
    call.open = session.firstOpen;
  }

  // An actor remembers few ranges of numbers for each sender, so each receiver has its own sequence without gaps.
  // A receiver that was not used for a generation is forgotten, and starts again under a new name.
  #nextNumber(to: unknown, step = 1): SenderNumber {
    const last = this.#recent.get(to) ?? this.#older.get(to);
    const next = { sender: last?.sender ?? this.#nextName(), number: (last?.number ?? 0) + step };
    if (this.#recent.set(to, next).size >= this.generationSize) {
      this.#older = this.#recent;
      this.#recent = new Map();
    }
    return next;
  }

  #nextName(): string {
    return this.prefix + (this.#count++).toString(36);
  }
}
