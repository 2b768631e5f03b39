// The tree of a node's actors as the picture holds it: supervisors with those of their children that have a name, and an octet
// for each of the others. The node sends it whole once, then what changed. In a cluster, every path begins with the name of its
// node: `mq2:/journal`.

import { activityOf, roleOf } from '../live/names';
import type { Actor, CellFrame, ChildState, Frame, Group, WantError } from '../live/protocol';
import { childStates } from '../live/protocol';
import { micros, printable, rate } from '../parts/words';

export interface Consumer {
  tag: string;
  vhost: string;
  queue: string;
  prefetch: number;
  connection: string;
  /** The name that the client gave its connection, or its address. */
  client: string;
}

export interface Topic {
  vhost: string;
  name: string;
  /** The paths of the partitions that the node leads. The rows of a tree lack them. */
  partitions?: string[];
}

/** The tree also shows consumers and topics, although they are not actors. `client` is the name of a connection. */
export type TreeActor = Actor & { consumer?: Consumer; topic?: Topic; client?: string | undefined };

/** A child that the node sends with its name and figures. */
export interface Single {
  actor: TreeActor;
  /** Messages handled in a second. */
  rate: number;
  handledBefore: number;
}

export interface Supervisor {
  id: number;
  slot: number;
  path: string;
  name: string;
  /** Empty on a standalone node, and for a joined group. */
  node: string;
  /** Itself, or the supervisors of a joined group. Only parts have children by slot. */
  parts: Supervisor[];
  /** How many siblings one octet stands for. */
  inCell: number;
  facts: Group;
  parent: Supervisor | null;
  /** In the order in which they start. */
  groups: Supervisor[];
  /** By slot. */
  singles: Map<number, Single>;
  /** One octet for each slot. */
  cells: Uint8Array;
  /** Another number for each change of its cells. */
  cellsVersion: number;
  /** The last look through the cells has found this. */
  found: { version: number; busy: number; down: number[] };
}

/** An octet says this of its child. */
export const octet = {
  state: (value: number): ChildState => childStates[value & 7] as ChildState,
  figure: (value: number): number => (value >> 3) & 7,
  failedLately: (value: number): boolean => (value & 64) !== 0,
  isFree: (value: number): boolean => (value & 128) !== 0,
  of: (state: ChildState, figure = 0, lately = false): number =>
    childStates.indexOf(state) | (figure << 3) | (lately ? 64 : 0),
  free: 128,
};

/** 0, 1+, 10+, 100+ and 1,000+, as the colours tell them apart. */
export const figureClass = (count: number): number =>
  count < 1 ? 0 : count < 10 ? 1 : count < 100 ? 2 : count < 1000 ? 3 : 4;

export const lastName = (path: string): string => path.slice(path.lastIndexOf('/') + 1);
export const nodeOf = (path: string): string => (path[0] === '/' ? '' : path.slice(0, Math.max(0, path.indexOf(':/'))));
export const localPath = (path: string): string => (path[0] === '/' ? path : path.slice(path.indexOf(':/') + 1));
export const pathOn = (node: string, path: string): string => (node ? `${node}:${path}` : path);
export const parentOf = (path: string): string => path.slice(0, Math.max(path.indexOf('/') + 1, path.lastIndexOf('/')));
/** The nodes are not compared. */
export const isBelow = (path: string, top: string): boolean =>
  localPath(top) === '/' || `${localPath(path)}/`.startsWith(`${localPath(top)}/`);

/** The query that names an actor in `/api/actors`. */
export const queryOf = (path: string): URLSearchParams =>
  new URLSearchParams(nodeOf(path) ? { path: localPath(path), node: nodeOf(path) } : { path });

/** Names stand in a path with escapes; people read them without. */
export function readable(name: string): string {
  try {
    return printable(decodeURIComponent(name));
  } catch {
    return printable(name);
  }
}

/** The name of a child. That of a consumer is its queue, without the id that ends its path. */
export function ownName(path: string): string {
  const activity = activityOf(localPath(path));
  if (activity) return activity.part || 'calls';
  const name = roleOf(localPath(path)) ?? readable(lastName(path));
  return localPath(path).startsWith('/amqp/connections/consumers/') ? name.replace(/ #\d+$/, '') : name;
}

const ratesEvery = 900;

export class Tree {
  readonly byId = new Map<number, Supervisor>();
  readonly byPath = new Map<string, Supervisor>();
  root: Supervisor | null = null;
  /** Why the node does not send its tree now. The last one stays. */
  outage: WantError | null = null;
  private inCell = 1;
  /** The names of connections, by address. */
  private clients: Record<string, string> = {};
  /** Another number than before when somebody came or went whom the picture shows by itself. */
  shape = 0;
  private signature = '';
  private seen = '';
  private order = new Map<number, number>();
  private ratesAt = 0;
  /** Cells that came before their group. */
  private readonly early = new Map<number, Uint8Array>();

  constructor(readonly node = '') {}

  /** Takes in a picture of groups, or the difference to the one before. `settle` has to follow. */
  apply(frame: Frame & { in_cell?: number; clients?: Record<string, string> }): void {
    if (frame.all) {
      this.byId.clear();
      this.signature = '';
    }
    this.clients = frame.clients ?? this.clients;
    this.inCell = frame.in_cell ?? this.inCell;
    for (const [key, row] of Object.entries({ ...frame.all, ...frame.set })) this.put(Number(key), row as Group);
    for (const key of frame.gone ?? []) this.byId.delete(Number(key));
    if (frame.order) this.order = new Map(frame.order.map((key, index) => [Number(key), index]));
    this.measureRates(frame.at);
  }

  /** Takes in octets of one group. `settle` has to follow. */
  applyCells(frame: CellFrame): void {
    const group = this.byId.get(frame.group);
    if (group) group.cellsVersion++;
    if (frame.kind === 'all') {
      if (group) group.cells = frame.cells;
      else this.early.set(frame.group, frame.cells);
      return;
    }
    if (!group) return;
    for (const change of frame.changes) {
      const slot = change >>> 8;
      if (slot < group.cells.length) group.cells[slot] = change & 255;
    }
  }

  /** Parents and children find each other anew. Says whether anything is different that one can see. */
  settle(): boolean {
    this.byPath.clear();
    this.root = null;
    const groups = [...this.byId.values()].sort(
      (a, b) => (this.order.get(a.id) ?? a.id) - (this.order.get(b.id) ?? b.id),
    );
    for (const group of groups) {
      group.groups = [];
      group.inCell = this.inCell;
      for (const { actor } of group.singles.values()) {
        if (actor.kind === 'connection') actor.client = this.clients[readable(lastName(actor.path))];
      }
      this.byPath.set(group.path, group);
    }
    let signature = '';
    for (const group of groups) {
      const parent = group.facts.parent;
      group.parent = parent === null ? null : (this.byId.get(parent) ?? null);
      if (group.parent) group.parent.groups.push(group);
      else this.root ??= group;
      signature += `${group.id} ${group.path} ${group.cells.length} ${[...group.singles.keys()].join()};`;
    }
    if (signature !== this.signature) this.shape++;
    this.signature = signature;
    const seen = groups.map(seenOf).join();
    const isNews = seen !== this.seen;
    this.seen = seen;
    return isNews;
  }

  /** Nothing was heard for a while, so nobody works. Says whether that is news. */
  rest(): boolean {
    let isNews = false;
    for (const group of this.byId.values()) {
      for (const single of group.singles.values()) {
        isNews ||= single.rate !== 0;
        single.rate = 0;
      }
    }
    return isNews;
  }

  private put(id: number, row: Group): void {
    const before = this.byId.get(id);
    const singles = new Map<number, Single>();
    for (const [key, sent] of Object.entries(row.singles ?? {})) {
      const actor = { ...sent, path: pathOn(this.node, sent.path) };
      const slot = Number(key);
      const known = before?.singles.get(slot);
      const isSame = known?.actor.path === actor.path;
      singles.set(slot, {
        actor,
        rate: isSame ? known.rate : 0,
        handledBefore: isSame ? known.handledBefore : (actor.handled ?? 0),
      });
    }
    const path = pathOn(this.node, row.path);
    const name = row.path === '/' ? '/' : readable(lastName(row.path));
    const known = { path, name, facts: row, singles, slot: row.slot ?? -1 };
    if (before) {
      // It stays the same object: the layout has it, too.
      Object.assign(before, known);
      return;
    }
    const group: Supervisor = {
      ...known,
      id,
      node: this.node,
      parts: [],
      inCell: this.inCell,
      parent: null,
      groups: [],
      cells: this.early.get(id) ?? new Uint8Array(),
      cellsVersion: 0,
      found: { version: -1, busy: 0, down: [] },
    };
    group.parts.push(group);
    this.byId.set(id, group);
    this.early.delete(id);
  }

  private measureRates(now: number): void {
    const passed = now - this.ratesAt;
    if (passed < ratesEvery) return;
    for (const group of this.byId.values()) {
      for (const single of group.singles.values()) {
        const handled = single.actor.handled ?? 0;
        single.rate = this.ratesAt === 0 ? 0 : (Math.max(0, handled - single.handledBefore) * 1000) / passed;
        single.handledBefore = handled;
      }
    }
    this.ratesAt = now;
  }
}

/** How many have something to do, and the slots of those that are down. */
export function findIn(group: Supervisor): { busy: number; down: readonly number[] } {
  if (group.found.version === group.cellsVersion) return group.found;
  const { cells } = group;
  const found = { version: group.cellsVersion, busy: 0, down: [] as number[] };
  for (let slot = 0; slot < cells.length; slot++) {
    const value = cells[slot] as number;
    if (octet.isFree(value)) continue;
    if (octet.figure(value) > 0) found.busy++;
    if (severityOf(octet.state(value))) found.down.push(slot);
  }
  group.found = found;
  return found;
}

/** Gives the text that is shown of a group and of its named children. */
function seenOf({ id, facts, singles, cellsVersion }: Supervisor): string {
  const rows = [...singles.values()].map(({ actor, rate: speed }) =>
    [
      actor.path,
      actor.client,
      ownName(actor.path),
      actor.state,
      actor.mailbox_depth,
      rate(speed),
      micros(actor.processing_mean_us ?? 0),
    ].join(' '),
  );
  return `${id} ${facts.state} ${facts.children} ${facts.restarts_left} ${cellsVersion} ${rows}`;
}

/** Its children that are no supervisors: as many as there are now. */
export const childrenOf = (group: Supervisor): number =>
  Math.max(0, group.facts.children - group.groups.filter(child => !isListing(child)).length);
/** Whether all of them can be shown by name. */
export const isNamed = (group: Supervisor): boolean => group.parts.every(part => part.singles.size >= childrenOf(part));
/** The groups of consumers and of topics are not supervisors, and do not count as children. */
export const isListing = ({ facts }: Supervisor): boolean => facts.kind === 'consumers' || facts.kind === 'topics';
/** The number of actors below a group. */
export const totalOf = (group: Supervisor): number =>
  isListing(group) ? 0 : group.groups.reduce((sum, child) => sum + totalOf(child), group.facts.children);

/** The words behind the name of a child that does not fail. */
export const kindText = ({ kind, consumer, client }: TreeActor): string =>
  printable(consumer?.client ?? client ?? kind.replaceAll('_', ' '));

/** Calls `visit` with the supervisor and all that are below it, parents first. */
export function eachGroup(top: Supervisor, visit: (group: Supervisor, depth: number) => void, depth = 0): void {
  visit(top, depth);
  for (const group of top.groups) eachGroup(group, visit, depth + 1);
}

/** Says how broken it is. Null: it is not. */
export type Severity = 'bad' | 'trying' | null;

export const severityOf = (state: ChildState): Severity =>
  state === 'failed' ? 'bad' : state === 'backing_off' ? 'trying' : null;

export const worse = (a: Severity, b: Severity): Severity => (a === 'bad' || b === 'bad' ? 'bad' : (a ?? b));
