// A chart with its name and its present value; where the pointer is, the value of then.

import { useEffect, useRef, useState } from 'preact/hooks';
import { isUtc, theme } from '../app/settings';
import { spanMs as defaultSpanMs } from '../live/samples';
import type { Chart, Line, Values } from './chart';
import { time } from './words';

interface Props {
  title: string;
  lines: Line[];
  /** The times first, then the values of each line. */
  values: Values;
  /** Each line has this value now. */
  now: (number | null)[];
  format(value: number): string;
  /** For the axis, where there is less room. */
  axis?(value: number): string;
  /** The chart shows at most this much time. */
  spanMs?: number;
}

export function Timeline({ title, lines, values, now, format, axis = format, spanMs = defaultSpanMs }: Props) {
  const place = useRef<HTMLDivElement>(null);
  const chart = useRef<Chart | null>(null);
  const latest = useRef(values);
  latest.current = values;
  const [point, setPoint] = useState<number | null>(null);

  // Its colours are those of the theme, which it reads once.
  useEffect(() => {
    let isGone = false;
    void import('./chart').then(({ Chart }) => {
      if (isGone || !place.current) return;
      chart.current = new Chart(
        place.current,
        { lines, group: 'health', spanMs, format: axis, isUtc: isUtc.value, onPoint: setPoint },
        latest.current,
      );
    });
    return () => {
      isGone = true;
      chart.current?.end();
      chart.current = null;
    };
  }, [theme.value, isUtc.value, spanMs]);
  useEffect(() => chart.current?.show(values), [values]);

  const at = point === null ? undefined : values[0]?.[point];
  const shown = at == null ? now : lines.map((_, index) => values[index + 1]?.[point!] ?? null);
  return (
    <section class="timeline">
      <header>
        <h2>{title}</h2>
        {at != null && <time>{time(at, isUtc.value)}</time>}
      </header>
      <p class="figures">
        {lines.map((line, index) => (
          <span key={line.label}>
            <b>{shown[index] == null ? '–' : format(shown[index]!)}</b>
            {lines.length > 1 && (
              <>
                <i class={`key ${line.colour}`} />
                {line.label}
              </>
            )}
          </span>
        ))}
      </p>
      <div class="plot" ref={place} />
    </section>
  );
}
