// The nodes' traffic is kept from second to second. Each node measures its own rates, so no sum jumps when a node's
// counters disappear or begin anew.

import type { NodeHealth, TurnCounter } from './protocol';

export interface Sample {
  at: number;
  nodes: Record<string, NodeHealth>;
}

export const spanMs = 15 * 60 * 1000;

/** A node that does not report keeps the messages that were last seen in its classic queues, because they wait for it. */
export function sampleOf(at: number, nodes: Sample['nodes'], before: Sample | undefined): Sample {
  const entries = Object.entries(nodes).map(([name, now]): [string, NodeHealth] => {
    const kept = before?.nodes[name]?.waiting_in_classic ?? 0;
    return [name, now.waiting === undefined ? { ...now, waiting: kept, waiting_in_classic: kept } : now];
  });
  return { at, nodes: Object.fromEntries(entries) };
}

/** All nodes if `node` is null. */
export const nodesIn = (sample: Sample | undefined, node: string | null): [string, NodeHealth][] =>
  Object.entries(sample?.nodes ?? {}).filter(([name]) => node === null || name === node);

/** Null if none of the nodes reports it. */
export function total(
  sample: Sample | undefined,
  node: string | null,
  what: Exclude<keyof NodeHealth, 'running'>,
): number | null {
  const known = nodesIn(sample, node).flatMap(([, one]) => one[what] ?? []);
  return known.length > 0 ? known.reduce((sum, one) => sum + one) : null;
}

/** The rate of a counter over the last five samples, by each node's own clock. A node that has just restarted is left out. */
export function ratesOf(all: Sample[], node: string | null, what: TurnCounter): (number | null)[] {
  return all.map((sample, index) => {
    let sum: number | null = null;
    for (const [name, now] of nodesIn(sample, node)) {
      const before = all[Math.max(0, index - 5)]!.nodes[name];
      if (now[what] === undefined || before?.[what] === undefined) continue;
      const passed = now.uptime_ms! - before.uptime_ms!;
      // The second sample may repeat a peer's first report. A sum without that peer would be too low.
      if (passed === 0 && index < 5) return null;
      if (passed > 0) sum = (sum ?? 0) + (Math.max(0, now[what] - before[what]) * 1000) / passed;
    }
    return sum;
  });
}

/** The mean time of the syncs since the sample before, in microseconds. Without a sync, it stays as it was. */
export function syncTimes(all: Sample[], node: string | null): (number | null)[] {
  let mean: number | null = null;
  return all.map((sample, index) => {
    let syncs = 0;
    let time = 0;
    for (const [name, now] of nodesIn(sample, node)) {
      const before = all[index - 1]?.nodes[name];
      const more = (now.syncs ?? 0) - (before?.syncs ?? 0);
      if (more <= 0) continue;
      syncs += more;
      time += now.sync_time_us! - (before?.sync_time_us ?? 0);
    }
    if (syncs > 0) mean = Math.max(0, time / syncs);
    return mean;
  });
}
