import { checkNoOthers, checkString } from '../arguments.js';
import { type Duration, milliseconds } from '../duration.js';
import { PosthornError } from '../errors.js';
import type { Nature, WaitOptions } from './calls.js';
import type { Requests } from './requests.js';

export interface LimitBounds {
  /** How many attempts may run at a time. */
  atOnce?: number;
  /** How many attempts may start within any `period`. */
  rate?: number;
  /** Default: 1 s. */
  period?: Duration;
}

export interface LimitOptions extends LimitBounds {
  /** Further bounds for each `limitKey`. */
  perKey?: LimitBounds;
  /** The permits of a failed node or worker are free after this time. Default: 15 s. */
  lease?: Duration;
  /** By default, a pause stays as it is. */
  paused?: boolean;
  /** Leaves an existing limit unchanged, so that a deploy does not undo an operator's change. */
  ifMissing?: boolean;
}

interface StoredBounds {
  at_once?: number;
  rate?: number;
  period?: number;
}

/** A limit as the HTTP API shows it. Times are in milliseconds. */
export interface LimitDefinition extends StoredBounds {
  name: string;
  per_key?: StoredBounds;
  lease: number;
  paused: boolean;
}

export interface LimitSummary extends LimitDefinition {
  running: number;
  waiting: number;
  /** The number of permits so far. */
  started: number;
  /** The number of permits whose lease was not renewed. */
  expired: number;
}

export interface LimitStatus extends LimitSummary {
  keys: { key: string; running: number; waiting: number }[];
  /** Pass it as `after` for further keys. */
  next: string | null;
}

interface Page {
  limits: (LimitSummary & { error?: string })[];
  next: string | null;
}

/** Limits that hold for the whole cluster. A call uses the one named like its step or activity, or its option `limit`. */
export class Limits {
  readonly #requests: Requests;

  constructor(requests: Requests) {
    this.#requests = requests;
  }

  /** Creates a limit, or replaces all its bounds: `set('charge', { atOnce: 5, perKey: { rate: 1 } })`. */
  set(name: string, limit: LimitOptions, options?: WaitOptions): Promise<LimitDefinition> {
    const { perKey = {}, lease, paused, ifMissing, ...total } = limit;
    const others = { per_key: stored(perKey, "'perKey'"), lease: milliseconds(lease), paused, if_missing: ifMissing };
    return this.#run('put', name, options, { ...stored(total, 'a limit'), ...others });
  }

  /** Lets no further attempt start. Creates the limit if it is missing. */
  pause(name: string, options?: WaitOptions): Promise<LimitDefinition> {
    return this.#run('pause', name, options);
  }

  resume(name: string, options?: WaitOptions): Promise<LimitDefinition> {
    return this.#run('resume', name, options);
  }

  /** Removes a limit. Its waiting calls start. A missing limit is not an error, because a reconnect repeats the call. */
  async delete(name: string, options?: WaitOptions): Promise<void> {
    await this.#run('delete', name, options).catch(error => {
      if (!(error instanceof PosthornError && error.code === 'not_found')) throw error;
    });
  }

  /** Returns a limit with its running and waiting calls, in total and for `count` keys (default: 100). */
  get(
    name: string,
    { after, count, ...options }: WaitOptions & { after?: string; count?: number } = {},
  ): Promise<LimitStatus> {
    return this.#run('get', name, options, { after, count }, 'query');
  }

  async list(options?: WaitOptions): Promise<LimitSummary[]> {
    const all: Page['limits'] = [];
    for (let after: string | null = ''; after !== null; ) {
      const page: Page = await this.#requests.control('limits.list', { after }, 'query', options);
      all.push(...page.limits);
      after = page.next;
    }
    for (const { error } of all) if (error) throw new PosthornError('unavailable', error);
    return all;
  }

  #run<T>(verb: string, name: string, options?: WaitOptions, args = {}, nature: Nature = 'idempotent'): Promise<T> {
    checkString(name, 'the name of a limit');
    return this.#requests.control(`limits.${verb}`, { name, ...args }, nature, options);
  }
}

function stored(bounds: LimitBounds, owner: string): object {
  if (typeof bounds !== 'object') throw new TypeError(`${owner} must be an object such as { atOnce: 1 }`);
  const { atOnce, rate, period, ...others } = bounds;
  checkNoOthers(others, owner);
  return { at_once: atOnce, rate, period: milliseconds(period) };
}
