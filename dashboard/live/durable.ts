// The durable actors and workflows of the whole cluster, or of the chosen node.

import { useEffect, useMemo } from 'preact/hooks';
import { address } from '../app/router';
import { nodeChoice } from '../app/scope';
import { nodeNames } from './health';
import { type Polled, usePath } from './polled';
import type { Failure } from './protocol';
import { hello } from './socket';
import { watchRows } from './stores';

export interface Count {
  count: number;
  /** False if there may be more. */
  exact: boolean;
}

export interface RunSummary {
  state: string;
  started_at: number | null;
  ended_at?: number | null;
  step_count?: number;
  failure: string | null;
}

export interface DurableActor {
  name: string;
  awake: boolean;
  waiting: number;
  last_turn_at: number | null;
  failures: number;
  state_bytes: number | null;
}

export interface ListedActor extends DurableActor {
  node: string;
  run?: RunSummary;
}

export interface ActorPage {
  actors: ListedActor[];
  next: string | null;
  /** False if a leader did not answer. */
  complete: boolean;
}

export const pageSize = 200;

/** The node reads a `+` as a plus, not as a space. */
export const inScope = (path: string, query: Record<string, string> = {}): string =>
  `${path}?${new URLSearchParams({ ...query, node: nodeChoice.value }).toString().replaceAll('+', '%20')}`;

/** The name after which the page in the address begins. */
export function afterIn(prefix: string): string {
  const after = address.value.query.get('after');
  return after?.startsWith(prefix) ? after : '';
}

let awake = 0;
export function noteAwakeActors(count: number): void {
  awake = count;
}
/** A list makes the nodes read every awake actor: with 50,000, asking every 2 s took 3 % of a core. */
export const listInterval = (): number => Math.min(Math.max(2000, awake / 6), 10_000);

/** A null prefix asks for nothing. */
export const useActors = (prefix: string | null, query: Record<string, string>): Polled<ActorPage> =>
  usePath<ActorPage>(
    prefix === null
      ? null
      : inScope('/api/actors/list', { prefix, after: afterIn(prefix), count: `${pageSize}`, ...query }),
    listInterval,
  ).answer.value;

/** Returns a function that finds the failure of an actor by its path, on whichever node it runs. */
export function useFailures(): (path: string) => Failure | undefined {
  const scopes = hello.value?.clustered ? nodeNames.value.map(node => ({ node })) : [{}];
  const all = useMemo(
    () => scopes.map(scope => watchRows<Failure>({ what: 'failures', ...scope })),
    [JSON.stringify(scopes)],
  );
  useEffect(
    () => () => {
      for (const one of all) one.drop();
    },
    [all],
  );
  const known = all.map(one => (one.error.value ? undefined : one.picture.value?.value.rows));
  return path => known.find(rows => rows?.has(path))?.get(path);
}

/** The node's own actors take no messages from users. `name` is that of an actor or a kind. */
export const isInternal = (name: string): boolean => /^amq\.(mqtt|link)(\/|$)/.test(name);
