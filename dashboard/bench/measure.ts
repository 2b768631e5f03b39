// Medians, and the CPU use of a process.

import { readdir, readFile } from 'node:fs/promises';
import { setTimeout as watchFor } from 'node:timers/promises';

const samples = 7;
export const watchMs = Number(process.env.POSTHORN_WATCH_SECONDS ?? 4) * 1000;

/** Prints the median and the range, and returns the median. */
export function summarize(what: string, target: number, seen: number[]): number {
  seen.sort((one, other) => one - other);
  const median = seen[seen.length >> 1]!;
  const [shown, least, most] = [median, seen[0]!, seen.at(-1)!].map(one => +one.toPrecision(3));
  console.log(`${what}: ${shown} (${least} to ${most}); target ${target}${median < target ? '' : ', MISSED'}`);
  return median;
}

export async function report(what: string, target: number, measure: (nth: number) => Promise<number>): Promise<number> {
  const seen: number[] = [];
  while (seen.length < samples) seen.push(await measure(seen.length));
  return summarize(what, target, seen);
}

/** Watches a process, and says how much of one core it has used, in percent. */
export async function loadOf({ pid }: { pid: number }): Promise<number> {
  const nanoseconds = async () => {
    const all = new Map<string, number>();
    for (const thread of await readdir(`/proc/${pid}/task`)) {
      const text = await readFile(`/proc/${pid}/task/${thread}/schedstat`, 'utf8').catch(() => '');
      if (text) all.set(thread, Number.parseInt(text, 10));
    }
    return all;
  };
  const [before, began] = [await nanoseconds(), performance.now()];
  await watchFor(watchMs);
  const used = [...(await nanoseconds())].reduce((sum, [thread, now]) => sum + now - (before.get(thread) ?? 0), 0);
  if (used <= 0) throw new Error('The kernel does not report the CPU time of threads');
  return used / 1e4 / (performance.now() - began);
}
