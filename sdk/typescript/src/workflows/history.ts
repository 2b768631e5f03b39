import { type Item, textAt } from '../wire/items.js';
import type { Task } from '../worker/task.js';

/** A step as the code asks for it. */
export interface StepSpec {
  kind: string;
  name?: string;
  type?: string;
  body?: string;
  /** The arguments of a function, in JSON. The history has only their digest. */
  args?: string;
  within?: number;
  routingKey?: string;
  policy?: object;
  undoes?: number;
  until?: number;
  /** The date of the deadline. The code gives it only for a step that starts again. */
  due?: number;
  reuse?: string;
  delay?: number;
  detached?: true;
  /** The node does not undo the step before the code sees its failure. */
  reconciles?: true;
  answers?: number;
  reason?: string;
}

/** An entry of a history. Its body is a string, so that it does not keep a whole frame in memory. */
export interface Entry extends Partial<StepSpec> {
  e: string;
  step: number;
  at?: number;
  /** The date from which the event counts. Entries of version 0.4 lack it. */
  since?: number;
  digest?: number;
  /** The hash of the release that has made the digest. Entries of version 0.5.0 lack it. */
  release?: number;
  revision?: number;
  /** With 1, a race withdraws this signal or update, and the run waits for its handler. Version 0.5 did neither. */
  rules?: number;
  /** How the code has read the body, in JSON. */
  note?: string;
  end?: string;
  rejected?: boolean;
  /** The starter of the run, or the sender of a signal or an update. */
  user?: string;
  /** The code has not run from this entry to its next wait, because it has stopped or was reset. */
  unfinished?: boolean;
}

const effectKinds = new Set<unknown>(['ask', 'call', 'child', 'function', 'send', 'publish', 'write']);

export function entryOf(item: Item, fields: unknown): Entry {
  const { body, note } = fields as Item;
  // V8 is slow at adding a field after a spread.
  const entry: Entry = { note: undefined, body: undefined, ...(fields as Entry) };
  entry.body = textAt(item, body);
  entry.note = textAt(item, note);
  return entry;
}

/** Returns the history of a task with all its pages. */
export async function readHistory(task: Task, options?: { shared: true }): Promise<Entry[]> {
  const entries: Entry[] = [];
  for (let page: Item = task.item; ; page = await task.read({ what: 'history', ...options })) {
    for (const fields of page.history as unknown[]) entries.push(entryOf(page, fields));
    if (!page.more) return entries;
  }
}

/** Returns true for an outcome that comes from outside, and resumes the code. */
export function isEvent({ e, end }: Entry): boolean {
  return e === 'ended' && (end === 'done' || end === 'failed' || end === 'timed_out');
}

/** Returns true for a step that only waits. It can start again after a withdrawal, and has a `due` if it has a limit. */
export function isPassive({ kind }: StepSpec): boolean {
  return kind === 'sleep' || kind === 'signal' || kind === 'update';
}

export function isForMessage({ kind }: StepSpec): boolean {
  return kind === 'signal' || kind === 'update';
}

export function hasEffect({ kind }: Partial<StepSpec>): boolean {
  return effectKinds.has(kind);
}

export function isStartOf(entry: Entry, spec: StepSpec): boolean {
  return (
    entry.e === 'started' &&
    entry.kind === spec.kind &&
    (entry.name ?? '') === (spec.name ?? '') &&
    (entry.type ?? '') === (spec.type ?? '')
  );
}

export function stepInWords({ kind, name, type }: Partial<StepSpec>): string {
  return `${kind}${name ? ` '${name}'` : ''}${type ? ` with ${type}` : ''}`;
}

export function entryInWords(entry: Entry): string {
  if (entry.e === 'started') return `${stepInWords(entry)} as step ${entry.step}`;
  if (isEvent(entry)) return `the end of step ${entry.step}`;
  return entry.end === 'withdrawn'
    ? `the withdrawal of step ${entry.step}`
    : `the unknown entry '${entry.end ?? entry.e}'`;
}
