// Tracks which handler is running, so that a client can refuse calls that would deadlock or be repeated.

import { AsyncLocalStorage } from 'node:async_hooks';
import { sharedByCopies } from './copies.js';

export interface Scope {
  readonly of: 'turn' | 'query' | 'workflow';
  readonly isOpen: boolean;
  readonly traceparent?: string;
  /** Is called for a value that would come back changed. Returns true to convert it instead of throwing. */
  acceptsChange?(text: string): boolean;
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
