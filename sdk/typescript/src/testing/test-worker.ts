import { checkCode } from '../code-check/check-code.js';
import { milliseconds } from '../duration.js';
import type { Kind } from '../kind.js';
import { logToStderr } from '../log.js';
import type { Item } from '../wire/items.js';
import { Worker, type WorkerOptions } from '../worker/worker.js';
import type { Network } from './network.js';
import { PipeTransport } from './pipe-transport.js';
import type { TaskState } from './simulation.js';

export interface Deployment {
  readonly kinds: readonly Kind[];
  readonly options: WorkerOptions;
}

/** Stands for the process of a worker. As its transport, it sees when each task waits or ends. */
export class TestWorker extends PipeTransport {
  isKilled = false;
  readonly #worker: Worker;
  readonly #tasks = new Map<unknown, TaskState>();

  constructor(
    network: Network,
    readonly deployment: Deployment,
  ) {
    super(network);
    // `stop` measures the drain timeout in virtual time.
    const options: WorkerOptions = { ...deployment.options, drainTimeout: '1d', exitOnHang: false };
    this.#worker = new Worker('test', deployment.kinds, this, options, network.environment);
    const log = options.log ?? logToStderr;
    this.#worker.refusals = checkCode(deployment.kinds, log);
    for (const refusal of this.#worker.refusals.values()) log(refusal);
  }

  start(becomesCurrent: boolean): Promise<void> {
    this.hello.use = becomesCurrent;
    return this.#worker.start();
  }

  /** Like SIGTERM. */
  async stop(): Promise<void> {
    const limit = milliseconds(this.deployment.options.drainTimeout ?? '25s');
    const cancel = this.network.simulation.clock.after(limit, () => this.lose('the worker is stopping'));
    await this.#worker.close();
    cancel();
    this.kill();
  }

  /** Like SIGKILL: its tasks get no abort, and never go on. */
  kill(): void {
    this.isKilled = true;
    void this.close();
  }

  override send(item: Item): void {
    super.send(item);
    const task = this.#tasks.get(item.grant);
    if (!task) return;
    if (item.t === 'read') task.reads.add(item.id);
    else if (item.t !== 'progress') task.reads.clear();
    task.hasEnded = item.t === 'end' || item.end === true;
    if (task.hasEnded) this.#tasks.delete(item.grant);
  }

  protected override receive(item: Item): void {
    this.hello.use = false;
    if (item.t === 'task') {
      const description = `${item.do === 'step' ? `step ${item.step}` : 'a handler'} of '${item.actor}'`;
      this.#tasks.set(item.grant, { description, worker: this, reads: new Set(), waits: 0, hasEnded: false });
    }
    const task = this.#tasks.get(item.grant);
    if (item.t === 'value') task?.reads.delete(item.id);
    if (item.t === 'abort') task?.reads.clear();
    if (task) this.network.simulation.resume(task, () => super.receive(item));
    else super.receive(item);
  }

  /** A task that outlives its connection reports no end, so nothing waits for that. */
  protected override disconnect(): void {
    for (const task of this.#tasks.values()) task.hasEnded = true;
    this.#tasks.clear();
    super.disconnect();
  }
}
