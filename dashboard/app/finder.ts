// Finds things for the palette by their names, and what can be done to them: "orders", "/user/work", "empty orders.dead".

import { actorLabel } from '../live/names';
import { supervisionOf } from '../parts/problem';
import { ask } from './api';
import { link } from './link';
import { isAdministrator, isMonitoring, isPolicymaker, may, untilJudged } from './session';

export interface Found {
  kind: string;
  name: string;
  where?: string;
  href: string;
  /** Its page opens a sheet for each of these: see orders.ts. */
  verbs?: (string | false)[];
}

const most = 7;
const orderPattern = /^(publish|empty|move|send back|delete|restart|kill|password)(?: to| of)? +(.+)$/i;
const orderWords: Record<string, string> = { publish: 'publish to', 'send-back': 'send back', password: 'password of' };

export function ordersOfPages(): Found[] {
  const all: [string, string, boolean][] = [
    ['New user', '/access?do=new', isAdministrator.value],
    ['New virtual host', '/access?see=vhosts&do=new', isAdministrator.value],
    ['New policy', '/policies?do=new', isPolicymaker.value],
    ['New shovel', '/links?do=shovel', isPolicymaker.value],
    ['New federation upstream', '/links?do=upstream', isPolicymaker.value],
    ['Import definitions', '/policies?do=import', isAdministrator.value],
    ['Alarm drill', '/events?do=drill', isAdministrator.value],
  ];
  return all.filter(one => one[2]).map(([name, href]) => ({ kind: 'do', name, href }));
}

export async function find(typed: string, signal: AbortSignal): Promise<Found[]> {
  const [, verb, text = typed] = orderPattern.exec(typed) ?? [];
  const things = await findThings(text, signal);
  const orders = things.flatMap(({ verbs = [], ...one }) =>
    verbs
      .filter((each): each is string =>
        verb ? each === verb.toLowerCase().replace(' ', '-') : !!each && (things.length === 1 || one.name === text),
      )
      .map(each => ({
        ...one,
        kind: 'do',
        name: `${orderWords[each] ?? each} ${one.name}`,
        href: `${one.href}${one.href.includes('?') ? '&' : '?'}do=${each}`,
      })),
  );
  return verb ? orders : [...things, ...orders];
}

function verbsOfQueue(vhost: string, name: string, type: string): (string | false)[] {
  const mayTake =
    type !== 'stream' && may('read', vhost, name) && (isAdministrator.value || may('configure', vhost, name));
  return [
    may('write', vhost, 'amq.default') && 'publish',
    ...(mayTake ? ['send-back', 'move', 'empty'] : []),
    may('configure', vhost, name) && 'delete',
  ];
}

async function findThings(text: string, signal: AbortSignal): Promise<Found[]> {
  const read = <T>(isAllowed: boolean, path: string) =>
    isAllowed ? ask<T>('GET', `/api/${path}`, undefined, { signal }).catch(() => undefined) : undefined;
  const name = encodeURIComponent(text);
  const list = (what: string) =>
    read<{ items: { name: string; vhost: string; type: string }[] }>(
      true,
      `${what}?page=1&page_size=${most}&columns=name,vhost,type&name=${name}`,
    );
  const [queues, exchanges, users = [], durable = [], tree = []] = await Promise.all([
    list('queues'),
    list('exchanges'),
    read<{ name: string }[]>(isAdministrator.value, 'users'),
    read<string[]>(
      isMonitoring.value && text.length > 1,
      `actors/names?count=${most}&prefix=${encodeURIComponent(text.replace(/^\/actors\//, ''))}`,
    ),
    read<{ path: string; kind: string }[]>(isMonitoring.value, 'actors?children_max=40'),
  ]);
  await Promise.all(
    (queues?.items ?? []).flatMap(one => [one.name, 'amq.default'].map(each => untilJudged(one.vhost, each))),
  );
  const fits = (one: string) => one.toLowerCase().includes(text.toLowerCase());
  const isPath = text.startsWith('/');
  const verbs = isAdministrator.value ? ['restart', 'kill'] : [];
  return [
    ...(queues?.items ?? [])
      .filter(one => one.type !== 'actor')
      .map(({ name, vhost, type }) => ({
        kind: type === 'stream' ? type : 'queue',
        name,
        where: vhost,
        href: link('queues', vhost, name),
        verbs: verbsOfQueue(vhost, name, type),
      })),
    ...(exchanges?.items ?? []).map(({ name, vhost }) => ({
      kind: 'exchange',
      name,
      where: vhost,
      href: link('exchanges', vhost, name),
    })),
    ...users
      .filter(one => fits(one.name))
      .slice(0, most)
      .map(({ name }) => ({
        kind: 'user',
        name,
        href: `/access?user=${encodeURIComponent(name)}`,
        verbs: ['password', 'delete'],
      })),
    ...durable.map(name => ({
      kind: 'actor',
      name: actorLabel(name),
      href: `/actors?actor=${encodeURIComponent(name)}`,
    })),
    ...tree
      .filter(one => fits(one.path) && (isPath || !['queue', 'durable actor'].includes(one.kind)))
      .slice(0, most)
      .map(({ path }) => ({ kind: 'actor', name: path, href: supervisionOf(path), verbs })),
  ];
}
