// Tracks which handler is running, so that a client can refuse calls that would deadlock or be repeated.

import { AsyncLocalStorage } from 'node:async_hooks';
import type { Site } from './strict.js';

export interface Scope extends Site {
  readonly of: 'turn' | 'query' | 'workflow';
  readonly isOpen: boolean;
  readonly traceparent?: string;
}

const acrossAwaits = new AsyncLocalStorage<Scope>();
let running: Scope | undefined;

export function currentScope(): Scope | undefined {
  const scope = running ?? acrossAwaits.getStore();
  return scope?.isOpen ? scope : undefined;
}

export function setScope(scope: Scope | undefined): void {
  running = scope;
}

/** On Node 20, `AsyncLocalStorage` slows down all promises after its first use. So only code that awaits gets it. */
export function runInScope<T>(scope: Scope, awaits: boolean, code: () => T): T {
  if (awaits) return acrossAwaits.run(scope, code);
  const outer = running;
  running = scope;
  try {
    return code();
  } finally {
    running = outer;
  }
}
