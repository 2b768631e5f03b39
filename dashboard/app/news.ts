// When the node comes back as another process, one line says since when, and what is different.

import { signal } from '@preact/signals';
import { health } from '../live/health';
import type { Health, Hello } from '../live/protocol';
import { connection, heardAt, hello } from '../live/socket';
import { counted, duration, printable, time } from '../parts/words';
import { ask } from './api';
import { isUtc } from './settings';

export const news = signal('');
export const isNews = signal(false);

let before: Hello | null = null;
let assets = '';
/** The connection was lost at this time, by the node's clock. */
let lostAt = 0;

export function startNews(): void {
  let ahead = 0;
  heardAt.subscribe(at => {
    if (at) ahead = at - Date.now();
  });
  connection.subscribe(({ state, since }) => {
    if (state === 'lost') lostAt = since + ahead;
  });
  hello.subscribe(now => {
    if (!now) return;
    if (assets && now.assets !== assets) offerReload();
    assets ||= now.assets;
    if (before && before.started_at !== now.started_at) void tellRestart(before, now, health.peek()?.value);
    before = now;
  });
}

async function tellRestart(last: Hello, now: Hello, old: Health | undefined): Promise<void> {
  const away = lostAt ? `, after being down for ${duration(Math.max(1000, now.started_at - lostAt))}` : '';
  const start = `The node restarted at ${time(now.started_at, isUtc.value)}${away}.`;
  news.value = start;
  isNews.value = true;
  if (!old) return;
  const [why, fresh] = await Promise.all([reasonOfStart(last.started_at), healthSince(now.started_at)]);
  const changes = [change(fresh.queues - old.queues, 'queue'), change(fresh.ready - old.ready, 'message')];
  const changed = changes.filter(Boolean).join(', ') || 'no change in the number of queues and messages';
  news.value = `${start}${why && ` Why: ${printable(why)}.`} Since then: ${changed}.`;
}

const change = (by: number, what: string) => (by ? `${counted(Math.abs(by), what)} ${by > 0 ? 'more' : 'fewer'}` : '');

function healthSince(at: number): Promise<Health> {
  return new Promise(tell => {
    const stop = health.subscribe(picture => {
      if (!picture || picture.at < at) return;
      tell(picture.value);
      queueMicrotask(() => stop());
    });
  });
}

// The event of the start reaches the store a moment after the node answers.
async function reasonOfStart(after: number): Promise<string> {
  const path = `/api/events?count=10000&from=${after + 1}`;
  for (let tries = 0; tries < 20; tries++) {
    const events = await ask<{ kind: string; reason: string }[]>('GET', path).catch(() => []);
    const start = events.find(one => one.kind === 'node_started');
    if (start) return start.reason;
    await new Promise(next => setTimeout(next, 250));
  }
  return '';
}

// Another version of this page is there. It loads by itself where nothing would be lost.
function offerReload(): void {
  const isBusy = document.querySelector('dialog[open], input:focus, textarea:focus') !== null;
  if (!isBusy && connection.value.state === 'open') location.reload();
  else {
    news.value = 'The node has a newer version of this page. Reload it when you are done.';
    isNews.value = true;
  }
}
