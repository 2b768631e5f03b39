import { resultJson } from '../json.js';
import { Bodies } from '../wire/items.js';
import type { Task } from '../worker/task.js';

const progressSizeMax = 4096;
const intervalMax = 200;

/** Sends the heartbeats of one attempt. Of those within one interval, only the last is sent. */
export class Heartbeats {
  #progress: string[] = [];
  #isUnsent = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(private readonly task: Task) {}

  add(progress: unknown): void {
    const { item, signal, hasEnded } = this.task;
    if (hasEnded) return;
    // A cluster of 0.5.0 omits the field in its first seconds, and would close the connection at a heartbeat.
    if (item.heartbeatTimeout === undefined)
      throw new Error('heartbeats are not available until all nodes of the cluster are upgraded');
    signal.throwIfAborted();
    const bodies = new Bodies(progressSizeMax);
    if (bodies.add(resultJson(progress, 'the progress'), 'the progress') !== undefined) this.#progress = bodies.all;
    this.#isUnsent = true;
    if (!this.#timer) this.#sendAndPause();
  }

  /** Call it before the result, so that the next attempt gets the last progress. */
  close(): void {
    clearTimeout(this.#timer);
    this.#send();
  }

  #sendAndPause(): void {
    this.#timer = undefined;
    // A test node has no real timers, and gets each heartbeat.
    if (!this.#send() || !this.task.host.environment.isRealTime) return;
    const interval = Math.min((this.task.item.heartbeatTimeout as number) / 4 || intervalMax, intervalMax);
    this.#timer = setTimeout(() => this.#sendAndPause(), interval).unref();
  }

  #send(): boolean {
    if (!this.#isUnsent) return false;
    this.#isUnsent = false;
    const b = this.#progress.splice(0);
    this.task.host.send({ t: 'progress', grant: this.task.item.grant, body: b.length > 0 ? 0 : undefined, b });
    return true;
  }
}
