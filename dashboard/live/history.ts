// The recorded history of queues, kinds and nodes, as /api/history returns it.

import { signal } from '@preact/signals';
import { ask } from '../app/api';
import { chosenNode } from '../app/scope';

export interface Subject {
  of: 'queue' | 'kind' | 'node';
  name: string;
  vhost?: string;
}

export type Metric = 'in' | 'out' | 'depth' | 'p50_us' | 'p99_us' | 'cpu_percent';
/** Null: nothing is known about that interval. */
export type Points = (number | null)[];
export type Series = { name: string; stream?: boolean; limited?: boolean } & Partial<Record<Metric, Points>>;

export interface History {
  /** The start of the first interval, and the end of the last, in milliseconds since 1970. */
  from: number;
  until: number;
  step_ms: number;
  series: Series[];
  warnings: string[];
}

/** The address without names. A node's history is its own, whichever node the switch has chosen. */
export function historyPath({ of, vhost = '/' }: Subject, more: string): string {
  const node = of === 'node' ? null : chosenNode.value;
  const scope = of === 'queue' ? `&vhost=${encodeURIComponent(vhost)}` : '';
  return `/api/history?of=${of}${scope}${node === null ? '' : `&node=${encodeURIComponent(node)}`}&${more}`;
}

export const nameParameter = (name: string): string => `&name=${encodeURIComponent(name)}`;

/** The number of leading intervals to hide, because the nodes had not started yet. Two minutes always remain. */
export function unknownStart(all: Points[]): number {
  const first = (points: Points) => points.findIndex((one, at) => one !== null || at >= points.length - 12);
  return Math.min(...all.map(first));
}

interface Watched {
  path: string;
  name: string;
  metric: Metric;
  show(points: Points): void;
  isNew: boolean;
}

const watched = new Set<Watched>();
const refreshMs = 10_000;
const namesMax = 50;
const queryLengthMax = 4000;
let isLoadDue = false;
let regular = 0;

/** Follows one sparkline. Those on the screen share their requests. Returns a function that stops it. */
export function watchPoints(path: string, name: string, metric: Metric, show: Watched['show']): () => void {
  const one = { path, name, metric, show, isNew: true };
  watched.add(one);
  // Rows that scroll past within this delay are never requested.
  if (!isLoadDue) window.setTimeout(loadNew, 200);
  isLoadDue = true;
  regular ||= window.setInterval(() => document.hidden || load([...watched]), refreshMs);
  return () => {
    watched.delete(one);
    if (watched.size > 0) return;
    window.clearInterval(regular);
    regular = 0;
  };
}

function loadNew(): void {
  isLoadDue = false;
  load([...watched].filter(one => one.isNew));
}

function load(all: Watched[]): void {
  for (const path of new Set(all.map(one => one.path))) {
    const left = all.filter(one => one.path === path);
    while (left.length > 0) {
      const batch: Watched[] = [];
      let query = '';
      while (left.length > 0 && batch.length < namesMax && query.length < queryLengthMax) {
        batch.push(left[0]!);
        query += nameParameter(left.shift()!.name);
      }
      void loadBatch(path + query, batch);
    }
  }
}

async function loadBatch(path: string, batch: Watched[]): Promise<void> {
  for (const one of batch) one.isNew = false;
  // After a failure the last lines stay. The shell says that the node is down, and the next refresh retries.
  const history = await ask<History>('GET', path).catch(() => null);
  if (!history) return;
  const lines = batch.map(one => history.series.find(each => each.name === one.name)?.[one.metric] ?? []);
  const hidden = unknownStart(lines.filter(points => points.length > 0));
  for (const [index, one] of batch.entries()) one.show(lines[index]!.slice(hidden));
}

/** The label, and the length of the range and of its intervals in milliseconds. */
export const ranges = {
  '15m': ['15 min', 900_000, 10_000],
  '1h': ['1 hour', 3_600_000, 60_000],
  '1d': ['1 day', 86_400_000, 900_000],
} as const;

/** All charts share the range, so that it stays when the user goes from one queue to the next. */
export const chosenRange = signal<keyof typeof ranges>('15m');
