import { checkString } from '../arguments.js';
import { dateOf, type Instant } from '../duration.js';
import type { WaitOptions } from './calls.js';
import type { RunState } from './run.js';

/** A stopped run counts as `running`. */
export type SearchState = RunState | 'compensation_failed';

/** A run must meet all conditions. A range includes its `From`, and excludes its `Before`. */
export interface RunFilter {
  attributes?: Readonly<Record<string, string>>;
  state?: SearchState | readonly SearchState[];
  startedFrom?: Instant;
  startedBefore?: Instant;
  endedFrom?: Instant;
  endedBefore?: Instant;
}

export interface PagingOptions extends WaitOptions {
  /** From 1 to 1,000. Default: 100. */
  count?: number;
  /** The `next` of the previous page. */
  after?: string | null | undefined;
}

/** A run, with the fields of the HTTP API. Times are milliseconds since 1970. */
export interface RunSummary {
  /** `WORKFLOW/ID` */
  name: string;
  id: string;
  state: SearchState;
  started_at: number;
  ended_at: number | null;
  attributes: Record<string, string>;
}

export interface RunPage {
  runs: RunSummary[];
  /** It is null on the last page. An earlier page may also be short. */
  next: string | null;
  /** The rows of the index that were read. Only a user who may read all runs gets it. */
  examined?: number;
}

export interface RunCount {
  count: number;
  /** If false, the count has ended early, after about 100,000 rows of the index. */
  exact: boolean;
}

/** Returns the filter as the node reads it, and the options that are not part of it. */
export function splitFilter<Options extends RunFilter>(workflow: { readonly name: string }, options: Options) {
  if (typeof options !== 'object' || options === null) throw new TypeError('the filter must be an object');
  const { attributes = {}, state, startedFrom, startedBefore, endedFrom, endedBefore, ...others } = options;
  // JSON would drop a Map's entries and an undefined value, and the filter would then match all runs.
  if (Symbol.iterator in attributes) throw new TypeError("the attributes must be an object such as { customer: '7' }");
  for (const [name, value] of Object.entries(attributes)) checkString(value, `the attribute '${name}'`);
  const filter = {
    workflow: workflow.name,
    attributes,
    states: state === undefined ? undefined : [state].flat(),
    started_from: boundOf(startedFrom),
    started_before: boundOf(startedBefore),
    ended_from: boundOf(endedFrom),
    ended_before: boundOf(endedBefore),
  };
  return { filter, others };
}

export function withIds(page: RunPage): RunPage {
  return { ...page, runs: page.runs.map(run => ({ ...run, id: run.name.slice(run.name.indexOf('/') + 1) })) };
}

function boundOf(instant: Instant | undefined): number | undefined {
  return instant === undefined ? undefined : Math.max(dateOf(instant), 0);
}
