// Names for the actors whose addresses end in a number that the node has chosen, such as `card/3579139413`.

import { signal } from '@preact/signals';
import type { Activities } from './protocol';

const activities = signal<Activities>({});

export function noteActivities(all: Activities = {}): void {
  if (JSON.stringify(all) !== JSON.stringify(activities.peek())) activities.value = all;
}

/** Returns the activity and "shard 7", "queue 2" or "" for the name or path of one of its queues, and otherwise null. */
export function activityOf(name: string): { kind: string; part: string } | null {
  const [, kind = '', id = ''] = /^(?:\/actors\/)?([^/]+)\/(\d+)$/.exec(name) ?? [];
  if (!Object.hasOwn(activities.value, kind)) return null;
  const shard = activities.value[kind]![id];
  return { kind, part: shard ? `shard ${shard}` : id === '0' ? '' : `queue ${id}` };
}

/** Outboxes and the reply mailboxes of callers have only ids, so they are named by their role. */
export const roleOf = (name: string): string | null =>
  /^(\/actors\/clients\/)?outbox-\d{12,}$/.test(name)
    ? 'outbox'
    : /^(\/actors\/)?clients\/.*\d{12}$/.test(name)
      ? 'reply mailbox'
      : null;

/** Returns "card (shard 7)" for a queue of an activity, or a role. Any other name or path is returned unchanged. */
export function actorLabel(name: string): string {
  const found = activityOf(name);
  return found ? found.kind + (found.part && ` (${found.part})`) : (roleOf(name) ?? name);
}
