// These messages travel over `/live`. Counts are since the node's start; `_ms`, `_us` and `_bytes` are units; `at` and `since` are
// milliseconds since 1970.

export type What =
  'health' | 'tree' | 'failures' | 'actor' | 'queues' | 'connections' | 'streams' | 'exchanges' | 'kinds' | 'cluster';

/** The browser wants to see this. The fields beside `what` are those of the list or the picture that is asked for. */
export interface Want {
  what: What;
  path?: string;
  /** With `actor`, the child of `path` is meant that has this slot. */
  slot?: number;
  cells?: number;
  figure?: 'waiting' | 'rate' | 'restarts';
  vhost?: string;
  filter?: string;
  /** A name, or `*` for all nodes. */
  node?: string;
  sort?: string;
  from?: number;
  count?: number;
}

export interface Hello {
  op: 'hello';
  node: string;
  clustered: boolean;
  nodes: string[];
  incarnation: number;
  started_at: number;
  version: string;
  assets: string;
  ping_s: number;
}

export interface WantError {
  status: number;
  reason: string;
}

/** One picture, or the difference to the one before. Rows are keyed; a row in `set` has only the fields that changed. */
export interface Frame {
  id: number;
  seq: number;
  at: number;
  all?: Record<string, unknown>;
  set?: Record<string, unknown>;
  gone?: string[];
  order?: string[];
  total?: number;
  matching?: number;
  error?: WantError;
}

/** The child's state in bits 0 to 2 of a cell's octet. */
export const childStates = [
  'waiting',
  'starting',
  'running',
  'backing_off',
  'stopping',
  'stopped',
  'failed',
  'asleep',
] as const;
export type ChildState = (typeof childStates)[number];

/** Cells of one group: all of them, an octet for each slot, or those that changed, as `slot << 8 | octet`. */
export type CellFrame = { id: number; seq: number; group: number } & (
  | { kind: 'all'; cells: Uint8Array }
  | { kind: 'changes'; changes: Uint32Array }
);

export type Severity = 'bad' | 'trying';

export interface Problem {
  code: string;
  severity: Severity;
  path?: string;
  /** This is set if `path` is the name of a queue. */
  vhost?: string;
  /** This is set if another node of the cluster has the problem. */
  node?: string;
  reason: string;
  remedy?: string;
  count?: number;
  since?: number;
}

/** These count since the node's start. */
export type TurnCounter = 'turns' | 'failed_turns' | 'runs_started' | 'runs_completed' | 'runs_failed';

/** A node that does not reply has only `running`. */
export type NodeHealth = { running: boolean } & Partial<
  Record<
    | 'in'
    | 'out'
    | 'waiting'
    | 'waiting_in_classic'
    | 'consumers'
    | 'connections'
    | 'uptime_ms'
    | TurnCounter
    | 'syncs'
    | 'sync_time_us'
    | 'memory_bytes'
    | 'memory_limit_bytes'
    | 'store_bytes'
    | 'disk_free_bytes'
    | 'disk_free_limit_bytes',
    number
  >
>;

/** For each activity, the shard of each of its queues. It is empty unless the activity has several shards. */
export type Activities = Record<string, Record<string, number>>;

/** `nodes`, `activities` and `problems` are the cluster's. The rest is about the node that serves the page. */
export interface Health {
  nodes: Record<string, NodeHealth>;
  activities: Activities;
  problems: Problem[];
  published: number;
  confirmed: number;
  delivered: number;
  acknowledged: number;
  ready: number;
  queues: number;
  sync_us: number;
  memory_bytes: number;
  memory_limit_bytes: number;
  disk_free_bytes: number;
}

/** A group of the tree: a supervisor. `singles` are children that are shown by name, by their slots; the others are cells. */
export interface Group {
  parent: number | null;
  /** Its own among its siblings; null: it is the root. */
  slot: number | null;
  path: string;
  kind: string;
  strategy: string;
  state: ChildState;
  slots: number;
  children: number;
  restarts_left: number | null;
  restarts_of: number | null;
  period_ms: number | null;
  waiting: number;
  handled: number;
  broken: number;
  singles?: Record<string, Actor>;
}

export interface Failure {
  slot: number;
  state: ChildState;
  kind: string;
  reason: string;
  reason_id: number;
  count: number;
  first_at: number;
  last_at: number;
  next_try_at: number | null;
  restarts_left: number | null;
}

/** The answer of `/api/actors/show`. What an actor does not have, or nobody knows, is null. */
export interface Actor {
  path: string;
  kind: string;
  state: ChildState;
  since: number | null;
  restarts: number;
  last_failure: { kind: string; reason: string; at: number } | null;
  mailbox_depth: number | null;
  handled: number | null;
  processing_us: number | null;
  processing_mean_us: number | null;
  busy_for_us: number | null;
  rules: Record<string, unknown> | null;
  strategy: string | null;
  intensity: { restarts: number; period_ms: number } | null;
  children: number | null;
  restarts_left?: number | null;
  next_try_at?: number | null;
  head?: number | null;
}
