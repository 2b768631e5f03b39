// The list of failures and the cells themselves say what fails, where, and why.

import { activityOf, actorLabel } from '../live/names';
import type { ChildState, Failure } from '../live/protocol';
import { counted } from '../parts/words';
import {
  findIn,
  isBelow,
  lastName,
  localPath,
  nodeOf,
  octet,
  ownName,
  parentOf,
  readable,
  type Severity,
  type Supervisor,
  severityOf,
  type Tree,
} from './tree';

/** An actor that is down, or cannot get on. */
export interface Trouble {
  severity: 'bad' | 'trying';
  group: Supervisor;
  slot: number;
  /** Null: the node has not told its name yet. */
  path: string | null;
  failure: Failure | null;
}

export const severityOfFailure = (state: ChildState): 'bad' | 'trying' => (state === 'failed' ? 'bad' : 'trying');

/** The parts of a reason that differ between failures that are alike are left out: digits and quoted words. */
export const gist = (reason: string): string =>
  reason
    .replace(/"[^"]*"|'[^']*'|`[^`]*`/g, '…')
    .replace(/[-+]?\d+([.,:]\d+)*/g, '…')
    .replace(/\s+/g, ' ')
    .trim();

/** `withCells`: what the cells say counts, too; of the past they say nothing. */
export function troublesOf(tree: Tree, failures: ReadonlyMap<string, Failure>, withCells = true): Trouble[] {
  const troubles: Trouble[] = [];
  const told = new Map<Supervisor, Set<number>>();
  for (const [path, failure] of failures) {
    const group = tree.byPath.get(parentOf(path));
    if (!group || localPath(path) === '/') continue;
    troubles.push({ severity: severityOfFailure(failure.state), group, slot: failure.slot, path, failure });
    const slots = told.get(group);
    if (slots) slots.add(failure.slot);
    else told.set(group, new Set([failure.slot]));
  }
  if (!withCells) return troubles;
  const add = (group: Supervisor, slot: number, severity: Severity, path: string | null) => {
    if (severity && !told.get(group)?.has(slot)) troubles.push({ severity, group, slot, path, failure: null });
  };
  for (const group of tree.byId.values()) {
    for (const [slot, { actor }] of group.singles) add(group, slot, severityOf(actor.state), actor.path);
    for (const slot of findIn(group).down) add(group, slot, severityOf(octet.state(group.cells[slot] as number)), null);
  }
  return troubles;
}

/** The worst that is in each supervisor, itself and all below it. */
export function worstByGroup(troubles: readonly Trouble[]): Map<Supervisor, 'bad' | 'trying'> {
  const worst = new Map<Supervisor, 'bad' | 'trying'>();
  for (const { group, severity } of troubles) {
    for (let up: Supervisor | null = group; up; up = up.parent) {
      if (worst.get(up) === 'bad' || worst.get(up) === severity) break;
      worst.set(up, severity);
    }
  }
  return worst;
}

/** Failures for one reason. */
export interface Reason {
  key: string;
  severity: 'bad' | 'trying';
  /** Who of all, and what it comes to. */
  title: string;
  /** In the words of the one that failed last. */
  text: string;
  since: number;
  count: number;
  /** Whom to look at: the one that failed last. */
  path: string;
  paths: string[];
}

/** "on mq2", "on 3 nodes"; empty on a standalone node. */
export function placesOf(paths: readonly string[]): string {
  const nodes = [...new Set(paths.map(nodeOf))];
  return nodes.length > 1 ? `on ${nodes.length} nodes` : nodes[0] ? `on ${nodes[0]}` : '';
}

/** One for each reason, not for each failure: given up first, then supervisors that have few restarts left, then the most. */
export function reasonsOf(
  tree: Tree,
  failures: ReadonlyMap<string, Failure>,
  below = '/',
  withRestarts = true,
): Reason[] {
  const found = new Map<string, { paths: string[]; rows: Failure[] }>();
  for (const [path, failure] of failures) {
    if (!isBelow(path, below)) continue;
    const key = `${severityOfFailure(failure.state)} ${gist(failure.reason)}`;
    const one = found.get(key) ?? { paths: [], rows: [] };
    one.paths.push(path);
    one.rows.push(failure);
    found.set(key, one);
  }
  const reasons = [...found].map(([key, { paths, rows }]): Reason => {
    let last = 0;
    rows.forEach((row, i) => {
      if (row.last_at > (rows[last] as Failure).last_at) last = i;
    });
    const severity = severityOfFailure((rows[0] as Failure).state);
    return {
      key,
      severity,
      title: titleOf(paths, severity),
      text: (rows[last] as Failure).reason || 'No reason given',
      since: Math.min(...rows.map(row => row.first_at || row.last_at)),
      count: paths.length,
      path: paths[last] as string,
      paths,
    };
  });
  for (const group of tree.byId.values()) {
    const low = withRestarts && restartsAreLow(group);
    if (!low || !isBelow(group.path, below)) continue;
    reasons.push({
      key: `restarts ${group.path}`,
      severity: 'trying',
      title: `${nameOf(group.path)}: ${low.left === 0 ? 'no restarts' : counted(low.left, 'restart')} left`,
      text:
        low.left === 0
          ? 'one more failure stops this supervisor'
          : `of ${low.of.toLocaleString()}: its children fail too often`,
      since: 0,
      count: 1,
      path: group.path,
      paths: [group.path],
    });
  }
  const rank = (reason: Reason) => (reason.severity === 'bad' ? 2 : reason.key.startsWith('restarts') ? 1 : 0);
  return reasons.sort((a, b) => rank(b) - rank(a) || b.count - a.count || a.key.localeCompare(b.key));
}

export function restartsAreLow(group: Supervisor): { left: number; of: number } | null {
  const { restarts_left: left, restarts_of: of } = group.facts;
  // A dynamic group spends the budgets of its children, not its own.
  if (left === null || left === undefined || !of || group.facts.strategy === 'dynamic') return null;
  return left * 2 < of ? { left, of } : null;
}

/** How an actor is called where there is no room for its path: `order/81734`, but `journal`. */
export function nameOf(pathWithNode: string): string {
  const path = localPath(pathWithNode);
  if (path === '/') return 'the node';
  if (activityOf(path)) return readable(actorLabel(path));
  const parent = parentOf(path);
  const own = ownName(path);
  const isOneOfMany = /^\/(actors|user)\/./.test(parent);
  return isOneOfMany ? `${readable(lastName(parent))}/${own}` : own;
}

function titleOf(paths: readonly string[], severity: 'bad' | 'trying'): string {
  const first = paths[0] as string;
  if (paths.length === 1) return `${nameOf(first)} ${severity === 'bad' ? 'has failed permanently' : 'is failing'}`;
  const parent = parentOf(localPath(first));
  const isFamily = paths.every(path => parentOf(localPath(path)) === parent);
  if (isFamily && severity === 'trying' && activityOf(localPath(first)))
    return `The activity ${readable(lastName(parent))} is failing`;
  const of = isFamily ? ` ${readable(lastName(parent)) || 'top-level'} actors` : '';
  return `${paths.length.toLocaleString()}${of} ${severity === 'bad' ? 'have failed permanently' : 'are failing with the same error'}`;
}
