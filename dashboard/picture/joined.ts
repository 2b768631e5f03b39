// The trees of several nodes as one. Supervisors with the same path become one group, whose `parts` they are.

import { localPath, type Supervisor, Tree } from './tree';

export class JoinedTree extends Tree {
  /** The trees that are shown, one in each lane of the picture. */
  lanes: readonly Tree[] = [];
  private readonly joined = new Map<string, Supervisor>();
  private shapes = '';

  /** `byPath` then has each node's supervisors by their own paths, and the joined ones by paths without a node. */
  join(trees: readonly Tree[]): void {
    this.lanes = trees;
    this.byId.clear();
    this.byPath.clear();
    const all = trees.flatMap(tree => [...tree.byPath.values()]);
    const parts = new Map<string, Supervisor[]>();
    for (const [index, group] of all.entries()) {
      const path = localPath(group.path);
      this.byId.set(index, group);
      this.byPath.set(group.path, group);
      parts.set(path, [...(parts.get(path) ?? []), group]);
    }
    for (const path of this.joined.keys()) if (!parts.has(path)) this.joined.delete(path);
    for (const [path, each] of parts) {
      this.byPath.set(path, trees.length > 1 ? this.groupOf(path, each) : (each[0] as Supervisor));
    }
    this.root = this.byPath.get('/') ?? null;
    const shapes = trees.map(tree => `${tree.node} ${tree.shape}`).join();
    if (shapes !== this.shapes) this.shape++;
    this.shapes = shapes;
  }

  /** Returns true if the node is shown and responds. */
  isLive(node: string): boolean {
    return this.lanes.some(tree => tree.node === node && !tree.outage);
  }

  /** Parents must be joined before their children. A group stays the same object, because the layout refers to it. */
  private groupOf(path: string, parts: Supervisor[]): Supervisor {
    const weakest = parts.reduce((a, b) => ((b.facts.restarts_left ?? 0) < (a.facts.restarts_left ?? 0) ? b : a));
    const children = parts.reduce((sum, one) => sum + one.facts.children, 0);
    const parent = weakest.parent && (this.joined.get(localPath(weakest.parent.path)) ?? null);
    const group: Supervisor = Object.assign(this.joined.get(path) ?? {}, weakest, {
      path,
      node: '',
      slot: (parts[0] as Supervisor).slot,
      facts: { ...weakest.facts, children },
      parent,
      parts,
      groups: [],
    });
    parent?.groups.push(group);
    this.joined.set(path, group);
    return group;
  }
}
