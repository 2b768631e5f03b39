// A filter has words, and conditions such as `state:failed kind:queue waiting>100 restarts>3 since<5m`.

import type { Actor, ChildState } from '../live/protocol';
import { childStates } from '../live/protocol';
import { figureClass, octet } from './tree';

export interface Filter {
  words: string[];
  state: ChildState | 'broken' | null;
  kind: string | null;
  waitingAbove: number | null;
  restartsAbove: number | null;
  /** Milliseconds. */
  sinceBelow: number | null;
  /** This was meant to be a condition, and is none. */
  wrong: string[];
}

const units: Record<string, number> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

export function parseFilter(text: string): Filter {
  const filter: Filter = {
    words: [],
    state: null,
    kind: null,
    waitingAbove: null,
    restartsAbove: null,
    sinceBelow: null,
    wrong: [],
  };
  for (const word of text.toLowerCase().split(/\s+/).filter(Boolean)) {
    const parts = /^(state|kind|waiting|restarts|since)([:<>])(.*)$/.exec(word);
    if (!parts) filter.words.push(word);
    else if (!takeCondition(filter, parts[1] as string, parts[2] as string, parts[3] as string))
      filter.wrong.push(word);
  }
  return filter;
}

function takeCondition(filter: Filter, name: string, sign: string, value: string): boolean {
  const count = /^\d+$/.test(value) ? Number(value) : null;
  switch (name + sign) {
    case 'state:':
      if (value !== 'broken' && !childStates.includes(value as ChildState)) return false;
      filter.state = value as ChildState | 'broken';
      return true;
    case 'kind:':
      filter.kind = value;
      return value !== '';
    case 'waiting>':
      filter.waitingAbove = count;
      return count !== null;
    case 'restarts>':
      filter.restartsAbove = count;
      return count !== null;
    case 'since<': {
      const time = /^(\d+)([smhd])$/.exec(value);
      filter.sinceBelow = time ? Number(time[1]) * (units[time[2] as string] as number) : null;
      return time !== null;
    }
    default:
      return false;
  }
}

export const isEmpty = (filter: Filter): boolean =>
  filter.words.length === 0 &&
  filter.state === null &&
  filter.kind === null &&
  filter.waitingAbove === null &&
  filter.restartsAbove === null &&
  filter.sinceBelow === null;

export const isBroken = (state: ChildState): boolean => state === 'failed' || state === 'backing_off';

/** Whether an actor that is known by name is meant. `reason` is why it failed, if it did. */
export function matchesActor(
  filter: Filter,
  actor: Partial<Actor> & { path: string },
  now: number,
  reason = '',
): boolean {
  const state = actor.state ?? 'running';
  const text = `${safelyDecoded(actor.path)} ${actor.path} ${actor.kind ?? ''} ${reason}`.toLowerCase();
  return (
    filter.words.every(word => text.includes(word)) &&
    (filter.state === null ||
      (filter.state === 'broken' ? isBroken(state) || reason !== '' : state === filter.state)) &&
    (filter.kind === null || (actor.kind ?? '').toLowerCase() === filter.kind) &&
    (filter.waitingAbove === null || (actor.mailbox_depth ?? 0) > filter.waitingAbove) &&
    (filter.restartsAbove === null || (actor.restarts ?? 0) > filter.restartsAbove) &&
    (filter.sinceBelow === null || (!!actor.since && now - actor.since < filter.sinceBelow))
  );
}

/** Judges by the octet alone. Words and kinds are asked of the group. */
export function matchesOctet(filter: Filter, value: number): boolean {
  const state = octet.state(value);
  if (filter.state !== null && (filter.state === 'broken' ? !isBroken(state) : state !== filter.state)) return false;
  if (filter.waitingAbove !== null && octet.figure(value) < figureClass(filter.waitingAbove + 1)) return false;
  // An octet knows neither a count of restarts nor a time.
  return filter.restartsAbove === null && filter.sinceBelow === null;
}

function safelyDecoded(path: string): string {
  try {
    return decodeURIComponent(path);
  } catch {
    return path;
  }
}
