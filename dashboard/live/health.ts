// The cluster's health, and what it was since the page was opened, up to 15 minutes ago. The header needs it on every page, so it is followed as long as somebody is
// signed in.

import { computed, effect, signal } from '@preact/signals';
import { chosenNode } from '../app/scope';
import { noteActivities } from './names';
import { mergeFailures } from './problems';
import type { Health, Problem } from './protocol';
import { type Sample, sampleOf, spanMs } from './samples';
import { hello } from './socket';
import { type Watched, watchOne } from './stores';

const watched = signal<Watched<Health> | null>(null);
export const health = computed(() => watched.value?.picture.value ?? null);
export const healthError = computed(() => watched.value?.error.value ?? null);
/** The oldest first. */
export const samples = signal<Sample[]>([]);

/** The members of the cluster. A user without the tag monitoring has those of the moment when the socket opened. */
export const nodeNames = computed(() =>
  (health.value ? Object.keys(health.value.value.nodes) : [...(hello.value?.nodes ?? [])]).sort(),
);
effect(() => {
  const chosen = chosenNode.value;
  if (chosen === null || !hello.value) return;
  if (!hello.value.clustered || !nodeNames.value.includes(chosen)) chosenNode.value = null;
});

const aboutCluster = [
  'no_majority',
  'no_leader',
  'few_replicas',
  'one_replica',
  'node_down',
  'clock_skew',
  'memory',
  'disk',
];
/** Problems that affect every node count for each. */
export const isOfChosenNode = ({ code, node = hello.value?.node }: Problem): boolean =>
  chosenNode.value === null || chosenNode.value === node || aboutCluster.includes(code);

/** The header shows these whichever node is chosen, so that no problem is hidden. */
export const allProblems = computed(() => mergeFailures(health.value?.value.problems ?? []));

let unfollow = () => {};

export function followHealth(): void {
  leaveHealth();
  const now = watchOne<Health>({ what: 'health', node: '*' });
  watched.value = now;
  const stop = now.picture.subscribe(picture => {
    if (!picture) return;
    noteActivities(picture.value.activities);
    const last = samples.peek().at(-1);
    if (last && last.at >= picture.at) return;
    samples.value = [
      ...samples.peek().filter(one => one.at > picture.at - spanMs),
      sampleOf(picture.at, picture.value.nodes, last),
    ];
  });
  unfollow = () => {
    stop();
    now.drop();
  };
}

export function leaveHealth(): void {
  unfollow();
  unfollow = () => {};
  watched.value = null;
  samples.value = [];
  noteActivities();
}
