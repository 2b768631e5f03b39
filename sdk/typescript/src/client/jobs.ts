import { checkNoOthers } from '../arguments.js';
import { timeLimit } from '../duration.js';
import { PosthornError } from '../errors.js';
import { fromJson } from '../json-text.js';
import { type Arguments, outgoing } from '../kind.js';
import type { Signal } from '../workflows/signal.js';
import type { Workflow } from '../workflows/workflow-types.js';
import type { Calls, WaitOptions } from './calls.js';
import { type Requests, refuseInvalid } from './requests.js';
import { type PagingOptions, type RunFilter, splitFilter } from './search.js';

export interface JobOptions extends WaitOptions {
  /** Repeating a call with its id returns the same job. Default: a random one. */
  id?: string;
}

/** A job, with the fields of the HTTP API. Times are milliseconds since 1970. */
export interface Job {
  id: string;
  action: 'cancel' | 'terminate' | 'retry' | 'signal';
  filter: { workflow: string } & Record<string, unknown>;
  reason?: string;
  signal?: { type: string };
  user: string;
  state: 'counting' | 'running' | 'done' | 'stopped' | 'failed';
  matched: number;
  done: number;
  refused: number;
  /** These runs did not reply within a minute. They keep the request. */
  unanswered: number;
  /** The refused and unanswered runs by reason, each with its first five runs. */
  refusals: { reason: string; count: number; runs: string[] }[];
  /** Why the job waits or has failed. */
  problem: string | null;
  created_at: number;
  /** The numbers are final once this is set. */
  ended_at: number | null;
}

const pauseMin = 10;
const pauseMax = 1000;

/** A job sends one request to each matching run, also through crashes. Its creation resolves when it is durable. */
export class Jobs {
  constructor(
    private readonly requests: Requests,
    private readonly calls: Calls,
  ) {}

  /** Cancels the runs, which then clean up and compensate. */
  cancel(
    workflow: Workflow,
    filter: RunFilter,
    { reason, ...options }: JobOptions & { reason?: string } = {},
  ): Promise<Job> {
    return this.#create({ action: 'cancel', reason }, workflow, filter, options);
  }

  /** Ends the runs without their compensations. */
  terminate(
    workflow: Workflow,
    filter: RunFilter,
    { reason, ...options }: JobOptions & { reason?: string } = {},
  ): Promise<Job> {
    return this.#create({ action: 'terminate', reason }, workflow, filter, options);
  }

  /** Continues the runs that have failed or stopped. */
  retry(workflow: Workflow, filter: RunFilter, options?: JobOptions): Promise<Job> {
    return this.#create({ action: 'retry' }, workflow, filter, options);
  }

  /** Sends the same signal to each run. */
  signal<T>(
    workflow: Workflow,
    filter: RunFilter,
    signal: Signal<unknown, T>,
    ...args: Arguments<NoInfer<T>, [options?: JobOptions]>
  ): Promise<Job>;
  signal(workflow: Workflow, filter: RunFilter, signal: Signal, value?: unknown, options?: JobOptions): Promise<Job> {
    const message = outgoing(`${workflow.name}/`, signal, value, true);
    const action = { action: 'signal', signal: { type: message.type, body: fromJson(message.body) } };
    return refuseInvalid(signal.schema, message, 'signal') ?? this.#create(action, workflow, filter, options);
  }

  get(id: string, options?: WaitOptions): Promise<Job> {
    return this.requests.control('jobs.get', { id }, 'query', options);
  }

  /** Resolves when the job has ended, also if it was stopped or has failed. Only a test node has a default timeout. */
  async wait(id: string, { timeout = this.calls.pollTimeout, ...options }: WaitOptions = {}): Promise<Job> {
    const { now } = this.calls.environment;
    const deadline = timeout === Number.POSITIVE_INFINITY ? timeout : now() + (timeLimit(timeout) ?? 0);
    for (let pause = pauseMin; now() < deadline; pause = Math.min(2 * pause, pauseMax)) {
      const job = await this.get(id, { ...options, timeout: Math.max(deadline - now(), 1) });
      if (job.ended_at !== null) return job;
      await this.calls.pause(pause);
    }
    throw new PosthornError('timeout', `the job '${id}' has not ended in time, and goes on`);
  }

  /** The job sends no further requests. */
  stop(id: string, options?: WaitOptions): Promise<Job> {
    return this.requests.control('jobs.stop', { id }, 'idempotent', options);
  }

  /** Lists the open jobs and those of the last seven days, newest first. */
  list({
    count,
    after,
    ...options
  }: PagingOptions = {}): Promise<{ jobs: Omit<Job, 'refusals'>[]; next: string | null }> {
    return this.requests.control('jobs.list', { count, after }, 'query', options);
  }

  #create(action: object, workflow: Workflow, given: RunFilter, options: JobOptions = {}): Promise<Job> {
    const { filter, others } = splitFilter(workflow, given);
    checkNoOthers(others, 'a filter');
    const { id = this.calls.environment.uuid(), ...wait } = options;
    return this.requests.control('jobs.create', { ...action, id, filter }, 'idempotent', wait);
  }
}
