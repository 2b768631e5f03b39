/// <reference lib="esnext.disposable" preserve="true" />

import { ActorKind } from '../actors/actor-kind.js';
import { checkInteger, checkStrictOption } from '../arguments.js';
import { checkNoDelay } from '../delay.js';
import { realEnvironment } from '../environment.js';
import { PosthornError } from '../errors.js';
import { addressOf, stub } from '../handles.js';
import type { Stored } from '../json.js';
import { type Arguments, type Caller, type Kind, outgoing, type PublishOptions, type Sender } from '../kind.js';
import type { Output } from '../output.js';
import { ownKind } from '../own-kind.js';
import type { Transport } from '../wire/transport.js';
import type { Signal } from '../workflows/signal.js';
import type { Update } from '../workflows/update.js';
import { WorkflowKind } from '../workflows/workflow-kind.js';
import type { Workflow } from '../workflows/workflow-types.js';
import { Actors } from './actors.js';
import {
  Calls,
  type ClientOptions,
  type Nature,
  type RequestOptions,
  type SendOptions,
  type WaitOptions,
} from './calls.js';
import { Jobs } from './jobs.js';
import { Limits } from './limits.js';
import {
  countActors,
  type ListCount,
  type ListFilter,
  type ListOptions,
  type ListPage,
  type ListRow,
  listActors,
} from './lists.js';
import { OutputReader, type ReadOptions } from './output-reader.js';
import { Requests } from './requests.js';
import { Run, type StartedRun } from './run.js';
import { Schedules } from './schedules.js';
import { type PagingOptions, type RunCount, type RunFilter, type RunPage, splitFilter, withIds } from './search.js';
import { requestStart, type Start, type StartOptions } from './starts.js';
import { Tokens } from './tokens.js';
import { Watch, type Watcher } from './watch.js';

export type { ClientOptions };

export type FindOptions<Index = string> = WaitOptions &
  ({ index: Index; value: string } | { index?: never; value?: never }) & {
    /** The page starts after this id. */
    after?: string;
    /** Default: 100. */
    count?: number;
  };

/** Calls actors and workflows. After a reconnect it repeats its open calls, and an actor handles each of them once. */
export class Client {
  /** Exports, imports, edits and migrates stored states. */
  readonly actors: Actors;
  readonly limits: Limits;
  /** Cancels, terminates, retries or signals all runs that match a search. */
  readonly jobs: Jobs;
  readonly schedules: Schedules;
  readonly tokens: Tokens;
  protected readonly calls: Calls;
  readonly #requests: Requests;

  constructor(via: Transport | Calls, options: ClientOptions = {}, environment = realEnvironment) {
    checkStrictOption(options.strict);
    this.calls = via instanceof Calls ? via : new Calls(via, options, environment);
    this.#requests = new Requests(this.calls);
    this.actors = new Actors(this.#requests, this.calls);
    this.limits = new Limits(this.#requests);
    this.jobs = new Jobs(this.#requests, this.calls);
    this.schedules = new Schedules(this.#requests, environment.uuid);
    this.tokens = new Tokens(this.#requests);
  }

  /** Sends a message, and resolves with the reply once its turn is durable: `call(stock, 'lamp').add({ count: 5 })`. */
  call<M, Q>(kind: Kind<M, Q>, id: string): Caller<M & Q, RequestOptions> {
    const to = addressOf(kind, id);
    return stub((type, message, options) =>
      this.#requests.call(outgoing(to, type, message), natureOf(kind, type), options),
    );
  }

  /** Reads an actor without a write: `query(stock, 'lamp').left()`. A turn may await this. */
  query<Q>(kind: Kind<unknown, Q>, id: string): Caller<Q, WaitOptions> {
    const to = addressOf(kind, id);
    return stub((type, message, options) => {
      checkQuery(kind, type);
      return this.#requests.request(outgoing(to, type, message), 'query', options);
    });
  }

  /** Follows the result of a query: `for await (const left of client.watch(stock, 'lamp').left())`. */
  watch<Q>(kind: Kind<unknown, Q>, id: string): Watcher<Q> {
    const to = addressOf(kind, id);
    return stub((type, message, options) => {
      checkQuery(kind, type);
      return new Watch(this.#requests.poller(), outgoing(to, type, message), options);
    });
  }

  /** Follows an output of an actor or a run. It needs no worker. */
  read<T>(kind: Kind, id: string, output: Output<T, unknown>, options?: ReadOptions): OutputReader<Stored<T>> {
    return new OutputReader(this.#requests.poller(), addressOf(kind, id), output, options);
  }

  /** Sends a message, and resolves when it is durable: `send(stock, 'lamp').add({ count: 5 })`. */
  send<M>(kind: Kind<M>, id: string, options?: SendOptions): Sender<M, Promise<void>, [options?: SendOptions]>;
  /** Sends to a queue or an actor by its name. A queue may get the message twice after a reconnect. */
  send(to: string, type: string, message?: unknown, options?: SendOptions): Promise<void>;
  send(target: Kind | string, idOrType: string, message?: unknown, options?: SendOptions): unknown {
    const requests = this.#requests;
    if (typeof target === 'string') return requests.send(outgoing(target, idOrType, message), 'change', options);
    const to = addressOf(target, idOrType);
    return stub((type, body, own: SendOptions | undefined) => {
      const all = message ? { ...(message as SendOptions), ...own } : own;
      return requests.send(outgoing(to, type, body), natureOf(target, type), all);
    });
  }

  /** Publishes JSON to an exchange, and resolves when it is durable. It may arrive twice after a reconnect. */
  publish(
    exchange: string,
    routingKey: string,
    message: unknown,
    options: PublishOptions & WaitOptions = {},
  ): Promise<void> {
    return this.#requests.publish(exchange, routingKey, message, options);
  }

  /** Returns a page of ids: of all actors of a kind, or of those with a value in an index. */
  async find<Index extends string>(
    kind: Kind<unknown, unknown, Index>,
    options: FindOptions<NoInfer<Index>> = {},
  ): Promise<string[]> {
    const { index, value, after, count = 100, ...wait } = options;
    const page = { after: after ? addressOf(kind, after) : undefined, count: checkInteger(count, "'count'") };
    const names = await this.#requests.find({ kind: kind.name, index, value, ...page }, wait);
    return names.map(name => name.slice(kind.name.length + 1));
  }

  /** Returns a page of a list, ordered by its sort key. It wakes no actor, and needs no worker. */
  list<Rows, Name extends keyof Rows & string>(
    kind: Kind<unknown, unknown, string, Rows>,
    options: ListOptions<Name> & { list: Name },
  ): Promise<ListPage<ListRow<Rows[Name]>>>;
  /** Returns a page of all actors of a kind, or of those with a value in an index, ordered by their ids. */
  list<Index extends string>(
    kind: Kind<unknown, unknown, Index>,
    options?: Omit<ListOptions<NoInfer<Index>>, 'from' | 'before' | 'descending'>,
  ): Promise<ListPage<{ id: string }>>;
  list(kind: Kind, options: ListOptions = {}): Promise<ListPage<{ id: string }>> {
    return listActors(this.#requests, kind, options);
  }

  /** Starts a run, and resolves when that is durable. If the id has a run, `reuse` decides. It needs no worker. */
  start<I, R, P>(
    workflow: Workflow<I, R, P>,
    id: string,
    ...args: Arguments<NoInfer<I>, [options?: StartOptions]>
  ): Promise<StartedRun<Stored<R>, Stored<P>>>;
  start(workflow: Workflow, id: string, input?: unknown, options?: StartOptions): Promise<StartedRun> {
    return this.#start({ workflow, id, input }, options);
  }

  /** Signals a run, and first starts it if there is none. Both happen, or neither. */
  signalWithStart<I, R, P, T>(
    workflow: Workflow<I, R, P>,
    id: string,
    input: NoInfer<I>,
    signal: Signal<unknown, T>,
    ...args: Arguments<NoInfer<T>, [options?: StartOptions]>
  ): Promise<StartedRun<Stored<R>, Stored<P>>>;
  signalWithStart(
    workflow: Workflow,
    id: string,
    input: unknown,
    type: Signal,
    body?: unknown,
    options?: StartOptions,
  ): Promise<StartedRun> {
    return this.#start({ workflow, id, input, message: { type, body } }, options);
  }

  /** Like `signalWithStart`, but resolves with the reply to an update. The run stays if its code refuses that. */
  updateWithStart<I, T, R>(
    workflow: Workflow<I>,
    id: string,
    input: NoInfer<I>,
    update: Update<unknown, R, T>,
    ...args: Arguments<NoInfer<T>, [options?: Omit<StartOptions, 'delay'>]>
  ): Promise<Stored<R>>;
  updateWithStart(
    workflow: Workflow,
    id: string,
    input: unknown,
    type: Update,
    body?: unknown,
    options?: StartOptions,
  ): Promise<unknown> {
    checkNoDelay(options, '`updateWithStart`');
    return requestStart(this.#requests, { workflow, id, input, message: { type, body } }, options);
  }

  /** Returns the handle of a run that was started earlier. */
  run<R, P>(workflow: Workflow<never, R, P>, id: string): Run<Stored<R>, Stored<P>> {
    return new Run(this.#requests, addressOf(workflow, id), id);
  }

  /** Returns a page of matching runs. The newest start is first, or the newest end if the filter limits the end. */
  search(workflow: Workflow, options: RunFilter & PagingOptions = {}): Promise<RunPage> {
    const { filter, others } = splitFilter(workflow, options);
    const { count, after, ...wait } = others;
    return this.#requests.control<RunPage>('runs.search', { filter, count, after }, 'query', wait).then(withIds);
  }

  /** Counts the runs that `search` would find. */
  count(workflow: Workflow, options?: RunFilter & WaitOptions): Promise<RunCount>;
  /** Counts the actors that `list` would return. */
  count<Index extends string, Rows>(
    kind: Kind<unknown, unknown, Index, Rows>,
    options?: ListFilter<NoInfer<Index | (keyof Rows & string)>> & WaitOptions,
  ): Promise<ListCount>;
  count(kind: Kind, options: RunFilter & ListFilter & WaitOptions = {}): Promise<RunCount | ListCount> {
    const own = ownKind(kind);
    if (own instanceof ActorKind || options?.list !== undefined) return countActors(this.#requests, kind, options);
    const { filter, others } = splitFilter(kind, options);
    const reply = this.#requests.control<RunCount>('runs.count', { filter }, 'query', others);
    return reply.then(
      ({ count, exact }) => ({ count, exact }),
      error => {
        // Only the node knows whether a kind from `remote` is a workflow.
        if (own || !(error instanceof PosthornError) || !error.message.includes('is not a workflow')) throw error;
        return countActors(this.#requests, kind, options);
      },
    );
  }

  /** Resolves when the client has connected for the first time. Calls need not wait for this. */
  ready(): Promise<void> {
    return this.calls.ready();
  }

  /** Disconnects. Open calls fail with `closed`. */
  close(): Promise<void> {
    return this.calls.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #start(start: Start, options: StartOptions | undefined): Promise<StartedRun> {
    const reply = requestStart<{ started: boolean }>(this.#requests, start, options);
    return reply.then(({ started }) => Object.assign(this.run(start.workflow, start.id), { started }));
  }
}

function checkQuery(kind: Kind, type: string): void {
  const own = ownKind(kind);
  if (own instanceof ActorKind && !own.queries.has(type))
    throw new TypeError(`the kind '${kind.name}' has no query '${type}'`);
}

function natureOf(given: Kind, type: string): Nature {
  const kind = ownKind(given);
  if (kind instanceof ActorKind) return kind.queries.has(type) ? 'query' : 'change';
  if (kind instanceof WorkflowKind && type === 'progress') return 'query';
  return kind instanceof WorkflowKind && type === 'start' && kind.reuse !== 'new' ? 'idempotent' : 'change';
}
