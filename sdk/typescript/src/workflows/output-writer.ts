import { type DeclaredOutputs, encodeOutputValue, type Output } from '../output.js';
import { Pending } from '../pending.js';
import type { Task } from '../worker/task.js';

interface Unsent {
  readonly value: { readonly output: string; readonly json: string };
  readonly size: number;
}

const interval = 50;
const batchSizeMax = 1_000_000;
const unconfirmedSizeMax = 256 << 10;

/** Sends the values that one attempt writes to outputs. At most one batch waits for the node's confirmation. */
export class OutputWriter {
  readonly #unsent: Unsent[] = [];
  /** The size of the unsent values and of the open batch. */
  #unconfirmedSize = 0;
  #hasOpenBatch = false;
  #isFinishing = false;
  #timer: NodeJS.Timeout | undefined;
  /** It exists while a write waits. */
  #capacity: Pending | undefined;
  #finished: Pending | undefined;
  #failure: unknown;

  constructor(
    private readonly task: Task,
    /** An activity does not know the outputs of its caller. The node checks their names. */
    private readonly declared: DeclaredOutputs | undefined,
  ) {}

  write(output: Output, given: unknown): Promise<void> {
    const { task, declared } = this;
    const json = declared ? declared.encode(output, given) : encodeOutputValue(output, given);
    if (task.isAborted) this.close(task.signal.reason);
    // A rejection in a stream's async listener would end the process. `finish` reports the failure instead.
    if (this.#failure) return Promise.resolve();
    const value = { output: output.name, json };
    const size = Buffer.byteLength(JSON.stringify(value)) + ','.length;
    this.#unsent.push({ value, size });
    this.#unconfirmedSize += size;
    this.#sendNext();
    if (this.#unconfirmedSize <= unconfirmedSizeMax) return Promise.resolve();
    this.#capacity ??= new Pending();
    return this.#capacity.promise;
  }

  /** Resolves when all values are durable. An attempt must not succeed with a part of its values. */
  async finish(): Promise<void> {
    if (this.#failure) throw this.#failure;
    if (this.#unconfirmedSize === 0) return;
    this.#isFinishing = true;
    this.#finished = new Pending();
    this.#endPause();
    await this.#finished.promise;
  }

  /** Drops the unsent values and all later ones. `finish` fails with the first reason. */
  close(reason: unknown = new Error('the attempt has ended')): void {
    this.#failure ??= reason;
    this.#unsent.length = 0;
    clearTimeout(this.#timer);
    this.#capacity?.resolve();
    this.#finished?.reject(this.#failure);
  }

  #endPause(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#sendNext();
  }

  #sendNext(): void {
    if (this.#hasOpenBatch || this.#timer || this.#unsent.length === 0) return;
    this.#hasOpenBatch = true;
    // A test node has no real timers.
    if (this.task.host.environment.isRealTime && !this.#isFinishing)
      this.#timer = setTimeout(() => this.#endPause(), interval);
    this.#sendBatch().catch(error => this.close(error));
  }

  async #sendBatch(): Promise<void> {
    const sizeMax = Math.min(batchSizeMax, this.task.bodyMax / 2);
    const values: Unsent['value'][] = [];
    let size = 0;
    for (const one of this.#unsent) {
      if (size > 0 && size + one.size > sizeMax) break;
      values.push(one.value);
      size += one.size;
    }
    this.#unsent.splice(0, values.length);
    await this.task.read({ what: 'write', values });
    this.#hasOpenBatch = false;
    this.#unconfirmedSize -= size;
    if (this.#unconfirmedSize === 0) this.#finished?.resolve();
    if (this.#unconfirmedSize <= unconfirmedSizeMax) {
      this.#capacity?.resolve();
      this.#capacity = undefined;
    }
    this.#sendNext();
  }
}
