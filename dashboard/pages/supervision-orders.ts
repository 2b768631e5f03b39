// Orders to one actor, and what came of them in words.

import { apiPath, ask } from '../app/api';
import type { Actor } from '../live/protocol';
import { counted } from '../parts/words';
import { localPath, queryOf } from '../picture/tree';
import { nameOf } from '../picture/troubles';

export type Order = 'restart' | 'kill';

const settleMs = 10_000;
const askEveryMs = 60;

const show = (path: string): Promise<Actor> => ask<Actor>('GET', `/api/actors/show?${queryOf(path)}`);
const later = (ms: number) => new Promise(resolve => setTimeout(resolve, ms));

/** Why an order cannot be given now; null: it can. */
export function whyOff(order: Order, actor: Actor): string | null {
  if (actor.path === '/' && order === 'restart') return 'The root stops only with the node.';
  if (order === 'kill' && (actor.state === 'failed' || actor.state === 'stopped')) {
    return 'It does not run, so there is nothing to kill. Restart starts it again.';
  }
  if (actor.state === 'stopping') return 'It is already stopping.';
  return null;
}

/** How many consumers a queue has; null: it is no queue. */
export async function consumersOf(path: string): Promise<number | null> {
  const queue = /^\/vhosts\/([^/]+)\/queues\/([^/]+)$/.exec(localPath(path));
  if (!queue) return null;
  const names = queue.slice(1).map(name => decodeURIComponent(name as string));
  return ask<{ consumers: number }>('GET', apiPath('queues', ...names)).then(
    answer => answer.consumers,
    () => null,
  );
}

/** Gives the order, waits for what follows, and tells it. */
export async function giveOrder(
  order: Order,
  path: string,
  readConsumers: () => Promise<number | null>,
): Promise<string> {
  const [before, consumers] = await Promise.all([show(path), readConsumers()]);
  await ask('POST', `/api/actors/${order}?${queryOf(path)}`);
  const deadline = Date.now() + settleMs;
  let now: Actor | null = before;
  while (Date.now() < deadline) {
    now = await show(path).catch(() => null);
    if (!now || isSettled(before, now)) break;
    await later(askEveryMs);
  }
  return outcome(order, before, now, consumers, await readConsumers());
}

const isSettled = (before: Actor, now: Actor): boolean =>
  now.state === 'failed' ||
  now.state === 'backing_off' ||
  (now.state === 'running' && (now.since !== before.since || now.restarts > before.restarts));

/** "orders was killed; its successor runs, and its 2 consumers noticed nothing" */
export function outcome(
  order: Order,
  before: Actor,
  now: Actor | null,
  consumersBefore: number | null,
  consumersNow: number | null,
): string {
  const name = nameOf(before.path);
  const begin = order === 'kill' ? `${name} was killed` : `${name} was restarted`;
  if (before.kind === 'worker') return `The connection of ${name} was closed.`;
  if (!now) return `${begin}, and was not restarted.`;
  if (now.state === 'failed')
    return `${begin}, and has failed permanently: ${now.last_failure?.reason ?? 'it failed too often'}.`;
  if (now.state === 'backing_off') return `${begin}, and will be retried: ${now.last_failure?.reason ?? 'it failed'}.`;
  if (now.state !== 'running') return `${begin}; it is still ${now.state}.`;
  const runs = order === 'kill' ? ' and has restarted' : ' and is running';
  if (consumersBefore && consumersNow === consumersBefore) {
    return `${begin}${runs}, and its ${counted(consumersBefore, 'consumer')} stayed connected.`;
  }
  if (consumersBefore && consumersNow !== null) {
    return `${begin}${runs}, with ${counted(consumersNow, 'consumer')} instead of ${consumersBefore}.`;
  }
  return `${begin}${runs}.`;
}
