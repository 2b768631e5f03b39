// Derives the rates of a kind from two samples of its counters.

interface Counters {
  node?: string;
  turns: number;
  failures: number;
}

export interface KindCounters extends Counters {
  nodes?: Counters[];
}

/** A node that has just restarted, or begun to lead the kind, has no earlier count to compare with. */
export function increaseOf(field: 'turns' | 'failures', now: KindCounters, before: KindCounters | undefined): number {
  return (now.nodes ?? [now]).reduce((sum, one) => {
    const earlier = (before?.nodes ?? [before]).find(each => each?.node === one.node) ?? one;
    return sum + Math.max(0, one[field] - earlier[field]);
  }, 0);
}
