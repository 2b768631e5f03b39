// Names for the queues of activities. Their addresses, such as `card/3579139413`, end in a position that the node has chosen.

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

/** Returns "card (shard 7)" for a queue of an activity, and any other name or path unchanged. */
export function actorLabel(name: string): string {
  const found = activityOf(name);
  return found ? found.kind + (found.part && ` (${found.part})`) : name;
}
