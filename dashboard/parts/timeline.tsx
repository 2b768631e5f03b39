// A chart with its name and its latest values, or the values at the time under the pointer.

import { signal } from '@preact/signals';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { isUtc } from '../app/settings';
import { spanMs as defaultSpanMs } from '../live/samples';
import { nearest, niceTop, pathsOf, type Series, timesShown, timeTicks, valueTicks } from './chart';
import { time } from './words';

interface Props {
  title: string;
  /** A colour is the name of a variable of the style sheet, without its dashes. */
  lines: { label: string; colour: string; isFilled?: boolean }[];
  /** The times first, then the values of each line. */
  values: Series[];
  /** Each line has this value now. */
  now: Series;
  format(value: number): string;
  /** The chart shows at most this much time. */
  spanMs?: number;
  /** A longer time between two values is a gap. */
  gapMs?: number;
}

/** All charts of a page mark the time that the pointer is at in one of them. */
const pointedAt = signal<number | null>(null);
const leave = () => {
  pointedAt.value = null;
};

const margin = { top: 8, right: 28, bottom: 24, left: 56 };
const tenths = (px: number) => Math.round(px * 10) / 10;

function Plot({ lines, values, format, spanMs = defaultSpanMs, gapMs = Infinity, point }: Props & { point: number }) {
  const place = useRef<HTMLDivElement>(null);
  const [[width, height], setSize] = useState([1, 1]);
  useLayoutEffect(() => {
    const element = place.current!;
    const observer = new ResizeObserver(() =>
      setSize([
        Math.max(1, element.clientWidth - margin.left - margin.right),
        Math.max(1, element.clientHeight - margin.top - margin.bottom),
      ]),
    );
    observer.observe(element);
    return () => {
      observer.disconnect();
      leave();
    };
  }, []);

  const times = values[0] as number[];
  const [from, to] = timesShown(times[0] ?? null, times.at(-1) ?? null, spanMs);
  const series = values.slice(1).map(one => times.map((at, index) => (at < from ? null : (one[index] ?? null))));
  const top = Math.max(1, niceTop(Math.max(...series.flat().map(one => one ?? 0))));
  const xOf = (at: number) => tenths(((at - from) * width) / (to - from));
  const yOf = (value: number) => tenths(height - (value * height) / top);
  const xs = times.map(xOf);
  const offsetMs = isUtc.value ? 0 : -new Date(to).getTimezoneOffset() * 60_000;
  const ticks = timeTicks(from, to, width / 70, offsetMs);
  const clock = (at: number) =>
    new Date(at + offsetMs).toISOString().slice(11, ticks.some(one => one % 60_000) ? 19 : 16);
  const follow = (event: PointerEvent) => {
    const x = event.clientX - place.current!.getBoundingClientRect().left - margin.left;
    pointedAt.value = from + (Math.max(0, x) * (to - from)) / width;
  };
  return (
    <div class="plot" ref={place} onPointerDown={follow} onPointerMove={follow} onPointerLeave={leave}>
      <svg aria-hidden="true">
        <g transform={`translate(${margin.left} ${margin.top})`}>
          {valueTicks(top, height / 30).map(value => (
            <g key={value} transform={`translate(0 ${Math.round(yOf(value)) + 0.5})`}>
              <line x2={width} />
              <text x={-6} y={4} text-anchor="end">
                {format(value)}
              </text>
            </g>
          ))}
          {ticks.map(at => (
            <text key={at} x={xOf(at)} y={height + 16} text-anchor="middle">
              {clock(at)}
            </text>
          ))}
          {point in xs && <line class="cursor" x1={xs[point]} x2={xs[point]} y2={height} />}
          {lines.map(({ label, colour, isFilled }, index) => {
            const ys = series[index]!.map(value => (value === null ? null : yOf(value)));
            const { line, area, dots } = pathsOf(xs, ys, height, xOf(from + gapMs));
            return (
              <g key={label} style={{ color: `var(--${colour})` }}>
                {isFilled && <path class="area" d={area} />}
                <path d={line} />
                <path class="dots" d={ys[point] == null ? dots : `${dots}M${xs[point]} ${ys[point]}h0`} />
              </g>
            );
          })}
        </g>
      </svg>
    </div>
  );
}

export function Timeline(props: Props) {
  const { title, lines, values, now, format } = props;
  const point = pointedAt.value === null ? -1 : nearest(values[0] as number[], pointedAt.value);
  const at = values[0]?.[point];
  const shown = at == null ? now : lines.map((_, index) => values[index + 1]?.[point] ?? null);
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
      <Plot {...props} point={point} />
    </section>
  );
}
