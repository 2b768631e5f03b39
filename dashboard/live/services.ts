// Services as /api/services returns them, and the load of their kinds.

import { useRef } from 'preact/hooks';
import { ask } from '../app/api';
import { listInterval, noteAwakeActors } from './durable';
import { increaseOf, type KindCounters } from './kind-rates';
import { usePoll } from './polled';

export interface Release {
  name: string;
  registered_at: number;
  workers: number;
  backlog: number;
  /** These two are null if they are unknown. */
  open_runs: number | null;
  can_stop: boolean | null;
  stop_reason: string;
}

export interface ServiceFailure {
  name: string;
  state: 'failing' | 'stopped' | 'step_failed';
  reason: string;
  since: number;
  count: number;
}

export interface Service {
  name: string;
  current: string;
  fell_back_from: string | null;
  kinds: string[];
  workers: number;
  backlog: number;
  releases: Release[];
  /** The nodes that run the service in their own process. */
  programs: { node: string; release: string; shards_led: number }[];
  /** The list lacks these two. */
  failing: ServiceFailure[];
  incomplete: string | null;
}

export interface Worker {
  id: string;
  name: string;
  address: string;
  release: string;
  node: string;
  sdk: string;
  state: string;
  connected_at: number;
  open: Record<'turns' | 'queries' | 'steps', number>;
  tasks_ended: number;
}

interface Kind extends KindCounters {
  name: string;
  workflow: boolean;
  awake: number;
  waiting: number;
}

/** The rates are NaN until the second sample. */
export type KindLoad = Kind & { turnRate: number; errorRate: number };

/** Returns no kinds while the request fails, because old rates would mislead. */
export function useKindLoads(): KindLoad[] {
  const samples = useRef<{ at: number; kinds: Kind[] }[]>([]);
  const read = async (signal: AbortSignal) => {
    const kinds = await ask<Kind[]>('GET', '/api/actors/kinds', undefined, { signal });
    noteAwakeActors(kinds.reduce((sum, one) => sum + one.awake, 0));
    const at = performance.now();
    samples.current = [...samples.current.filter(one => at - one.at < 15_000), { at, kinds }];
    const first = samples.current[0]!;
    return kinds.map(kind => {
      const before = first.kinds.find(one => one.name === kind.name);
      const rateOf = (field: 'turns' | 'failures') => (increaseOf(field, kind, before) * 1000) / (at - first.at);
      return { ...kind, turnRate: rateOf('turns'), errorRate: rateOf('failures') };
    });
  };
  const { value = [], error } = usePoll(read, '', listInterval).answer.value;
  return error ? [] : value;
}
