// The node moves messages for an operator. These are its answers, and the words for them. Pure, tested without a browser.

import { count, counted, shortened } from '../parts/words';
import { deathWord } from './message';

export interface Move {
  id: number;
  action: 'send-back' | 'move' | 'park' | 'empty' | 'delete' | 'undo';
  state: 'running' | 'paused' | 'stopped' | 'done' | 'failed';
  vhost: string;
  queue: string;
  read: number;
  total: number;
  sent: number;
  kept: number;
  why?: string;
  can_undo: boolean;
  try: boolean;
  fate?: { what: 'taken' | 'waits' | 'held' | 'fails' | 'died' | 'unknown'; queue: string; reason: string };
}

/** A queue, or the durable actors of a kind. */
export type Target = { count: number } & ({ queue: string } | { kind: string; actors: number });

export interface MovePlan {
  count: number;
  bytes: number;
  targets: { queue: string; count: number }[];
  to_others: number;
  grouped_targets: Target[];
  moved_before: number;
  kept: number;
  why?: string;
  up_to: number;
  complete: boolean;
}

export interface BinEntry {
  id: number;
  vhost: string;
  queue: string;
  action: 'emptied' | 'moved' | 'deleted';
  user: string;
  at: number;
  until: number;
  messages: number;
  bytes: number;
}

export const goesOn = (move: Move): boolean => move.state === 'running' || move.state === 'paused';

export function toldMove(move: Move): string {
  const messages = counted(move.sent, 'message');
  const queue = shortened(move.queue);
  const done = {
    'send-back': `${messages} sent back from ${queue}`,
    move: `${messages} moved from ${queue}`,
    park: `${messages} from ${queue} parked`,
    empty: `${messages} of ${queue} ${move.can_undo ? 'moved to the trash' : 'erased'}`,
    delete: `${queue} is deleted`,
    undo: `${messages} back in ${queue}`,
  }[move.action];
  if (goesOn(move)) return move.state === 'paused' ? `Paused: ${done}` : `${done} so far`;
  const why = shortened(move.why ?? '', 200);
  if (move.state === 'failed') return `${done}, then it failed: ${why}`;
  const rest = move.kept > 0 ? `; ${count(move.kept)} skipped: ${why}` : why && `; ${why}`;
  return `${move.state === 'stopped' ? 'Stopped: ' : ''}${done}${rest}`;
}

/** Names the four largest targets, and counts the messages for all others. */
export function targetsOf(plan: MovePlan): {
  largest: { name: string; count: number; isMany: boolean }[];
  others: number;
} {
  const sum = (all: Target[]) => all.reduce((total, one) => total + one.count, 0);
  const shown = [...plan.grouped_targets].sort((a, b) => b.count - a.count).slice(0, 4);
  const nameOf = (one: Target) =>
    'kind' in one
      ? counted(one.actors, `${shortened(one.kind)} actor`)
      : shortened(one.queue) || 'The delayed exchange';
  return {
    largest: shown.map(one => ({ name: nameOf(one), count: one.count, isMany: 'kind' in one && one.actors > 1 })),
    others: sum(plan.targets) + plan.to_others - sum(shown),
  };
}

export function toldFate(move: Move): string {
  if (!move.fate) return `${toldMove(move)}.`;
  const queue = shortened(move.fate.queue);
  const reason = move.fate.reason && `: ${shortened(deathWord(move.fate.reason), 200)}`;
  return {
    taken: `It was consumed from ${queue} and did not return.`,
    waits: `It is in ${queue}, and has not been delivered yet.`,
    held: `A consumer of ${queue} has received it, but not yet acknowledged it.`,
    fails: `It failed again in ${queue}${reason}.`,
    died: `It was dead-lettered again from ${queue}${reason}.`,
    unknown: 'It was sent.',
  }[move.fate.what];
}

export interface Change {
  what: 'set_fields' | 'remove_fields' | 'set_headers' | 'remove_headers';
  name: string;
  value: string;
}

/** A value that reads as JSON is that, and any other is a text. So is a number that the browser would round. */
function typedValue(text: string): unknown {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER ? text : value;
  } catch {
    return text;
  }
}

/** The fields of a move's request that make these changes. A change without a name is left out. */
export function fieldsOf(changes: Change[]): Record<string, unknown> {
  const fields: Record<string, unknown> = {};
  for (const { what, name: typed, value } of changes) {
    if (typed.trim() === '') continue;
    const name = what.endsWith('fields') ? typed.trim().replace(/^\/?/, '/') : typed.trim();
    fields[what] = what.startsWith('set')
      ? { ...(fields[what] as object), [name]: typedValue(value) }
      : [...((fields[what] as string[]) ?? []), name];
  }
  return fields;
}

/** Two texts differ between their first and their last difference; a little of what stands around it comes along. */
export function difference(before: string, after: string): { head: string; gone: string; come: string; tail: string } {
  const shorter = Math.min(before.length, after.length);
  let head = 0;
  while (head < shorter && before[head] === after[head]) head++;
  let tail = 0;
  while (tail < shorter - head && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  return {
    head: (head > 60 ? '…' : '') + before.slice(Math.max(0, head - 60), head),
    gone: before.slice(head, before.length - tail),
    come: after.slice(head, after.length - tail),
    tail: before.slice(before.length - tail).slice(0, 60) + (tail > 60 ? '…' : ''),
  };
}
