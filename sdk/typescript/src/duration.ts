/** A number of milliseconds, or a string such as `"250ms"`, `"30s"`, `"5m"`, `"24h"` or `"7d"`. */
export type Duration = number | `${number}${keyof typeof units}`;

const units = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const durationMax = 36_500 * units.d;

/** Converts a duration to whole milliseconds, rounding up. */
export function milliseconds(duration: Duration): number;
export function milliseconds(duration: Duration | undefined): number | undefined;
export function milliseconds(duration: Duration | undefined): number | undefined {
  if (duration === undefined) return undefined;
  const count = typeof duration === 'number' ? duration : parse(duration);
  if (count >= 0 && count <= durationMax) return Math.ceil(count);
  throw new RangeError(
    `invalid duration '${duration}': use milliseconds or a string such as "30s", from 0 to 100 years`,
  );
}

/** Converts a timeout. The result is at least 1, because 0 means "no limit" to the node. */
export function timeLimit(duration: Duration | undefined): number | undefined {
  return duration === undefined ? undefined : Math.max(milliseconds(duration), 1);
}

function parse(text: string): number {
  const match = /^([\d.]+) ?(ms|s|m|h|d)$/.exec(text);
  return match ? Math.round(Number(match[1]) * units[match[2] as keyof typeof units]) : Number.NaN;
}
