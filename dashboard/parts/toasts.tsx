// A line at the foot says what came of an order.

import { signal } from '@preact/signals';
import type { ComponentChildren } from 'preact';

interface Toast {
  id: number;
  text: string;
  isFault: boolean;
  /** Buttons beside the text. A line with some stays for a minute. */
  acts?: ComponentChildren;
  /** It tells of work that goes on, and stays until another line with its id takes its place. */
  isBusy?: boolean;
}

const toasts = signal<Toast[]>([]);
let nextId = 1;

export function showLine(line: Toast): void {
  const all = toasts.value;
  toasts.value = all.some(one => one.id === line.id)
    ? all.map(one => (one.id === line.id ? line : one))
    : [...all.filter((one, index) => one.isBusy || index >= all.length - 2), line];
  if (!line.isFault && !line.isBusy) window.setTimeout(() => dropLine(line.id), line.acts ? 60_000 : 8000);
}

export function say(text: string, isFault = false): void {
  if (text !== '') showLine({ id: nextId++, text, isFault });
}

export function dropLine(id: number): void {
  toasts.value = toasts.value.filter(one => one.id !== id);
}

export function Toasts() {
  return (
    <div class="toasts" role="status">
      {toasts.value.map(({ id, text, isFault, acts, isBusy }) => (
        <p key={id} class={isFault ? 'bad' : ''}>
          <span aria-live={isBusy ? 'off' : undefined}>{text}</span>
          {acts}
          {!isBusy && (
            <button type="button" class="quiet" aria-label="Dismiss" onClick={() => dropLine(id)}>
              ×
            </button>
          )}
        </p>
      ))}
    </div>
  );
}
