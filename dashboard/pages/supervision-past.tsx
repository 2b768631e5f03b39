// The time line: failures above it, and what started again below. Dragged to a moment, the picture shows who was down then.

import { type Signal, useSignal } from '@preact/signals';
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { ask } from '../app/api';
import { useKey } from '../app/keys';
import { address, setQuery } from '../app/router';
import { isUtc, theme } from '../app/settings';
import { useEvents } from '../live/events';
import type { Actor, Failure } from '../live/protocol';
import { hello } from '../live/socket';
import { time } from '../parts/words';
import { inCluster } from '../picture/follow';
import { coloursOf } from '../picture/painter';
import {
  barHeight,
  countByTime,
  downAt,
  flagsOf,
  type Happening,
  isFailure,
  playOn,
  type Span,
  ticksOf,
} from '../picture/past';
import { queryOf } from '../picture/tree';
import { nameOf } from '../picture/troubles';

const spans: [string, string, number][] = [
  ['15', '15 min', 15 * 60_000],
  ['60', '1 h', 3_600_000],
  ['1440', '24 h', 86_400_000],
  ['all', 'All', 0],
];
const speeds = [1, 10, 60];
const refreshMs = 5000;

export interface PastView {
  /** The moment that is shown; null: now. */
  at: Signal<number | null>;
  /** Who was down then, as the picture wants it; null: it shows now. */
  failures: Signal<ReadonlyMap<string, Failure> | null>;
  happenings: Happening[];
}

export function usePast(): PastView {
  const query = address.value.query.get('time');
  const at = useSignal<number | null>(null);
  at.value = query ? Number(query) || null : null;
  const events = useEvents('/api/events', refreshMs);
  const known = events.answer.value.value;
  const happenings = useMemo(
    () =>
      (known ?? []).flatMap(one => {
        if (one.path.startsWith('/')) return { ...one, path: inCluster(one.path, one.node) };
        return one.kind === 'node_down' ? one : [];
      }),
    [known, hello.value],
  );
  const slots = useSignal<ReadonlyMap<string, number>>(new Map());
  const down = useMemo(() => (at.value === null ? null : downAt(happenings, at.value)), [at.value, happenings]);

  // Events know names, and the picture has places: the node is asked where each stands.
  useEffect(() => {
    const unknown = [...(down?.keys() ?? [])].filter(path => !slots.value.has(path)).slice(0, 50);
    for (const path of unknown) {
      void ask<Actor & { slot?: number }>('GET', `/api/actors/show?${queryOf(path)}`).then(
        actor => {
          slots.value = new Map(slots.value).set(path, actor.slot ?? -1);
        },
        () => {
          slots.value = new Map(slots.value).set(path, -1);
        },
      );
    }
  }, [down]);
  const failures = useMemo(() => down && failuresOf(down, slots.value), [down, slots.value]);
  const shown = useSignal(failures);
  shown.value = failures;
  return { at, failures: shown, happenings };
}

function failuresOf(down: Map<string, Happening>, slots: ReadonlyMap<string, number>): Map<string, Failure> {
  return new Map(
    [...down].map(([path, one]) => [
      path,
      {
        slot: slots.get(path) ?? -1,
        state: one.kind === 'gave_up' || one.kind === 'escalated' ? 'failed' : 'backing_off',
        kind: one.kind,
        reason: one.reason,
        reason_id: 0,
        count: one.count ?? 1,
        first_at: one.at,
        last_at: one.at,
        next_try_at: null,
        restarts_left: null,
      } satisfies Failure,
    ]),
  );
}

const go = (at: number | null) => setQuery({ time: at === null ? null : String(Math.round(at)) });

export function Past({ past }: { past: PastView }) {
  const [chosen, setChosen] = useState('15');
  const [speed, setSpeed] = useState(0);
  const canvas = useRef<HTMLCanvasElement>(null);
  const [width, setWidth] = useState(0);
  const { happenings } = past;
  const at = past.at.value;
  const length = spans.find(([name]) => name === chosen)?.[2] ?? 0;
  const oldest = happenings.at(-1)?.at ?? Date.now() - 60_000;
  const span: Span = { from: length ? Date.now() - length : oldest, until: Date.now() };

  useKey('l', 'return to live', () => {
    setSpeed(0);
    go(null);
  });
  useKey(' ', 'replay, or stop', () => setSpeed(speed ? 0 : 1));

  useEffect(() => {
    if (!speed) return;
    let moment = at ?? span.from;
    const timer = setInterval(() => {
      moment = playOn(happenings, moment, 100 * speed);
      if (moment >= Date.now()) {
        setSpeed(0);
        go(null);
      } else go(moment);
    }, 100);
    return () => clearInterval(timer);
  }, [speed]);

  useLayoutEffect(() => {
    const element = canvas.current?.parentElement;
    if (!element) return;
    const observer = new ResizeObserver(() => setWidth(element.clientWidth));
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  useLayoutEffect(() => {
    if (canvas.current && width > 0) drawPast(canvas.current, width, happenings, span, at);
  }, [width, happenings, chosen, at, theme.value, isUtc.value]);

  function drag(event: PointerEvent) {
    const box = (event.currentTarget as Element).getBoundingClientRect();
    const part = (event.clientX - box.left) / box.width;
    setSpeed(0);
    go(part > 0.995 ? null : span.from + Math.max(0, part) * (span.until - span.from));
  }

  return (
    <section class="past" aria-label="What happened">
      <p>
        {at === null ? <b>Live</b> : <b class="then">{time(at, isUtc.value)}, not live</b>}
        <span class="muted">failures above, restarts below</span>
        <span class="end">
          {at !== null && (
            <button type="button" class="go" title="L" onClick={() => go(null)}>
              Live
            </button>
          )}
          <button
            type="button"
            class="quiet"
            aria-pressed={speed > 0}
            onClick={() => setSpeed(speeds[speeds.indexOf(speed) + 1] ?? 0)}
          >
            {speed ? `${speed} ×` : 'Replay'}
          </button>
          {spans.map(([name, text]) => (
            <button
              key={name}
              type="button"
              class="quiet"
              aria-pressed={chosen === name}
              onClick={() => setChosen(name)}
            >
              {text}
            </button>
          ))}
        </span>
      </p>
      <div
        class="line-of-time"
        role="slider"
        tabIndex={0}
        aria-label="Point in time"
        aria-valuemin={span.from}
        aria-valuemax={span.until}
        aria-valuenow={at ?? span.until}
        aria-valuetext={at === null ? 'now' : time(at, isUtc.value)}
        onPointerDown={event => {
          event.currentTarget.setPointerCapture(event.pointerId);
          drag(event);
        }}
        onPointerMove={event => event.buttons > 0 && drag(event)}
        onKeyDown={event => {
          const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
          if (!step) return;
          event.preventDefault();
          const next = (at ?? span.until) + (step * (span.until - span.from)) / 60;
          go(next >= span.until ? null : Math.max(span.from, next));
        }}
      >
        <canvas ref={canvas} aria-hidden="true" />
        {!happenings.some(one => one.at >= span.from && isFailure(one)) && (
          <span class="muted">{length ? 'Nothing failed in this period' : 'Nothing has failed'}</span>
        )}
      </div>
    </section>
  );
}

const lineAt = 38;
const canvasHeight = 76;

function drawPast(
  canvas: HTMLCanvasElement,
  width: number,
  happenings: readonly Happening[],
  span: Span,
  at: number | null,
) {
  const g = canvas.getContext('2d');
  if (!g) return;
  const density = devicePixelRatio;
  canvas.width = width * density;
  canvas.height = canvasHeight * density;
  g.scale(density, density);
  const colours = coloursOf(canvas);
  const step = 5;
  const columns = Math.max(1, Math.floor(width / step));
  const xOf = (moment: number) => ((moment - span.from) / (span.until - span.from)) * width;
  countByTime(happenings, span, columns).forEach(({ failed, again }, index) => {
    const up = barHeight(failed, 22);
    const down = barHeight(again, 16);
    g.fillStyle = colours.bad;
    g.fillRect(index * step, lineAt - up, step - 1, up);
    g.fillStyle = colours.muted;
    g.fillRect(index * step, lineAt + 1, step - 1, down);
  });
  g.fillStyle = colours.line;
  g.fillRect(0, lineAt, width, 1);
  g.font = '11px system-ui, sans-serif';
  g.textBaseline = 'middle';
  g.fillStyle = colours.muted;
  for (const tick of ticksOf(span, Math.max(2, Math.min(8, Math.floor(width / 110))))) {
    const text = new Date(tick).toLocaleTimeString([], {
      hour: '2-digit',
      minute: '2-digit',
      hour12: false,
      ...(isUtc.value ? { timeZone: 'UTC' } : {}),
    });
    const room = g.measureText(text).width;
    g.fillText(text, Math.max(0, Math.min(width - room, xOf(tick) - room / 2)), canvasHeight - 7);
    g.fillRect(xOf(tick), lineAt + 18, 1, 4);
  }
  let free = 0;
  for (const flag of flagsOf(happenings, span, nameOf)) {
    const x = xOf(flag.at);
    const room = g.measureText(flag.text).width;
    g.fillStyle = flag.severity === 'bad' ? colours.bad : colours.muted;
    g.fillRect(x, 4, 1.5, lineAt - 4);
    const left = x + room + 6 > width ? x - room - 5 : x + 5;
    if (left < free) continue;
    g.fillStyle = colours.text;
    g.fillText(flag.text, left, 8);
    free = left + room + 14;
  }
  g.fillStyle = colours.accent;
  g.fillRect(at === null ? width - 2 : xOf(at) - 1, 0, 2, canvasHeight - 16);
}
