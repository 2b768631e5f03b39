// The clocks of a connection: its heartbeats, the node's silence, and the time that this process was blocked.

const tickMax = 250;
/** These are shares of the silence limit. */
const tickShare = 0.1;
const heartbeatShare = 0.2;
const marginShare = 0.2;
const blockingShareMin = 0.5;

/** The connections of this process that serve. They share one event loop. */
const serving = new Set<Silence>();

export interface SilenceListener {
  /** Sends a frame, unless earlier ones still wait in the socket. */
  heartbeat(): void;
  /** Closes the connection. */
  expired(reason: string): void;
}

/**
 * Ends a connection when the node has been silent for too long. It reads pending input before it decides that.
 * A worker's connection also ends when the process was blocked for that long, because its input may then be outdated.
 */
export class Silence {
  /** The node drops the connection after this time without a frame. */
  #sendLimit = Number.POSITIVE_INFINITY;
  /** The same time for the node's frames. A task may lower it. */
  #limit = Number.POSITIVE_INFINITY;
  #tickTime = tickMax;
  #sentAt = performance.now();
  #receivedAt = this.#sentAt;
  #awakeAt = this.#sentAt;
  /** The longest time that the event loop was blocked since all input was last read. */
  #blocked = 0;
  #timer: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(
    private readonly isWorker: boolean,
    private readonly listener: SilenceListener,
  ) {
    // A worker may already be paused between its `hello` and its first task.
    if (isWorker) this.#arm();
  }

  /** Returns true if a connection of this process needs the event loop before code may block it for long. */
  static needsEventLoop(): boolean {
    for (const one of serving) if (one.#timeToBlock() < one.#limit * blockingShareMin) return true;
    return false;
  }

  /** Returns how long code may block the event loop from now on, so that a frame still reaches each node in time. */
  static timeToBlock(): number {
    let time = Number.POSITIVE_INFINITY;
    for (const one of serving) time = Math.min(time, Math.max(one.#timeToBlock(), one.#limit * blockingShareMin));
    return time;
  }

  /** Takes the `silenceMax` of `welcome`. */
  begin(silenceMax: number | undefined): void {
    this.#sendLimit = silenceMax || Number.POSITIVE_INFINITY;
    this.#sentAt = this.#awakeAt - this.#blocked;
    this.lower(silenceMax);
  }

  /** Takes the `silenceMax` of a task. */
  lower(silenceMax: unknown): void {
    if (typeof silenceMax !== 'number' || silenceMax <= 0 || silenceMax >= this.#limit || this.#isClosed) return;
    this.#limit = silenceMax;
    this.#tickTime = this.isWorker ? Math.min(silenceMax * tickShare, tickMax) : silenceMax * tickShare;
    if (this.isWorker) serving.add(this);
    this.#arm();
    this.#checkBlocked(performance.now());
  }

  onReceived(): void {
    this.#receivedAt = this.#wake();
  }

  onSent(): void {
    const now = performance.now();
    this.#checkBlocked(now);
    this.#sentAt = now;
  }

  /** Returns false if the limit has passed. Either pending input or the end of the connection follows. */
  isWithinLimit(): boolean {
    const now = performance.now();
    this.#checkBlocked(now);
    return !this.#isClosed && now - this.#receivedAt < this.#limit;
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    serving.delete(this);
  }

  #timeToBlock(): number {
    const end = Math.min(this.#sentAt + this.#sendLimit, this.#awakeAt + this.#limit);
    return end - this.#limit * marginShare - performance.now();
  }

  #arm(): void {
    clearTimeout(this.#timer);
    if (this.#isClosed) return;
    const timeLeft = this.#receivedAt + this.#limit - performance.now();
    this.#timer = setTimeout(() => this.#tick(), Math.max(Math.min(this.#tickTime, timeLeft), 1));
  }

  #tick(): void {
    const now = this.#wake();
    if (this.#isClosed) return;
    if (now - this.#sentAt >= this.#sendLimit * heartbeatShare) {
      this.#sentAt = now;
      this.listener.heartbeat();
    }
    // The event loop reads its sockets between a timer and an immediate.
    setImmediate(() => {
      if (now - this.#receivedAt >= this.#limit) this.#expire(`the node was silent for ${this.#limit} ms`);
      this.#blocked = 0;
      this.#wake();
      this.#arm();
    });
  }

  #wake(): number {
    const now = performance.now();
    this.#blocked = Math.max(this.#blocked, now - this.#awakeAt - this.#tickTime);
    this.#awakeAt = now;
    this.#checkBlocked(now);
    return now;
  }

  #checkBlocked(now: number): void {
    if (this.isWorker && (this.#blocked >= this.#limit || now - this.#sentAt >= this.#sendLimit))
      this.#expire(`this process was blocked or paused for the silence limit of ${this.#limit} ms`);
  }

  #expire(reason: string): void {
    if (this.#isClosed) return;
    this.close();
    this.listener.expired(reason);
  }
}
