// Tracks which handler is running, so that a client can refuse calls that would deadlock or be repeated.

import { AsyncLocalStorage } from 'node:async_hooks';
import { sharedByCopies } from './copies.js';
import type { Site } from './strict.js';

export interface Scope extends Site {
  readonly of: 'turn' | 'query' | 'workflow';
  readonly isOpen: boolean;
  readonly traceparent?: string;
}

const scopes = sharedByCopies('scopes', () => ({
  acrossAwaits: new AsyncLocalStorage<Scope>(),
  running: undefined as Scope | undefined,
}));

export function currentScope(): Scope | undefined {
  const scope = scopes.running ?? scopes.acrossAwaits.getStore();
  return scope?.isOpen ? scope : undefined;
}

export function setScope(scope: Scope | undefined): void {
  scopes.running = scope;
}

/** On Node 20, `AsyncLocalStorage` slows down all promises after its first use. So only code that awaits gets it. */
export function runInScope<T>(scope: Scope, awaits: boolean, code: () => T): T {
  if (awaits) return scopes.acrossAwaits.run(scope, code);
  const outer = scopes.running;
  scopes.running = scope;
  try {
    return code();
  } finally {
    scopes.running = outer;
  }
}
