// Lines over time. Nothing else knows the library that draws them, which is loaded with the first chart.

import uPlot from 'uplot';

export interface Line {
  label: string;
  /** The name of a colour of the style sheet, without its dashes. */
  colour: string;
  isFilled?: boolean;
}

export interface ChartOptions {
  /** Begins the values with the times, in milliseconds since 1970. */
  lines: Line[];
  /** Charts of one group show the same moment. */
  group: string;
  /** So much of the past is shown, up to now, as far as it is known. */
  spanMs: number;
  format(value: number): string;
  isUtc: boolean;
  /** The pointer is at this point; null: it has left. */
  onPoint(index: number | null): void;
}

export type Values = (number | null)[][];

export class Chart {
  private readonly plot: uPlot;
  private readonly observer: ResizeObserver;

  constructor(
    private readonly place: HTMLElement,
    options: ChartOptions,
    values: Values,
  ) {
    const style = getComputedStyle(document.documentElement);
    const colour = (name: string) => style.getPropertyValue(`--${name}`).trim();
    const axis = {
      stroke: colour('muted'),
      font: '11px system-ui, sans-serif',
      ticks: { show: false },
      grid: { stroke: colour('line'), width: 1 },
    };
    this.plot = new uPlot(
      {
        ...this.size(),
        padding: [8, 28, 0, 0],
        legend: { show: false },
        ms: 1,
        tzDate: at => (options.isUtc ? uPlot.tzDate(new Date(at), 'Etc/UTC') : new Date(at)),
        cursor: {
          sync: { key: options.group },
          y: false,
          drag: { x: false, y: false },
          points: { size: 6 },
        },
        scales: {
          x: { range: (_plot, first, last) => timesShown(first, last, options.spanMs) },
          y: { range: (_plot, _low, high) => [0, Math.max(1, niceTop(high))] },
        },
        axes: [
          {
            ...axis,
            grid: { show: false },
            size: 24,
            space: 70,
            values: (_plot, moments) =>
              moments.map(at =>
                new Date(at).toLocaleTimeString(undefined, {
                  hour: '2-digit',
                  minute: '2-digit',
                  ...(moments.some(one => one % 60_000) ? { second: '2-digit' } : {}),
                  hour12: false,
                  ...(options.isUtc ? { timeZone: 'UTC' } : {}),
                }),
              ),
          },
          {
            ...axis,
            size: 52,
            space: 36,
            incrs: Array.from({ length: 36 }, (_, index) => [1, 2, 5][index % 3]! * 10 ** Math.floor(index / 3)),
            values: (_plot, values) => values.map(value => options.format(value)),
          },
        ],
        series: [
          {},
          ...options.lines.map(line => ({
            label: line.label,
            stroke: colour(line.colour),
            width: 1.5,
            points: { show: false, size: 4, fill: colour(line.colour), filter: lonePoints },
            ...(line.isFilled ? { fill: `${colour(line.colour)}22` } : {}),
          })),
        ],
        hooks: { setCursor: [plot => options.onPoint(plot.cursor.idx ?? null)] },
      },
      values as uPlot.AlignedData,
      place,
    );
    this.observer = new ResizeObserver(() => this.plot.setSize(this.size()));
    this.observer.observe(place);
  }

  private size() {
    return { width: Math.max(80, this.place.clientWidth), height: Math.max(60, this.place.clientHeight) };
  }

  show(values: Values): void {
    this.plot.setData(values as uPlot.AlignedData);
  }

  end(): void {
    this.observer.disconnect();
    this.plot.destroy();
  }
}

/** A value between two gaps makes no line, so it is drawn as a dot. */
function lonePoints(plot: uPlot, line: number): number[] {
  const values = plot.data[line]!;
  return [...values.keys()].filter(at => values[at] != null && values[at - 1] == null && values[at + 1] == null);
}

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
