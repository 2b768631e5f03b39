import { checkInteger } from '../arguments.js';
import type { Environment } from '../environment.js';
import type { Log } from '../log.js';
import { Pending } from '../pending.js';
import type { Item } from '../wire/items.js';
import { seeded } from './seeded.js';
import { type Limits, Simulation } from './simulation.js';

/** The item that ends each fault. */
const remedies = { crash: 'start', stop: 'start', pause: 'resume', isolate: 'heal' } as const;
export type Fault = keyof typeof remedies;

export interface Problem {
  /** Such as `no_worker`, `failing` or `workflow_stopped`. */
  kind: string;
  path: string;
  reason: string;
}

interface Report extends Item {
  problems: Problem[];
  fingerprint: string;
}

/** The nodes of a test, their faults, and the connections to them. Nodes count from 1. */
export class Network {
  readonly simulation: Simulation;
  readonly environment: Environment;
  readonly connections = new Map<unknown, (item: Item) => void>();
  /** Each is called once, when a fault ends. */
  readonly onRecovery = new Set<() => void>();
  faultPointsReached = 0;
  readonly #faults = new Map<number, { fault: Fault; cancel: () => void }>();
  readonly #reports: Pending<Report>[] = [];
  #lastConnection = 0;

  constructor(
    private readonly nodes: number,
    seed: number,
    limits: Limits,
    private readonly log: Log,
  ) {
    this.simulation = new Simulation(limits, item => this.#receive(item));
    this.environment = {
      isRealTime: false,
      now: () => this.simulation.clock.now,
      patience: limits.patience,
      waitFor: promise => this.simulation.wait(promise),
      captureContext: () => this.simulation.isolate,
      ...seeded(seed),
    };
  }

  /** Returns the fields that open a new connection, unless all nodes have a fault. */
  nextConnection(): { c: number; node: number } | undefined {
    const healthy = Array.from({ length: this.nodes }, (_, index) => index + 1).filter(node => !this.#faults.has(node));
    const c = ++this.#lastConnection;
    return healthy.length > 0 ? { c, node: healthy[c % healthy.length]! } : undefined;
  }

  /** The fault replaces an earlier one of this node. */
  inject(fault: Fault, node: number, time: number): void {
    if (checkInteger(node, "'node'") > this.nodes) throw new RangeError(`'node' must be from 1 to ${this.nodes}`);
    this.#recover(node);
    this.simulation.send({ t: fault, node });
    this.#faults.set(node, { fault, cancel: this.simulation.clock.after(time, () => this.#recover(node)) });
  }

  report(): Promise<Report> {
    const report = new Pending<Report>();
    this.#reports.push(report);
    this.simulation.send({ t: 'report' });
    return this.simulation.wait(report.promise);
  }

  #recover(node: number): void {
    const ended = this.#faults.get(node);
    if (!ended) return;
    ended.cancel();
    this.#faults.delete(node);
    this.simulation.send({ t: remedies[ended.fault], node });
    for (const [other, { fault }] of this.#faults) {
      if (fault === 'isolate') this.simulation.send({ t: fault, node: other });
    }
    for (const connect of this.onRecovery) this.simulation.clock.after(0, connect);
    this.onRecovery.clear();
  }

  #receive(item: Item): void {
    if (item.c !== undefined) {
      this.connections.get(item.c)?.(item);
    } else if (item.t === 'report') {
      this.#reports.shift()?.resolve(item as Report);
    } else if (item.t === 'log') {
      this.log(`node: ${item.text}`);
    } else if (item.t === 'crashed') {
      this.faultPointsReached++;
      this.inject('crash', 1, 0);
    }
  }
}
