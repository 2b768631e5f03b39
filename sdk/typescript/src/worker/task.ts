import type { Isolate } from '../async-context.js';
import type { Environment } from '../environment.js';
import type { Hooks } from '../hooks.js';
import type { Log } from '../log.js';
import { Pending } from '../pending.js';
import type { WarningProblem } from '../warnings.js';
import type { Item, TaskItem } from '../wire/items.js';
import type { HangPolicy } from '../workflows/watchdog.js';

/** What a task needs from the connection that delivered it. */
export interface TaskHost {
  /** A hash of the worker's release, from 1 to 2³² − 1. */
  readonly release: number;
  readonly bodyMax: number;
  readonly environment: Environment;
  /** It is not set in tests, in development, and with the replay check. */
  readonly isInProduction?: boolean;
  readonly log: Log;
  readonly hangPolicy: HangPolicy;
  readonly hooks: Hooks | undefined;
  /** Gives a handler a context of its own, which is derived from that of `serve`. */
  readonly isolate: Isolate;
  send(item: Item): void;
  /** Logs each distinct text once, and has the node list it. The text must contain none of the user's data. */
  warn(kind: string, text: string, problem: WarningProblem): void;
  /** Returns false if the node may have given up on this connection. No function may start then. */
  mayStartFunction(): boolean;
  /** Keeps the result of a function, in case the node does not get it. */
  keepResult(task: Task, result: ResultFields): void;
  /** The task has ended, or has begun to wait for the node. */
  paused(task: Task): void;
}

export interface ResultFields {
  verdict: string;
  reason?: string;
  b?: string[];
  [field: string]: unknown;
}

export const reasonSizeMax = 4000;
/** The node allows 256 unanswered reads, and buffers their values. */
const openReadsMax = 64;

/** One grant: its reads, its results, its abort and its end. */
export class Task<T extends TaskItem = TaskItem> {
  hasEnded = false;
  #abortReason: Error | undefined;
  #controller: AbortController | undefined;
  #reads: Map<unknown, Pending<Item>> | undefined;
  /** The reads that wait until earlier ones are answered. */
  #unsentReads: Item[] | undefined;
  #openReadCount = 0;
  #lastNumber = 0;

  constructor(
    readonly item: T,
    readonly host: TaskHost,
  ) {}

  get bodyMax(): number {
    return this.host.bodyMax;
  }

  get isAborted(): boolean {
    return this.#abortReason !== undefined;
  }

  get waitsForNode(): boolean {
    return Boolean(this.#reads?.size);
  }

  /** It is made on demand, because it costs more than a short turn. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#abortReason) this.#controller.abort(this.#abortReason);
    return this.#controller.signal;
  }

  /** Returns a number that is unique in this task. */
  nextNumber(): number {
    return ++this.#lastNumber;
  }

  log(text: string): void {
    this.host.log(`${this.item.actor}: ${text}`);
  }

  read(fields: object): Promise<Item> {
    if (this.#abortReason) return Promise.reject(this.#abortReason);
    const id = this.nextNumber();
    const read = new Pending<Item>();
    this.#reads ??= new Map();
    this.#reads.set(id, read);
    this.#unsentReads ??= [];
    this.#unsentReads.push({ t: 'read', grant: this.item.grant, id, ...fields });
    this.#sendNextRead();
    this.host.paused(this);
    return read.promise;
  }

  onValue(value: Item): void {
    const read = this.#reads?.get(value.id);
    this.#reads?.delete(value.id);
    this.#openReadCount--;
    this.#sendNextRead();
    if (value.error === undefined) read?.resolve(value);
    else read?.reject(new Error(String(value.error)));
  }

  abort(reason: string): void {
    this.#abortReason ??= new DOMException(reason, 'AbortError');
    for (const read of this.#reads?.values() ?? []) read.reject(this.#abortReason);
    this.#reads = this.#unsentReads = undefined;
    this.#controller?.abort(this.#abortReason);
  }

  /** Throws a `RangeError`, and sends nothing, if the result fits no frame. */
  result(fields: ResultFields, end = true): void {
    fields.reason &&= fields.reason.slice(0, reasonSizeMax);
    this.#send({ t: 'result', grant: this.item.grant, end: end || undefined, ...fields }, end);
  }

  miss(): void {
    this.#send({ t: 'miss', grant: this.item.grant, end: true }, true);
  }

  /** Does nothing if a result has already ended the task. */
  end(): void {
    if (!this.hasEnded) this.#send({ t: 'end', grant: this.item.grant }, true);
  }

  #sendNextRead(): void {
    const read = this.#openReadCount < openReadsMax && this.#unsentReads?.shift();
    if (!read) return;
    this.#openReadCount++;
    this.host.send(read);
  }

  #send(item: Item, end: boolean): void {
    this.host.send(item);
    // A read that its turn did not await needs no answer.
    this.#reads = this.#unsentReads = undefined;
    this.hasEnded = end;
    if (end) this.host.paused(this);
  }
}
