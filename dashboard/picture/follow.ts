// Follows the tree and the failures of every node, for as long as the page is open.

import { effect, signal } from '@preact/signals';
import { chosenNode } from '../app/scope';
import { nodeNames } from '../live/health';
import type { Actor, Failure, Frame, Want, WantError } from '../live/protocol';
import { hello, want } from '../live/socket';
import { JoinedTree } from './joined';
import { localPath, nodeOf, pathOn, type Supervisor, Tree } from './tree';

export type Figure = 'waiting' | 'rate' | 'restarts';

const cellsMax = 60_000;
/** When nothing came for so long, rates are 0. */
const restMs = 2500;

/** The subscription to one actor. */
export const actorWant = (path: string): Want => ({
  what: 'actor',
  path: localPath(path),
  node: nodeOf(path) || (hello.peek()?.node ?? ''),
});

/** Puts the node in front of a path, unless it is standalone. The default is the node that serves the page. */
export const inCluster = (path: string, node = hello.peek()?.node ?? ''): string =>
  hello.peek()?.clustered ? pathOn(node, path) : path;

/** Resolves to null if there is no such actor. */
function lookUp(ask: Want): Promise<Actor | null> {
  return new Promise(resolve => {
    const drop = want(ask, {
      frame: ({ all }) => {
        queueMicrotask(() => drop());
        resolve((all ?? null) as Actor | null);
      },
    });
  });
}

interface Source {
  tree: Tree;
  failures: Map<string, Failure>;
  resting: number;
  dropTree(): void;
  dropFailures(): void;
}

export class Followed {
  /** The chosen node, or all. The others are followed too, so that each has a last picture when it goes down. */
  readonly tree = new JoinedTree();
  /** The actors that fail now. A node that is down keeps its last ones. */
  failures: ReadonlyMap<string, Failure> = new Map();
  /** Another number for each picture. */
  readonly version = signal(0);
  /** Why there is no picture. */
  readonly error = signal<WantError | null>(null);
  /** The slots of actors that were asked for by slot. */
  readonly slots = new Map<string, number>();
  private readonly sources = new Map<string, Source>();
  private readonly stop: () => void;
  private chosen: string | null = null;
  private isDue = false;
  private hasNews = false;

  constructor(private figure: Figure) {
    this.stop = effect(() => {
      const names = nodeNames.value;
      const isClustered = hello.value?.clustered;
      const before = `${this.chosen} ${[...this.sources.keys()]}`;
      this.chosen = chosenNode.value;
      for (const [name, { tree }] of this.sources) {
        if (!names.includes(name) || isClustered !== !!tree.node) this.leave(name);
      }
      const missing = names.filter(name => !this.sources.has(name));
      for (const name of missing) this.follow(name, new Tree(isClustered ? name : ''));
      if (before !== `${this.chosen} ${[...this.sources.keys()]}`) this.tell(true);
    });
  }

  /** Asks for cells that are coloured by this figure. */
  show(figure: Figure): void {
    this.figure = figure;
    for (const [name, source] of this.sources) this.followTree(name, source);
  }

  /** Who stands on a slot: cells have no names. Null: nobody does any more. */
  async find(group: Supervisor, slot: number): Promise<Actor | null> {
    const actor = await lookUp({ ...actorWant(group.path), slot });
    const path = pathOn(group.node, actor?.path ?? '');
    if (!actor || path === group.path) return null;
    this.slots.set(path, slot);
    return { ...actor, path };
  }

  /** Finds the node of a path that names none. The node that serves the page is preferred. */
  async locate(path: string): Promise<string> {
    const live = [...this.sources.values()].filter(({ tree }) => !tree.outage);
    const paths = [...new Set([inCluster(path), ...live.map(({ tree }) => pathOn(tree.node, path))])];
    const found = await Promise.all(paths.map(one => lookUp(actorWant(one))));
    // An outbox has the path of the queue on another node that it sends to.
    return paths[found.findIndex(actor => actor && actor.kind !== 'outbox')] ?? inCluster(path);
  }

  drop(): void {
    this.stop();
    for (const name of this.sources.keys()) this.leave(name);
  }

  private follow(node: string, tree: Tree): void {
    const failures = new Map<string, Failure>();
    const frame = ({ all, set, gone, error }: Frame) => {
      if (error) return;
      if (all) failures.clear();
      for (const [path, row] of Object.entries({ ...all, ...set }))
        failures.set(pathOn(tree.node, path), row as Failure);
      for (const path of gone ?? []) failures.delete(pathOn(tree.node, path));
      this.tell(true);
    };
    const dropFailures = want({ what: 'failures', node }, { frame });
    const source = { tree, failures, resting: 0, dropTree() {}, dropFailures };
    this.sources.set(node, source);
    this.followTree(node, source);
  }

  private followTree(node: string, source: Source): void {
    const { tree } = source;
    const heard = (isNews = false) => {
      window.clearTimeout(source.resting);
      source.resting = window.setTimeout(() => !tree.outage && tree.rest() && this.tell(true), restMs);
      this.tell(isNews);
    };
    source.dropTree();
    source.dropTree = want(
      { what: 'tree', path: '/', cells: cellsMax, figure: this.figure, node },
      {
        frame: frame => {
          tree.outage = frame.error ?? null;
          if (!frame.error) tree.apply(frame);
          heard(!!(frame.error || frame.all));
        },
        cells: frame => {
          tree.applyCells(frame);
          heard();
        },
      },
    );
  }

  private leave(name: string): void {
    const source = this.sources.get(name) as Source;
    source.dropTree();
    source.dropFailures();
    window.clearTimeout(source.resting);
    this.sources.delete(name);
  }

  /** A picture comes as several frames; all that arrive together are shown together. */
  private tell(isNews: boolean): void {
    this.hasNews ||= isNews;
    if (this.isDue) return;
    this.isDue = true;
    requestAnimationFrame(() => {
      this.isDue = false;
      const names = [...this.sources.keys()].filter(name => name === (this.chosen ?? name)).sort();
      const shown = names.map(name => this.sources.get(name) as Source);
      const trees = shown.map(source => source.tree);
      const hasChanged = trees.filter(tree => tree.settle()).length > 0;
      this.tree.join(trees);
      if (this.hasNews) this.failures = new Map(shown.flatMap(source => [...source.failures]));
      if (hasChanged || this.hasNews) this.version.value++;
      this.hasNews = false;
      this.error.value = trees.every(tree => tree.outage) ? (trees[0]?.outage ?? null) : null;
    });
  }
}
