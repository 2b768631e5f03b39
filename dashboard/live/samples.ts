// The node's counters are kept from second to second.

export interface Sample {
  at: number;
  published: number;
  delivered: number;
  ready: number;
  sync_us: number;
}

export const spanMs = 15 * 60 * 1000;

/** Per second between samples; null where a count began anew with its node, or nobody looked. */
export function ratesOf(all: Sample[], what: 'published' | 'delivered'): (number | null)[] {
  return all.map((one, index) => {
    const before = all[index - 1];
    if (!before || one[what] < before[what] || one.at - before.at > 30_000) return null;
    return ((one[what] - before[what]) * 1000) / (one.at - before.at);
  });
}

/** Per second over the last three seconds or so, so that the number can be read. */
export function rateNow(all: Sample[], what: 'published' | 'delivered'): number | null {
  const last = all.at(-1);
  const before = all.at(-4) ?? all[0];
  if (!last || !before || last === before || last[what] < before[what]) return null;
  return ((last[what] - before[what]) * 1000) / (last.at - before.at);
}
