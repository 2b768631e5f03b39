// The one WebSocket of this tab. Who wants to see something calls want(), and drops it when it leaves the screen.

import { computed, signal } from '@preact/signals';
import { checkSession } from '../app/api';
import { me } from '../app/session';
import type { CellFrame, Frame, Hello, Want } from './protocol';
import { readCells } from './rows';

export type Connection = 'connecting' | 'open' | 'lost';

/** Whether the node is heard, and since when it is not. `heardAt` is the time of the last picture. */
export const connection = signal<{ state: Connection; since: number }>({ state: 'connecting', since: Date.now() });
export const heardAt = signal(0);
/** Orders can be given. While the first connection is made, it is taken for granted. */
export const isOnline = computed(() => connection.value.state !== 'lost');
export const hello = signal<Hello | null>(null);

export interface Listener {
  frame(frame: Frame): void;
  cells?(frame: CellFrame): void;
}

interface Wanted {
  want: Want;
  listener: Listener;
}

const wanted = new Map<number, Wanted>();
let socket: WebSocket | null = null;
let nextId = 1;
let attempt = 0;
let retry = 0;

/** Asks for a picture and its changes. The answer ends it. */
export function want(ask: Want, listener: Listener): () => void {
  const id = nextId++;
  wanted.set(id, { want: ask, listener });
  send({ op: 'want', id, ...ask });
  return () => {
    if (wanted.delete(id)) send({ op: 'drop', id });
  };
}

function send(message: object): void {
  if (socket?.readyState === WebSocket.OPEN) socket.send(JSON.stringify(message));
}

/** Opens the socket, and opens it again for as long as the page lives. */
export function connect(): void {
  disconnect();
  const address = new URL('/live', location.href);
  address.protocol = address.protocol === 'https:' ? 'wss:' : 'ws:';
  const opened = new WebSocket(address, 'posthorn.live.1');
  opened.binaryType = 'arraybuffer';
  socket = opened;
  opened.onopen = () => {
    attempt = 0;
    connection.value = { state: 'open', since: Date.now() };
    for (const [id, { want: ask }] of wanted) send({ op: 'want', id, ...ask });
    if (document.hidden) send({ op: 'pause' });
  };
  opened.onmessage = event => hear(event.data);
  opened.onclose = ({ reason }) => {
    if (socket !== opened) return;
    // A token may expire while the socket is down, and a refused handshake gives no reason.
    if (reason === 'signed out' || me.value?.isExternal) void checkSession();
    socket = null;
    if (connection.value.state !== 'lost') connection.value = { state: 'lost', since: Date.now() };
    const wait = Math.min(5000, 250 * 2 ** attempt++) * (0.75 + Math.random() / 2);
    retry = window.setTimeout(connect, wait);
  };
}

export function disconnect(): void {
  window.clearTimeout(retry);
  const old = socket;
  socket = null;
  old?.close();
}

function hear(data: string | ArrayBuffer): void {
  if (typeof data !== 'string') {
    const frame = readCells(data);
    wanted.get(frame.id)?.listener.cells?.(frame);
    send({ op: 'got', id: frame.id, seq: frame.seq });
    return;
  }
  const message = JSON.parse(data) as Frame | Hello;
  if ('op' in message) {
    hello.value = message;
    return;
  }
  if (message.at) heardAt.value = message.at;
  wanted.get(message.id)?.listener.frame(message);
  if (message.seq !== undefined) send({ op: 'got', id: message.id, seq: message.seq });
}

document.addEventListener('visibilitychange', () => {
  if (document.hidden) send({ op: 'pause' });
  else for (const [id, { want: ask }] of wanted) send({ op: 'want', id, ...ask });
});
