import { channel } from 'node:diagnostics_channel';
import { ActorKind } from '../actors/actor-kind.js';
import { ActorTask } from '../actors/actor-task.js';
import { checkInteger, checkNoOthers, checkStrictOption } from '../arguments.js';
import type { Isolate } from '../async-context.js';
import { type Duration, milliseconds } from '../duration.js';
import { realEnvironment } from '../environment.js';
import type { PosthornError } from '../errors.js';
import { type HookOptions, Hooks } from '../hooks.js';
import type { Kind } from '../kind.js';
import { type Log, logToStderr } from '../log.js';
import { Pending } from '../pending.js';
import { describeError } from '../source-lines.js';
import { Warnings } from '../warnings.js';
import { features } from '../wire/handshake.js';
import type { Item, TaskItem, TurnsItem, Welcome } from '../wire/items.js';
import type { Transport } from '../wire/transport.js';
import { ActivityKind } from '../workflows/activity-kind.js';
import { CallSlots } from '../workflows/call-slots.js';
import { type CacheLimits, ExecutionCache } from '../workflows/execution-cache.js';
import { LostAttempts } from '../workflows/lost-attempts.js';
import { advanceRun } from '../workflows/run-task.js';
import { attemptStep } from '../workflows/step-task.js';
import type { HangPolicy } from '../workflows/watchdog.js';
import { Service, type ServiceOptions } from './service.js';
import { Task, type TaskHost } from './task.js';

export interface WorkerOptions extends ServiceOptions, HookOptions {
  /** Every service is strict, so this does nothing. `false` is an error. */
  strict?: boolean;
  /** How many actors, queries, and steps or calls of each kind may run at once in this process. Default: 1,024 each. */
  concurrency?: { turns?: number; queries?: number; steps?: number };
  /** Limits the waiting runs that stay in memory. Any other run is replayed at its next event. */
  cache?: CacheLimits;
  /** Replays runs at each event, to find code that is not deterministic. Default: true if `POSTHORN_DEV` is 1. */
  checkReplay?: boolean;
  /** How long `close` waits for running handlers before it aborts them. Default: 25 s. */
  drainTimeout?: Duration;
  /**
   * Whether the process exits with status 70 if workflow code does not yield, and cannot be interrupted.
   * Default: true, unless `POSTHORN_EXIT_ON_HANG` is 0.
   */
  exitOnHang?: boolean;
  /** Receives the reports of failed handlers and lost connections. Default: stderr. */
  log?: Log;
}

/** `posthorn dev` learns the release here. */
const serving = channel('posthorn:serving');
const creditTasks = 1024;
const creditBytes = 32 << 20;

/** A transport, and the open tasks of its current connection. */
interface Link {
  readonly transport: Transport;
  readonly tasks: Map<unknown, Task>;
  /** It exists while there is a connection. */
  host?: TaskHost;
}

/**
 * Runs the tasks that a transport delivers. In a cluster, it also has direct connections to the other nodes.
 * Those end with the main connection, whose node keeps the tasks of all within the worker's limits.
 */
export class Worker {
  readonly service: Service;
  readonly cache: ExecutionCache;
  readonly drainTimeout: number;
  /** The reasons why the tasks of these kinds fail. Only a test node runs with refused code. */
  refusals: ReadonlyMap<string, string> | undefined;
  readonly #options: WorkerOptions;
  readonly #warnings: Warnings;
  readonly #hooks: Hooks | undefined;
  readonly #isolate: Isolate;
  readonly #checkReplay: boolean;
  readonly #hangPolicy: HangPolicy;
  readonly #lostAttempts: LostAttempts;
  readonly #callSlots = new CallSlots();
  readonly #main: Link;
  #direct: Link[] = [];
  readonly #watchers = new Set<() => void>();
  readonly #closed = new Pending();
  #starting: Pending | undefined;
  /** While it exists, tasks wait for it. */
  #gate: Pending | undefined;
  #closing: Promise<void> | undefined;
  /** Resolves when the direct connections of all earlier main connections have ended. */
  #directClosed: Promise<unknown> | undefined;
  #hasDrained = false;

  constructor(
    service: string,
    kinds: readonly Kind[],
    transport: Transport,
    options: WorkerOptions = {},
    private readonly environment = realEnvironment,
  ) {
    this.service = new Service(service, kinds, options);
    this.cache = new ExecutionCache(options.cache);
    checkStrictOption(options.strict);
    this.#options = options;
    this.#main = { transport, tasks: new Map() };
    this.#warnings = new Warnings(options.log ?? logToStderr);
    this.#hooks = Hooks.of(options, options.log ?? logToStderr);
    this.#isolate = environment.captureContext();
    this.drainTimeout = Math.min(milliseconds(options.drainTimeout ?? '25s'), 2 ** 31 - 1);
    this.#checkReplay = options.checkReplay ?? process.env.POSTHORN_DEV === '1';
    this.#hangPolicy = { isWatched: true, exits: exitsOnHang(options) };
    this.#lostAttempts = new LostAttempts(environment.now);
  }

  /** Resolves when a node has accepted the manifest. */
  start(): Promise<void> {
    const starting = new Pending();
    this.#starting = starting;
    this.#main.transport.open(
      {
        t: 'hello',
        features,
        manifest: 0,
        b: [JSON.stringify(this.service.manifest)],
        credit: creditOf(this.#options.concurrency),
      },
      { receive: item => this.#receive(this.#main, item), lost: (error, isFinal) => this.#lost(error, isFinal) },
    );
    return starting.promise;
  }

  /** Keeps all tasks from starting until the returned function is called. */
  holdTasks(): () => void {
    const gate = new Pending();
    this.#gate = gate;
    return () => {
      this.#gate = undefined;
      gate.resolve();
    };
  }

  /** Resolves after `close`. Rejects if a node refuses the worker after its start. */
  get closed(): Promise<void> {
    return this.#closed.promise;
  }

  /** The number of tasks that have not ended, and do not wait for the answer to a read. */
  get busy(): number {
    return this.#links.flatMap(link => [...link.tasks.values()]).filter(task => !task.waitsForNode).length;
  }

  /** Resolves when no task is busy. */
  idle(): Promise<void> {
    return this.#until(() => this.busy === 0);
  }

  /** Takes no new tasks, waits for the open ones, and disconnects. */
  close(timeout = this.drainTimeout): Promise<void> {
    this.#closing ??= this.#drain(timeout);
    return this.#closing;
  }

  get #links(): Link[] {
    return [this.#main, ...this.#direct];
  }

  async #drain(timeout: number): Promise<void> {
    for (const link of this.#links) link.host?.send({ t: 'drain' });
    const timer = setTimeout(() => this.#abandonAll('the worker is stopping'), timeout);
    await this.#until(() => this.#links.every(link => link.tasks.size === 0));
    clearTimeout(timer);
    this.#hasDrained = true;
    this.#abandonAll('the worker is stopping');
    // The other nodes take no results once the main connection has ended.
    if (this.#directClosed) await this.#directClosed;
    await this.#main.transport.close();
    this.#closed.resolve();
  }

  #receive(link: Link, item: Item): void {
    if (item.t === 'task') this.#onTask(link, item as TaskItem);
    else if (item.t === 'value') link.tasks.get(item.grant)?.onValue(item);
    else if (item.t === 'abort' && item.run) this.cache.dropAfter(item.run as string, item.grant);
    else if (item.t === 'abort') link.tasks.get(item.grant)?.abort('the node has aborted the task');
    else if (item.t !== 'welcome' || this.#hasDrained) return;
    else if (link === this.#main) this.#onWelcome(item as Welcome);
    else this.#onDirectWelcome(link, item as Welcome);
  }

  #onWelcome({ bodyMax, debug, worker, joinKey }: Welcome): void {
    this.#hangPolicy.isWatched = !debug;
    this.#warnings.onConnection(this.#openHost(this.#main, bodyMax).send);
    if (joinKey !== undefined && !this.#closing) this.#connectDirectly({ worker, key: joinKey });
    serving.publish({ service: this.service.name, release: this.service.release });
    this.#starting?.resolve();
    this.#starting = undefined;
  }

  #connectDirectly(joins: object): void {
    this.#direct = (this.#main.transport.toOtherNodes?.() ?? []).map(transport => ({ transport, tasks: new Map() }));
    for (const link of this.#direct) {
      link.transport.open(
        { t: 'hello', features, joins },
        {
          receive: item => this.#receive(link, item),
          lost: error => this.#abandon(link, `the connection was lost: ${error.message}`),
        },
      );
    }
  }

  #onDirectWelcome(link: Link, { bodyMax, worker }: Welcome): void {
    // A node of 0.5.0 takes this connection for that of a client.
    if (worker === undefined) return void link.transport.close();
    const host = this.#openHost(link, bodyMax);
    if (this.#closing) host.send({ t: 'drain' });
  }

  #openHost(link: Link, bodyMax: number): TaskHost {
    // A grant counts only on its own connection, so a task that outlives it sends nothing.
    const host: TaskHost = {
      bodyMax,
      environment: this.environment,
      isInProduction: this.environment.isRealTime && !this.#checkReplay && process.env.POSTHORN_DEV !== '1',
      log: this.#options.log ?? logToStderr,
      hangPolicy: this.#hangPolicy,
      release: this.service.releaseHash,
      hooks: this.#hooks,
      isolate: this.#isolate,
      warn: (kind, text, problem) => this.#warnings.add(kind, text, problem),
      send: item => {
        if (link.host === host) link.transport.send(item);
      },
      mayStartFunction: () => link.transport.isWithinSilenceLimit?.() ?? true,
      keepResult: (task, result) => this.#lostAttempts.keep(task, result),
      paused: task => {
        if (link.host === host && task.hasEnded) link.tasks.delete(task.item.grant);
        else if (task.hasEnded) this.#lostAttempts.onEnd(task.item.grant);
        for (const check of this.#watchers) check();
      },
    };
    link.host = host;
    return host;
  }

  #onTask(link: Link, item: TaskItem): void {
    if (!link.host) return;
    const task = new Task(item, link.host);
    link.tasks.set(item.grant, task);
    const ended = this.#gate ? this.#gate.promise.then(() => this.#run(task)) : this.#run(task);
    ended.then(
      () => task.end(),
      error => failTask(task, describeError(error)),
    );
  }

  #run(task: Task): Promise<void> {
    const { actor, do: sort } = task.item;
    const kind = this.service.kindOf(actor);
    const refusal = kind && this.refusals?.get(kind.name);
    if (refusal) return Promise.resolve(failTask(task, refusal));
    if (kind instanceof ActorKind) {
      if (sort === 'turns' || sort === 'query' || sort === 'index')
        return new ActorTask(kind, task as Task<TurnsItem>).run();
    } else if (kind instanceof ActivityKind) {
      if (sort === 'call') {
        const attempt = () => this.#isolate(() => kind.attempt(task));
        return this.#lostAttempts.answerOr(task, () => this.#callSlots.run(task, kind, attempt));
      }
    } else if (kind) {
      if (sort === 'run') return advanceRun(kind, task, this.cache, this.#checkReplay);
      if (sort === 'step')
        return this.#lostAttempts.answerOr(task, () =>
          this.#isolate(() => attemptStep(kind, task, this.cache, this.#checkReplay)),
        );
    }
    return Promise.reject(new Error(`this worker cannot run a task '${sort}' for '${actor}'`));
  }

  #lost(error: PosthornError, isFinal: boolean): void {
    this.#abandonAll(`the connection was lost: ${error.message}`);
    if (isFinal && !this.#closing) (this.#starting ?? this.#closed).reject(error);
  }

  #abandonAll(reason: string): void {
    for (const link of this.#direct) {
      // The end of this connection then counts against no message.
      link.host?.send({ t: 'drain' });
      this.#abandon(link, reason);
      this.#directClosed = Promise.all([this.#directClosed, link.transport.close()]).then(() => {});
    }
    this.#direct = [];
    this.#abandon(this.#main, reason);
  }

  #abandon(link: Link, reason: string): void {
    if (!link.host) return;
    link.host = undefined;
    this.#lostAttempts.onConnectionLost(link.tasks.values());
    for (const task of link.tasks.values()) task.abort(reason);
    link.tasks.clear();
    for (const check of this.#watchers) check();
  }

  #until(holds: () => boolean): Promise<void> {
    return new Promise(resolve => {
      const check = () => {
        if (!holds()) return;
        this.#watchers.delete(check);
        resolve();
      };
      this.#watchers.add(check);
      check();
    });
  }
}

function creditOf({ turns, queries, steps, ...others }: WorkerOptions['concurrency'] = {}): object {
  checkNoOthers(others, "'concurrency'");
  const limit = (tasks = creditTasks) => ({ tasks: checkInteger(tasks, 'the concurrency'), bytes: creditBytes });
  return { turns: limit(turns), queries: limit(queries), steps: limit(steps) };
}

function exitsOnHang({ exitOnHang }: WorkerOptions): boolean {
  if (typeof exitOnHang === 'boolean') return exitOnHang;
  if (exitOnHang !== undefined) throw new TypeError(`'exitOnHang' is '${exitOnHang}': use true or false`);
  const given = process.env.POSTHORN_EXIT_ON_HANG || '1';
  if (given !== '0' && given !== '1') throw new TypeError(`POSTHORN_EXIT_ON_HANG is '${given}': use 0 or 1`);
  return given === '1';
}

/** Ends a task after an error outside of the user's code, such as a history that could not be read. */
function failTask(task: Task, reason: string): void {
  if (!task.isAborted && !task.hasEnded) {
    task.log(reason);
    task.result(
      task.item.do === 'run'
        ? { verdict: 'stopped', reason, entries: [], matched: 0 }
        : { verdict: 'failed', reason, at: 0 },
    );
  }
  task.end();
}
