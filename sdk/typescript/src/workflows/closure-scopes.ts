// Reads the variables that a function has captured. Only V8's inspector can do that.

import type { Session } from 'node:inspector';
import { createRequire } from 'node:module';
import { runInThisContext } from 'node:vm';
import type { UserFunction } from '../source-lines.js';

/** An element of `[[Scopes]]`. Its object is a copy, in which a variable that is not initialised is `undefined`. */
interface Scope {
  readonly description: string;
  readonly object: Readonly<Record<string, unknown>>;
}

const slot = '__posthornClosure';
const outerScopes = new WeakMap<UserFunction, string[]>();

/**
 * Returns the variables of `code`, without those of a module and those that `workflow` has captured itself.
 * Returns `undefined` if the inspector does not show them.
 */
export function variablesOf(code: UserFunction, workflow: UserFunction): Map<string, unknown> | undefined {
  const outer = outerScopes.get(workflow) ?? scopesOf(workflow)?.map(signatureOf) ?? [];
  outerScopes.set(workflow, outer);
  const scopes = scopesOf(code);
  if (!scopes) return undefined;
  const firstOwn = scopes.findIndex((scope, depth) => signatureOf(scope) !== outer[depth]);
  return new Map(firstOwn < 0 ? [] : scopes.slice(firstOwn).flatMap(({ object }) => Object.entries(object)));
}

/** The inspector gives a scope no identity. */
function signatureOf({ description, object }: Scope): string {
  return `${description} ${Object.keys(object)}`;
}

/** Returns the scopes of functions and blocks, the outermost first. Returns `undefined` without an inspector. */
function scopesOf(code: UserFunction): Scope[] | undefined {
  // The inspector evaluates in the main realm, and a test framework may run the SDK in another.
  const main: object = runInThisContext('globalThis');
  const exchange = { code, scopes: undefined as ArrayLike<Scope> | undefined };
  let session: Session | undefined;
  try {
    Reflect.set(main, slot, exchange);
    session = new (createRequire(process.execPath)('node:inspector').Session)() as Session;
    session.connect();
    fetchScopes(session);
  } catch {
    return undefined;
  } finally {
    session?.disconnect();
    Reflect.deleteProperty(main, slot);
  }
  if (!exchange.scopes) return undefined;
  return Array.from(exchange.scopes)
    .filter(({ description }) => /^(Closure|Block|Catch)/.test(description))
    .reverse();
}

// A session in the same thread opens no port, and answers before `post` returns.
function fetchScopes(session: Session): void {
  session.post('Runtime.evaluate', { expression: `${slot}.code`, silent: true }, (_, found) => {
    session.post('Runtime.getProperties', { objectId: found?.result.objectId ?? '', ownProperties: true }, (_, all) => {
      const objectId = all?.internalProperties?.find(one => one.name === '[[Scopes]]')?.value?.objectId;
      const functionDeclaration = `function () { ${slot}.scopes = this; }`;
      if (objectId) session.post('Runtime.callFunctionOn', { objectId, functionDeclaration, silent: true });
    });
  });
}
