import { clearedField } from '../actors/state-format.js';
import { checkInteger, checkNoOthers, checkString } from '../arguments.js';
import { type ActorLine, describeFailures, type ImportOptions, type ImportReport } from '../client/actor-import.js';
import { Client, type ClientOptions } from '../client/client.js';
import { type Duration, milliseconds } from '../duration.js';
import { handled, PosthornError } from '../errors.js';
import { addressOf } from '../handles.js';
import type { LineSource } from '../json-lines.js';
import type { Kind } from '../kind.js';
import { logToStderr } from '../log.js';
import type { User } from '../user.js';
import type { WorkerOptions } from '../worker/worker.js';
import { type Fault, Network, type Problem } from './network.js';
import type { Simulation } from './simulation.js';
import { CallTransport, type TakenMessage, TestCalls } from './test-calls.js';
import { type Deployment, TestWorker } from './test-worker.js';

/** Unlike in `serve`, `checkReplay` is true and `shards` is 2 by default. */
export interface TestOptions extends Omit<WorkerOptions, 'exitOnHang'> {
  /** Determines the order of all events, the keys, `w.random` and `w.uuid`. Default: 1. */
  seed?: number;
  /** More than one node form a cluster. Default: 1. */
  nodes?: number;
  /** Exchanges to declare, with their types: `{ orders: 'topic' }`. */
  exchanges?: Record<string, string>;
  /** Queues to declare. */
  queues?: readonly string[];
  /** The default timeout of a call, in virtual time. Default: 60 s. */
  timeout?: Duration;
  /** How much virtual time may pass while the test waits for anything but `advance`. Default: 10 minutes. */
  waitMax?: Duration;
  /** How much real time a handler may take. Workflow code that does not yield by then stops its run. Default: 4 s. */
  patience?: Duration;
  /** Plants a defect in the engine. Posthorn's own tests use it to show that they can fail. */
  defect?: string;
}

export interface FaultOptions {
  /** The node of a cluster, from 1. Default: 1. */
  node?: number;
  /** The fault ends when this much virtual time has passed. Default: at once. */
  downFor?: Duration;
}

/** By default, it is the holder of a call token that `guest` has issued. */
export interface TestUser extends Partial<User> {
  subject: string;
}

export interface DeployOptions {
  /** Default: a new name. */
  release?: string;
  /** Keeps the running workers, whose runs then stay with them. */
  keepOld?: boolean;
}

/**
 * The real engine in virtual time, with a worker and a client.
 * Each method resolves when all that needs no time has happened. Time passes only while the test waits for one.
 */
export class TestNode extends Client {
  declare protected readonly calls: TestCalls;
  readonly #network: Network;
  readonly #simulation: Simulation;
  readonly #workers = new Set<TestWorker>();
  readonly #draining = new Set<TestWorker>();
  /** The clients of `as` and `connect`. */
  readonly #otherCalls: TestCalls[] = [];
  readonly #clientOptions: ClientOptions;
  #deployment: Deployment;
  #lastName = 0;

  constructor(network: Network, options: WorkerOptions, timeout?: Duration) {
    const clientOptions = { ...options, timeout };
    super(new TestCalls(network, new CallTransport(network), clientOptions));
    this.#clientOptions = clientOptions;
    this.#network = network;
    this.#simulation = network.simulation;
    this.#deployment = { kinds: [], options };
  }

  /** Virtual time, in milliseconds since 1970. It starts in 2030. */
  get now(): number {
    return this.#simulation.clock.now;
  }

  /** How often the node has crashed at the point of a `failAt`. */
  get faultPointsReached(): number {
    return this.#network.faultPointsReached;
  }

  /** Returns a client whose calls have this user. A string is the name of a local user. No permission is checked. */
  as(user: string | TestUser): Client {
    if (typeof user === 'string') return this.as({ subject: user, via: 'local' });
    const { subject, via = 'token', issuer = via === 'token' ? 'guest' : undefined, claims, ...others } = user;
    checkString(subject, "'subject'");
    checkNoOthers(others, 'a user');
    return this.#addClient(undefined, via === 'local' ? subject : JSON.stringify({ subject, via, issuer, claims }));
  }

  /** Returns a client that logs in with a token of `tokens.create`. The node checks the token's rules. */
  async connect({ token }: { token: string }): Promise<Client> {
    const client = this.#addClient(checkString(token, "'token'"));
    await this.waitFor(client.ready());
    return client;
  }

  /** Lets time pass. What falls due meanwhile happens in order. */
  advance(time: Duration): Promise<void> {
    return this.sleep(time);
  }

  /** Makes a mocked step or handler take virtual time. Rejects when the signal aborts. */
  sleep(time: Duration, signal?: AbortSignal): Promise<void> {
    return this.#simulation.wait(this.#simulation.clock.sleep(milliseconds(time), signal), true);
  }

  /** Keeps the node running while a mock waits for the test, or the test for a mock. */
  waitFor<T>(promise: PromiseLike<T>): Promise<T> {
    return this.#simulation.wait(Promise.resolve(promise));
  }

  /** Ends a node like `kill -9`, and starts it again. */
  crash(options?: FaultOptions): Promise<void> {
    return this.#inject('crash', options);
  }

  /** Stops a node in order, and starts it again. */
  restart(options?: FaultOptions): Promise<void> {
    return this.#inject('stop', options);
  }

  /** Freezes a node of a cluster. Its workers move to another. */
  pause(options: Required<FaultOptions>): Promise<void> {
    return this.#inject('pause', options);
  }

  /** Cuts a node off from the rest of its cluster. Its workers stay with it. */
  isolate(options: Required<FaultOptions>): Promise<void> {
    for (const { pipe } of [this.calls, ...this.#otherCalls]) pipe.leave(options.node);
    return this.#inject('isolate', options);
  }

  /** A standalone node crashes and restarts when it reaches this point, such as `commit.done`, for the `on`th time. */
  failAt(point: string, on = 1): Promise<void> {
    this.#simulation.send({ t: 'failAt', point, on });
    return this.advance(0);
  }

  /** Ends the workers like `kill -9`, and starts them again. A handler that awaits this does not go on. */
  killWorker({ downFor = 0, ...others }: { downFor?: Duration } = {}): Promise<void> {
    checkNoOthers(others, 'killWorker');
    const delay = milliseconds(downFor);
    for (const worker of [...this.#workers]) {
      const next = new TestWorker(this.#network, worker.deployment);
      worker.kill();
      this.#workers.delete(worker);
      this.#workers.add(next);
      this.#simulation.clock.after(delay, () => void next.start(false));
    }
    return this.advance(0);
  }

  /** Ends the workers like SIGTERM, which may take their `drainTimeout`. Messages then wait. */
  stopWorker(): Promise<void> {
    return this.#stop([...this.#workers]);
  }

  /** Starts one more worker with the code that was deployed last. */
  startWorker(): Promise<void> {
    return this.#start(this.#deployment, false);
  }

  /** Starts a worker with these definitions as the current release, and then stops the others. */
  async deploy(kinds: readonly Kind[], options: DeployOptions = {}): Promise<void> {
    const { release = `release-${++this.#lastName}`, keepOld, ...others } = options;
    checkNoOthers(others, 'deploy');
    const old = keepOld ? [] : [...this.#workers];
    await this.#start({ kinds, options: { ...this.#deployment.options, release } }, true);
    await this.#stop(old);
  }

  /** Returns the committed state of an actor, if it has one. It needs no worker. */
  state<State = unknown>(kind: Kind, id: string): Promise<State | undefined> {
    const stored = this.#inspect<object | undefined>({ do: 'state', actor: addressOf(kind, id) });
    return handled(
      stored.then(state => {
        if (typeof state === 'object' && state !== null) Reflect.deleteProperty(state, clearedField);
        return state as State | undefined;
      }),
    );
  }

  /**
   * Imports the actors of a file or of lines, and throws if a line is bad.
   * By default, it replaces existing actors, sends the lines' messages, and fires overdue reminders.
   */
  async import(source: string | URL | LineSource<ActorLine>, options: ImportOptions = {}): Promise<ImportReport> {
    const lines = typeof source === 'string' || source instanceof URL ? { file: source } : source;
    const report = await this.actors.import(lines, { replace: true, withMessages: true, overdue: 'fire', ...options });
    if (report.failed.length === 0) return report;
    const reasons = report.failed.map(
      ({ line, actor, reason }) => `line ${line}${actor ? ` (${actor})` : ''}: ${reason}`,
    );
    throw new PosthornError('invalid', `not all lines were imported:${describeFailures(reasons)}`);
  }

  /** Collects what is published from now on. The returned function takes the messages so far. */
  async listen<Body = unknown>(exchange: string, pattern = '#'): Promise<() => Promise<TakenMessage<Body>[]>> {
    const queue = `listener-${++this.#lastName}`;
    await this.declareQueue(queue);
    await this.#inspect({ do: 'declare', queue, exchange, pattern });
    return () => this.take(queue);
  }

  /** Takes all messages of a queue. */
  async take<Body = unknown>(queue: string): Promise<TakenMessage<Body>[]> {
    const messages: TakenMessage<Body>[] = [];
    for (;;) {
      const next = await this.#inspect<TakenMessage<Body> | undefined>({ do: 'take', queue });
      if (!next) return messages;
      messages.push(next);
    }
  }

  /** Lets 100 ms pass, and takes the dead letters of a kind. The header `x-last-death-text` has the reason. */
  async deadLetters(kind: Kind): Promise<TakenMessage[]> {
    // The first dead letter creates the queue, and arrives a moment later.
    await this.advance(100);
    return this.take(`${kind.name}.dead`).catch(error => {
      if (error instanceof PosthornError && error.code === 'not_found') return [];
      throw error;
    });
  }

  declareQueue(queue: string): Promise<void> {
    return this.#inspect({ do: 'declare', queue });
  }

  declareExchange(exchange: string, type: string): Promise<void> {
    return this.#inspect({ do: 'declare', exchange, type });
  }

  /** Lists the problems of all running nodes. */
  async problems(): Promise<Problem[]> {
    return (await this.#network.report()).problems;
  }

  /** Returns a hash of all that the nodes have done. The same seed and test give the same one. */
  async fingerprint(): Promise<string> {
    return (await this.#network.report()).fingerprint;
  }

  /** Ends the server. A node that is not closed ends with the test's process. */
  override async close(): Promise<void> {
    const closed = this.#simulation.close();
    for (const worker of [...this.#workers, ...this.#draining]) {
      worker.kill();
      worker.lose('the test node is closed');
    }
    await Promise.all([closed, super.close(), ...this.#otherCalls.map(calls => calls.close())]);
  }

  #addClient(token: string | undefined, user?: string): Client {
    const calls = new TestCalls(this.#network, new CallTransport(this.#network, token), this.#clientOptions, user);
    this.#otherCalls.push(calls);
    return new Client(calls);
  }

  #inspect<T>(fields: object): Promise<T> {
    return this.calls.make({ t: 'call', to: 'the test server', ...fields }, 'query', {}) as Promise<T>;
  }

  #inject(fault: Fault, { node = 1, downFor = 0, ...others }: FaultOptions = {}): Promise<void> {
    checkNoOthers(others, 'a fault');
    this.#network.inject(fault, node, milliseconds(downFor));
    return this.advance(0);
  }

  async #start(deployment: Deployment, becomesCurrent: boolean): Promise<void> {
    const worker = new TestWorker(this.#network, deployment);
    // Its first task may already kill it.
    await this.waitFor(worker.start(becomesCurrent).then(() => this.#workers.add(worker)));
    this.#deployment = deployment;
  }

  async #stop(workers: TestWorker[]): Promise<void> {
    const stops = workers.map(async worker => {
      this.#workers.delete(worker);
      this.#draining.add(worker);
      await worker.stop();
      this.#draining.delete(worker);
    });
    await this.waitFor(Promise.all(stops));
  }
}

/**
 * Starts `posthornd --test-server`, and serves these kinds from the test's process.
 *
 * @example
 * const node = await testNode([stock, order], { seed: 7 });
 * const run = await node.start(order, '7', { sku: 'lamp' });
 * await node.crash();
 * await node.advance('25h');
 * await node.close();
 */
export async function testNode(kinds: readonly Kind[], options: TestOptions = {}): Promise<TestNode> {
  const { seed = 1, nodes = 1, defect, exchanges = {}, queues = [], ...rest } = options;
  const { timeout, waitMax = '10m', patience = '4s', ...worker } = rest;
  const { release, shards = 2, checkReplay = true, log = logToStderr, ...tuning } = worker;
  const { replicas, tokenIssuers, concurrency, cache, drainTimeout, strict, hooks, ...others } = tuning;
  checkNoOthers(others, 'testNode');
  const begin = { t: 'begin', seed: checkInteger(seed, "'seed'", 0), nodes: checkInteger(nodes, "'nodes'"), defect };
  const network = new Network(nodes, seed, { waitMax: milliseconds(waitMax), patience: milliseconds(patience) }, log);
  const { simulation } = network;
  simulation.send(begin);
  void simulation.run();
  try {
    const node = new TestNode(network, { ...tuning, shards, checkReplay, log }, timeout);
    await node.advance(0);
    for (const [name, type] of Object.entries(exchanges)) await node.declareExchange(name, type);
    for (const name of queues) await node.declareQueue(name);
    await node.deploy(kinds, { release });
    return node;
  } catch (error) {
    await simulation.close();
    throw error;
  }
}
