// The problems of several nodes, as one list.

import { gist } from '../picture/troubles';
import type { Problem } from './protocol';

/** A sharded kind fails, or lacks a worker, on all nodes. Problems with one reason become one, which has no node. */
export function mergeFailures(problems: Problem[]): Problem[] {
  const merged = new Map<string | Problem, Problem>();
  for (const one of problems) {
    const [, area, kind] = one.path?.split('/') ?? [];
    const isOfActors = one.code === 'failing' && area === 'actors';
    const key = isOfActors ? `${kind} ${gist(one.reason)}` : one.code === 'no_worker' ? one.reason : one;
    const first = merged.get(key);
    if (!first) {
      merged.set(key, one);
      continue;
    }
    const { node: _, ...rest } = first;
    const since = Math.min(first.since || Infinity, one.since || Infinity);
    merged.set(key, { ...rest, count: (first.count ?? 1) + (one.count ?? 1), since: since < Infinity ? since : 0 });
  }
  return [...merged.values()];
}
