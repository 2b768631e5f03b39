import { invalidValue } from './invalid-values.js';

/** A number of milliseconds, or a string such as `"250ms"`, `"30s"`, `"5m"`, `"24h"` or `"7d"`. */
export type Duration = number | `${number}${keyof typeof units}`;

/** A date, milliseconds since 1970, or an ISO string with an offset, such as `"2030-03-31T09:00+02:00"`. */
export type Instant = Date | number | string;

const units = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const durationMax = 36_500 * units.d;

/** Converts a duration to whole milliseconds, rounding up. */
export function milliseconds(duration: Duration): number;
export function milliseconds(duration: Duration | undefined): number | undefined;
export function milliseconds(duration: Duration | undefined): number | undefined {
  if (duration === undefined) return undefined;
  const count = typeof duration === 'number' ? duration : parse(duration);
  if (count >= 0 && count <= durationMax) return Math.ceil(count);
  throw invalidValue(
    new RangeError(`invalid duration '${duration}': use milliseconds or a string such as "30s", from 0 to 100 years`),
  );
}

/** Converts a timeout. The result is at least 1, because 0 means "no limit" to the node. */
export function timeLimit(duration: Duration | undefined): number | undefined {
  return duration === undefined ? undefined : Math.max(milliseconds(duration), 1);
}

/** Is like `timeLimit`, but also accepts `Infinity`. */
export function timeoutOf(duration: Duration): number {
  return duration === Number.POSITIVE_INFINITY ? duration : timeLimit(duration)!;
}

/** Converts an instant to whole milliseconds since 1970, rounding up. */
export function dateOf(instant: Instant): number {
  const time = typeof instant === 'string' ? parseDate(instant) : instant?.valueOf();
  if (typeof time === 'number' && Number.isSafeInteger(Math.ceil(time))) return Math.ceil(time);
  throw invalidValue(
    new RangeError(
      `invalid date '${instant}': use a Date, milliseconds since 1970, or a string such as "2030-03-31T09:00+02:00"`,
    ),
  );
}

// `Date.parse` alone would use the worker's time zone for a string without an offset, and accept February 30.
function parseDate(text: string): number {
  const day = /^(\d{4}-\d\d-\d\d)T[\d:.]+(?:Z|[+-]\d\d:\d\d)$/.exec(text)?.[1];
  return day && new Date(day).toJSON()?.startsWith(day) ? Date.parse(text) : Number.NaN;
}

function parse(text: string): number {
  const match = /^([\d.]+) ?(ms|s|m|h|d)$/.exec(text);
  return match ? Math.round(Number(match[1]) * units[match[2] as keyof typeof units]) : Number.NaN;
}
