import { checkNoOthers, checkString } from '../arguments.js';
import { type Duration, milliseconds } from '../duration.js';
import { PosthornError } from '../errors.js';
import { outgoing } from '../kind.js';
import type { Signal } from '../workflows/signal.js';
import type { Workflow } from '../workflows/workflow-types.js';
import type { CallOptions, WaitOptions } from './calls.js';
import type { Requests } from './requests.js';

export interface ScheduleOptions {
  /** Such as `30 9 * * mon-fri`. `L` is the last day of the month, and a sixth field in front has seconds. */
  cron: string;
  /** Such as `Europe/Berlin`. Default: UTC. */
  timeZone?: string;
  /** Applies to a time that comes before the previous run has ended. Default: `queue`. */
  overlap?: 'skip' | 'allow' | 'queue' | 'cancel';
  /** Says which times still fire after `grace`. Default: `latest`. */
  missed?: 'latest' | 'all' | 'skip';
  /** Default: 1 minute. */
  grace?: Duration;
  /** Without it, a new schedule is active, and an existing one stays as it is. */
  paused?: boolean;
}

type InputField<Input> = Record<never, never> extends Input ? { input?: Input } : { input: Input };

export type ScheduleDefinition<Input = unknown, Field extends string = never> = ScheduleOptions & {
  /** This field of the input gets the scheduled time, such as `2030-03-31T09:00:00+02:00`. */
  timeField?: Field;
} & (
    | { workflow: Workflow<Input, unknown, unknown> | string; to?: never; type?: never }
    | { to: string; type: Signal<unknown, Input> | string; workflow?: never }
  ) &
  NoInfer<InputField<[Field] extends [never] ? Input : Omit<Input, Field>>>;

/** One time, or `count` consecutive times that did not fire. Times are milliseconds since 1970. */
export interface ScheduleFiring {
  time: number;
  at: number;
  manual: boolean;
  outcome: 'running' | 'completed' | 'failed' | 'skipped' | 'missed';
  to?: string;
  reason?: string;
  count?: number;
}

/** A schedule as the HTTP API shows it. */
export interface ScheduleStatus extends Required<Pick<ScheduleOptions, 'cron' | 'overlap' | 'missed' | 'paused'>> {
  name: string;
  time_zone: string;
  workflow?: string;
  to?: string;
  type?: string;
  input?: unknown;
  time_field?: string;
  grace: number;
  next_times: number[];
  /** The newest comes first. */
  recent: ScheduleFiring[];
  running: number;
  fired: number;
  skipped: number;
  missed_count: number;
  problem: string | null;
}

const nameOf = (given?: string | { name: string }) => (typeof given === 'object' ? given.name : given);

/** Starts workflows and sends messages at the times of cron expressions. */
export class Schedules {
  readonly #requests: Requests;
  readonly #newKey: () => string;

  constructor(requests: Requests, newKey: () => string) {
    this.#requests = requests;
    this.#newKey = newKey;
  }

  /** Creates or replaces a schedule. An equal definition changes nothing, so a program may call this at each start. */
  set<Input, Field extends string = never>(
    name: string,
    definition: ScheduleDefinition<Input, Field>,
    options?: WaitOptions,
  ): Promise<ScheduleStatus>;
  set(name: string, definition: ScheduleDefinition, options?: WaitOptions): Promise<ScheduleStatus> {
    const { cron, timeZone, workflow, to, type, input, timeField, overlap, missed, grace, paused, ...others } =
      definition;
    checkNoOthers(others, 'a schedule');
    checkString(name, 'the name of a schedule');
    const receiver = workflow === undefined ? to : `${nameOf(workflow)}/`;
    // This refuses an input that would arrive changed. The node reports a missing receiver or type.
    if (input !== undefined && receiver) outgoing(receiver, type ?? 'start', input, true);
    const target = { workflow: nameOf(workflow), to, type: nameOf(type), input, time_field: timeField };
    const times = { cron, time_zone: timeZone, overlap, missed, grace: milliseconds(grace), paused };
    return this.#requests.control('schedules.put', { name, ...times, ...target }, 'idempotent', options);
  }

  get(name: string, options?: WaitOptions): Promise<ScheduleStatus> {
    return this.#requests.control('schedules.get', { name }, 'query', options);
  }

  /** Returns all schedules that the user may see, each with only its last firing. */
  async list(options?: WaitOptions): Promise<ScheduleStatus[]> {
    const all: ScheduleStatus[] = [];
    let page: { schedules: ScheduleStatus[]; next: string | null } = { schedules: [], next: '' };
    while (page.next !== null) {
      page = await this.#requests.control('schedules.list', { after: page.next }, 'query', options);
      all.push(...page.schedules);
    }
    return all;
  }

  /** The times during a pause never fire. */
  pause(name: string, options?: WaitOptions): Promise<ScheduleStatus> {
    return this.#requests.control('schedules.pause', { name }, 'idempotent', options);
  }

  resume(name: string, options?: WaitOptions): Promise<ScheduleStatus> {
    return this.#requests.control('schedules.resume', { name }, 'idempotent', options);
  }

  /** Fires at once, also during a pause or an earlier run. */
  runNow(name: string, { key = this.#newKey(), ...options }: CallOptions = {}): Promise<ScheduleFiring> {
    return this.#requests.control('schedules.run', { name, key }, 'idempotent', options);
  }

  /** Its runs go on. A missing schedule is not an error, because the call is repeated after a reconnect. */
  async delete(name: string, options?: WaitOptions): Promise<void> {
    try {
      await this.#requests.control('schedules.delete', { name }, 'idempotent', options);
    } catch (error) {
      if (!(error instanceof PosthornError && error.code === 'not_found')) throw error;
    }
  }
}
