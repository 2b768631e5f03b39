// Looks through a queue, from its oldest message on, for messages that a filter means, some at a time. Nothing is taken, delivered or counted.

import { type Signal, signal } from '@preact/signals';
import { useEffect, useMemo } from 'preact/hooks';
import { ApiError, ask, reasonOf } from '../app/api';
import type { Message } from './message';
import { refreshCount } from './polled';

export interface Scan {
  found: Message[];
  read: number;
  isRunning: boolean;
  /** The end of the queue was reached. */
  isDone: boolean;
  error: { status: number; reason: string } | null;
}

export interface Scanner {
  state: Signal<Scan>;
  /** Looks for as many more. */
  goOn(): void;
  stop(): void;
}

interface Found {
  messages: Message[];
  read: number;
  /** Where to go on; null: all were looked at. */
  next: number | null;
}

const foundAtOnce = 100;

export function useScan(path: string, filter: string): Scanner {
  const scanner = useMemo(() => makeScanner(path, filter), [path, filter, refreshCount.value]);
  useEffect(() => {
    if (filter) scanner.goOn();
    return scanner.stop;
  }, [scanner]);
  return scanner;
}

function makeScanner(path: string, filter: string): Scanner {
  const state = signal<Scan>({ found: [], read: 0, isRunning: false, isDone: false, error: null });
  let next = 0;
  let abort: AbortController | null = null;

  async function goOn(): Promise<void> {
    if (abort) return;
    const mine = new AbortController();
    abort = mine;
    const wanted = state.value.found.length + foundAtOnce;
    state.value = { ...state.value, isRunning: true, error: null };
    try {
      while (!mine.signal.aborted && state.value.found.length < wanted && !state.value.isDone) {
        const query = new URLSearchParams({ from: `${next}`, count: `${foundAtOnce}`, filter });
        const some = await ask<Found>('GET', `${path}?${query.toString().replaceAll('+', '%20')}`, undefined, {
          signal: mine.signal,
        });
        next = some.next ?? next;
        state.value = {
          ...state.value,
          found: [...state.value.found, ...some.messages],
          read: state.value.read + some.read,
          isDone: some.next === null,
        };
      }
    } catch (error) {
      if (!mine.signal.aborted) {
        const status = error instanceof ApiError ? error.status : 0;
        state.value = { ...state.value, error: { status, reason: reasonOf(error) } };
      }
    }
    if (abort === mine) abort = null;
    state.value = { ...state.value, isRunning: false };
  }

  return {
    state,
    goOn: () => void goOn(),
    stop() {
      abort?.abort();
      abort = null;
    },
  };
}
