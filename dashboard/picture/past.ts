// Failures stand above a line, and restarts below it. The same events say who was down at a moment of the past.

import { localPath, nodeOf, parentOf } from './tree';
import { gist } from './troubles';

/** An event as `/api/events` tells it. Several that are alike within a second may be one, with their `count`. */
export interface Happening {
  number: number;
  at: number;
  path: string;
  kind: string;
  reason: string;
  restarts: number;
  count?: number;
  node?: string;
}

const failures = new Set(['failed', 'start_failed', 'escalated', 'gave_up']);

export const isFailure = (one: Happening): boolean => failures.has(one.kind);
/** A start is one "again" if there was a failure before. */
export const isAgain = (one: Happening): boolean =>
  one.kind === 'restarted' || (one.kind === 'started' && one.restarts > 0);

export interface Span {
  from: number;
  until: number;
}

export interface Column {
  failed: number;
  again: number;
}

/** Counts them in `columns` equal parts of the span. */
export function countByTime(happenings: readonly Happening[], span: Span, columns: number): Column[] {
  const counts = Array.from({ length: columns }, () => ({ failed: 0, again: 0 }));
  const width = (span.until - span.from) / columns;
  for (const one of happenings) {
    const column = counts[Math.floor((one.at - span.from) / width)];
    if (!column) continue;
    if (isFailure(one)) column.failed += one.count ?? 1;
    else if (isAgain(one)) column.again += one.count ?? 1;
  }
  return counts;
}

/** Bars grow with the logarithm, so that one failure is seen beside a thousand. */
export const barHeight = (count: number, room: number): number =>
  count === 0 ? 0 : Math.min(room, 3 + (room - 3) * (Math.log10(count) / 3));

/** A moment that has a name on the time line: what was given up, and storms. */
export interface Flag {
  at: number;
  text: string;
  severity: 'bad' | 'plain';
}

const stormFrom = 20;

export function flagsOf(happenings: readonly Happening[], span: Span, nameOf: (path: string) => string): Flag[] {
  const flags: Flag[] = [];
  const storms: { at: number; last: number; count: number; reason: string }[] = [];
  const apart = (span.until - span.from) / 30;
  for (const one of [...happenings].sort((a, b) => a.at - b.at)) {
    if (one.at < span.from || one.at > span.until) continue;
    if (one.kind === 'node_down') {
      // Every other node reports it.
      const text = `${one.path} went down`;
      const isKnown = flags.some(flag => flag.text === text && one.at - flag.at < apart);
      if (!isKnown) flags.push({ at: one.at, text, severity: 'bad' });
    } else if (one.kind === 'gave_up' || one.kind === 'escalated') {
      flags.push({ at: one.at, text: `${nameOf(one.path)} failed permanently`, severity: 'bad' });
    } else if (isFailure(one)) {
      const reason = gist(one.reason).replace(/[\s:,…]+$/, '') || 'failures';
      let storm = storms.findLast(each => each.reason === reason);
      if (!storm || one.at - storm.last > apart) {
        storm = { at: one.at, last: one.at, count: 0, reason };
        storms.push(storm);
      }
      storm.last = one.at;
      storm.count += one.count ?? 1;
    }
  }
  for (const { at, count, reason } of storms) {
    if (count >= stormFrom) flags.push({ at, text: `${reason}: ${count.toLocaleString()} times`, severity: 'plain' });
  }
  return flags.sort((a, b) => a.at - b.at);
}

/** The node itself began anew: nobody who was down before is down still. */
export const isNodeStart = (one: Happening): boolean =>
  one.kind === 'started' && localPath(one.path) === '/journal' && one.restarts === 0;

/** Nobody waits longer than this for the next try. */
const backOffMax = 12 * 60_000;

/** Failures of siblings for one reason are one event, which names the last of them. */
const causeOf = (one: Happening): string => `${parentOf(one.path)} ${gist(one.reason)}`;

/** Who was down at that moment, or in the midst of failing again and again. By which event. Nodes do not affect each other. */
export function downAt(happenings: readonly Happening[], at: number): Map<string, Happening> {
  const down = new Map<string, Happening>();
  const late = new Map<string, Happening>();
  for (const one of [...happenings].sort((a, b) => a.number - b.number)) {
    if (one.at > at) {
      // Between two failures for one reason, it only looked as if all ran.
      const before = isFailure(one) ? late.get(causeOf(one)) : undefined;
      if (before && one.at - before.at <= backOffMax) down.set(before.path, before);
      late.delete(causeOf(one));
      continue;
    }
    if (isNodeStart(one)) {
      for (const known of [down, late]) {
        for (const [key, { path }] of known) if (nodeOf(path) === nodeOf(one.path)) known.delete(key);
      }
    }
    // A lost worker leaves the tree, so no later event ends its failure.
    if (localPath(one.path).startsWith('/workers/') && at - one.at > 10_000) continue;
    if (isFailure(one)) {
      down.set(one.path, one);
      late.set(causeOf(one), one);
    } else if (one.kind === 'started' || one.kind === 'restarted' || one.kind === 'stopped') {
      down.delete(one.path);
      // With a supervisor, those that it had given up start again.
      for (const path of down.keys()) if (parentOf(path) === one.path) down.delete(path);
    }
  }
  return down;
}

/** Where a replay is after `passed` milliseconds. What is quiet for longer than `quiet` is skipped. */
export function playOn(happenings: readonly Happening[], at: number, passed: number, quiet = 5000): number {
  const next = happenings.reduce(
    (soonest, one) => (one.at > at && one.at < soonest ? one.at : soonest),
    Number.POSITIVE_INFINITY,
  );
  const then = at + passed;
  return next > then + quiet && next !== Number.POSITIVE_INFINITY ? next - 500 : then;
}

/** The moments that get a time below the line: whole minutes or hours, a handful of them. */
export function ticksOf(span: Span, most = 6): number[] {
  const minute = 60_000;
  const steps = [1, 2, 5, 10, 15, 30, 60, 120, 240, 360, 720, 1440, 2880, 10_080];
  const step = (steps.find(one => (span.until - span.from) / (one * minute) <= most) ?? 10_080) * minute;
  const zone = new Date(span.until).getTimezoneOffset() * minute;
  const first = Math.ceil((span.from - zone) / step) * step + zone;
  return Array.from({ length: Math.max(0, Math.floor((span.until - first) / step) + 1) }, (_, i) => first + i * step);
}
