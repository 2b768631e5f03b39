// Sparklines and charts of the history that the nodes record for queues, kinds of durable actors and themselves.

import '../style/history.css';
import type { ComponentChildren } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import {
  chosenRange,
  type History,
  historyPath,
  type Metric,
  nameParameter,
  type Points,
  ranges,
  type Subject,
  unknownStart,
  watchPoints,
} from '../live/history';
import { usePath } from '../live/polled';
import { RangeSwitch } from './range';
import { Timeline } from './timeline';
import { count, micros, printable, rate } from './words';

const percent = (value: number): string => `${rate(value)} %`;

/** With one unit only: a percentile is not exact enough for "9 min 55 s". */
function latency(us: number): string {
  if (us < 999_500) return us === 0 ? '0' : micros(us < 10_000 ? us : Math.round(us / 1000) * 1000);
  return us < 100e6 ? `${rate(us / 1e6)} s` : `${rate(us / 60e6)} min`;
}

export const metrics: Record<Metric, [label: string, format: (value: number) => string]> = {
  in: ['in/s', rate],
  out: ['out/s', rate],
  depth: ['queued', count],
  p50_us: ['p50 time in queue', latency],
  p99_us: ['p99 time in queue', latency],
  cpu_percent: ['CPU', percent],
};

/** The time from a message's arrival until it is handled grows with a backlog, so it is not a node's latency. */
const waitTitles = { queue: 'Time in the queue', kind: 'Time in the mailbox', node: 'Time in queues' };

/** The last 15 minutes of one metric. */
export function usePoints(subject: Subject, metric: Metric): Points {
  const path = historyPath(subject, `metric=${metric}`);
  const [points, setPoints] = useState<Points>([]);
  useEffect(() => {
    const stop = watchPoints(path, subject.name, metric, setPoints);
    return () => {
      stop();
      setPoints([]);
    };
  }, [path, subject.name]);
  return points;
}

/** 80 by 18 pixels. It shows the incoming rate, unless `metric` names another. */
export function Sparkline({ metric = 'in', ...subject }: Subject & { metric?: Metric }) {
  return <Spark points={usePoints(subject, metric)} metric={metric} />;
}

export function Spark({ points, metric }: { points: Points; metric: Metric }) {
  const [label, format] = metrics[metric];
  const top = Math.max(0, ...points.map(one => one ?? 0));
  const line = points.map((one, at) => {
    if (one === null) return '';
    const place = `${((at * 80) / (points.length - 1)).toFixed(1)} ${(17 - (one * 16) / (top || 1)).toFixed(1)}`;
    return points[at - 1] == null ? `M${place}h0` : `L${place}`;
  });
  return (
    <svg class={top > 0 ? 'sparkline' : 'sparkline idle'} viewBox="0 0 80 18" preserveAspectRatio="none" role="img">
      <title>{line.some(Boolean) ? `Last 15 minutes, ${label}: at most ${format(top)}` : 'No history yet'}</title>
      <path d={line.join('')} />
    </svg>
  );
}

/** `children` go before the range switch, as a heading. */
export function HistoryCharts({ children, ...subject }: Subject & { children?: ComponentChildren }) {
  const range = chosenRange.value;
  const path = historyPath(subject, `range=${range}`) + nameParameter(subject.name);
  const { value: history, error } = usePath<History>(path, 5000).answer.value;
  const series = history?.series[0];
  const column = useMemo(() => {
    const hidden = range === '15m' && series?.in ? unknownStart([series.in]) : 0;
    const ends =
      history && series?.in?.map((_, at) => Math.min(history.until, history.from + (at + 1) * history.step_ms));
    return (name: Metric | 'time') => (name === 'time' ? ends : series?.[name])?.slice(hidden) ?? [];
  }, [history]);
  // The last line is the main one.
  const chart = (title: string, lines: Partial<Record<Metric, string>>) => {
    const names = Object.keys(lines) as Metric[];
    return (
      <Timeline
        key={range + title}
        title={title}
        spanMs={ranges[range][1]}
        lines={names.map(name => {
          const isMain = name === names.at(-1);
          return { label: lines[name]!, colour: isMain ? 'accent' : 'muted', isFilled: isMain };
        })}
        values={[column('time'), ...names.map(column)]}
        now={names.map(name => column(name).at(-1) ?? null)}
        format={metrics[names[0]!][1]}
      />
    );
  };
  const notes = [
    ...(error ? [`The history is unavailable: ${error.reason}`] : []),
    ...(series?.limited
      ? ['Some history was dropped: at its memory limit, a node keeps only its busiest queues.']
      : []),
    ...(history?.warnings ?? []),
  ];
  return (
    <section class="history" aria-label="History">
      <header>
        {children}
        <p class="muted">{printable(notes.join(' '))}</p>
        <RangeSwitch />
      </header>
      <div>
        {subject.of === 'node' && chart('CPU, of one core', { cpu_percent: 'CPU' })}
        {chart('Messages per second', { in: 'in', out: 'out' })}
        {chart(series?.stream ? 'Retained messages' : 'Queued messages', { depth: 'queued' })}
        {!series?.stream && chart(waitTitles[subject.of], { p99_us: 'p99', p50_us: 'p50' })}
      </div>
    </section>
  );
}
