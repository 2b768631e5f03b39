// The geometry of a chart of lines over time. Nothing here uses the page, so tests call it without a browser.

/** Null marks a gap. */
export type Series = (number | null)[];

/** The axis ends at a round number above all values, and does not jump with each of them. */
export function niceTop(high: number): number {
  if (!(high > 0)) return 1;
  const unit = 10 ** Math.floor(Math.log10(high));
  return [1, 1.5, 2, 3, 4, 5, 6, 8, 10].map(times => times * unit).find(top => top >= high * 1.02) ?? high * 1.1;
}

/** From the first moment that is known on, and at least a minute. Before anything is known, the axis needs numbers, too. */
export function timesShown(first: number | null, last: number | null, spanMs: number): [number, number] {
  const end = last ?? Date.now();
  return [Math.max(end - spanMs, Math.min(first ?? end, end - 60_000)), end];
}

function multiples(step: number, from: number, to: number): number[] {
  const first = Math.ceil(from / step);
  return Array.from({ length: Math.floor(to / step) - first + 1 }, (_, index) => (first + index) * step);
}

/** Returns round integers from 0 to `top`, with at most `gaps` intervals between them. */
export function valueTicks(top: number, gaps: number): number[] {
  const least = Math.max(1, top / gaps);
  const unit = 10 ** Math.floor(Math.log10(least));
  return multiples(([1, 2, 5].find(times => times * unit >= least) ?? 10) * unit, 0, top);
}

const tickSeconds = [5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200];

/** Returns times that are round on a clock that is `offsetMs` ahead of UTC, with at most `gaps` intervals between them. */
export function timeTicks(from: number, to: number, gaps: number, offsetMs: number): number[] {
  const step = (tickSeconds.find(seconds => seconds * 1000 * gaps >= to - from) ?? 86_400) * 1000;
  return multiples(step, from + offsetMs, to + offsetMs).map(at => at - offsetMs);
}

/** Returns the SVG paths of a line, of its area down to `floor`, and of dots for the values between two gaps. Points more than `gap` apart are not joined. */
export function pathsOf(xs: number[], ys: Series, floor: number, gap = Infinity) {
  const paths = { line: '', area: '', dots: '' };
  ys.forEach((y, at) => {
    if (y == null) return;
    const [isFirst, isLast] = [at - 1, at + 1].map(other => ys[other] == null || Math.abs(xs[other]! - xs[at]!) > gap);
    const point = `${xs[at]} ${y}`;
    if (isFirst && isLast) {
      paths.dots += `M${point}h0`;
      return;
    }
    paths.line += `${isFirst ? 'M' : 'L'}${point}`;
    paths.area += isFirst ? `M${xs[at]} ${floor}V${y}` : `L${point}${isLast ? `V${floor}Z` : ''}`;
  });
  return paths;
}

/** Returns the index of the time that is nearest to `at`, or 0 if there is none. */
export const nearest = (times: number[], at: number): number =>
  times.reduce((best, one, index) => (Math.abs(one - at) < Math.abs(times[best]! - at) ? index : best), 0);
