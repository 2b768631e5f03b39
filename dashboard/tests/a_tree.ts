// Trees for tests, as the node would send them.

import type { Actor, ChildState, Group } from '../live/protocol';
import { childStates } from '../live/protocol';
import { Tree } from '../picture/tree';

interface Child {
  name: string;
  state?: ChildState;
  waiting?: number;
}

export interface Branch {
  name: string;
  strategy?: string;
  restarts?: [left: number, of: number];
  children: (Branch | Child)[];
}

export const many = (count: number, name = 'q'): Child[] =>
  Array.from({ length: count }, (_, index) => ({ name: `${name}${index}` }));

const octetOf = ({ state = 'running', waiting = 0 }: Child): number =>
  childStates.indexOf(state) | (Math.min(4, waiting ? 1 + Math.floor(Math.log10(waiting)) : 0) << 3);

export function actorAt(path: string, state: ChildState = 'running', more: Partial<Actor> = {}): Actor {
  return {
    path,
    kind: 'queue',
    state,
    since: 1,
    restarts: 0,
    last_failure: null,
    mailbox_depth: 0,
    handled: 0,
    processing_us: 0,
    processing_mean_us: null,
    busy_for_us: 0,
    rules: null,
    strategy: null,
    intensity: null,
    children: null,
    ...more,
  };
}

/** Fills a tree with what is below the root. */
export const aTree = (...children: Branch['children']): Tree => aTreeOn('', ...children);

export function aTreeOn(node: string, ...children: Branch['children']): Tree {
  const tree = new Tree(node);
  const rows: Record<string, Group> = {};
  const cells: [number, Uint8Array][] = [];
  let last = 0;
  const add = (branch: Branch, path: string, parent: number | null, slot: number | null): void => {
    const id = ++last;
    const [left, of] = branch.restarts ?? [5, 5];
    const isFew = branch.children.length <= 40;
    const singles = branch.children.flatMap((child, slot) =>
      'children' in child || !isFew
        ? []
        : [[slot, actorAt(join(path, child.name), child.state, { mailbox_depth: child.waiting ?? 0 })] as const],
    );
    rows[id] = {
      parent,
      slot,
      path,
      kind: 'supervisor',
      strategy: branch.strategy ?? 'one_for_one',
      state: 'running',
      slots: branch.children.length,
      children: branch.children.length,
      restarts_left: left,
      restarts_of: of,
      period_ms: 10_000,
      waiting: 0,
      handled: 0,
      broken: 0,
      singles: Object.fromEntries(singles),
    };
    cells.push([id, Uint8Array.from(branch.children, child => ('children' in child ? 2 : octetOf(child)))]);
    branch.children.forEach((child, index) => {
      if ('children' in child) add(child, join(path, child.name), id, index);
    });
  };
  add({ name: '', children }, '/', null, null);
  tree.apply({ id: 1, seq: 1, at: 1, all: rows, order: Object.keys(rows) });
  for (const [group, octets] of cells) tree.applyCells({ id: 1, seq: 1, group, kind: 'all', cells: octets });
  tree.settle();
  return tree;
}

const join = (path: string, name: string): string => (path === '/' ? `/${name}` : `${path}/${name}`);
