// Reads the variables of a workflow that one of its functions has captured.

import { type Scope, scopesOf } from '../inspector.js';
import type { UserFunction } from '../source-lines.js';

const outerScopes = new WeakMap<UserFunction, string[]>();

/**
 * Returns the variables of `code`, without those of a module and those that `workflow` has captured itself.
 * Returns `undefined` if the inspector does not show them.
 */
export function variablesOf(code: UserFunction, workflow: UserFunction): Map<string, unknown> | undefined {
  const outer = outerScopes.get(workflow) ?? localScopesOf(workflow)?.map(signatureOf) ?? [];
  outerScopes.set(workflow, outer);
  const scopes = localScopesOf(code);
  if (!scopes) return undefined;
  const firstOwn = scopes.findIndex((scope, depth) => signatureOf(scope) !== outer[depth]);
  return new Map(firstOwn < 0 ? [] : scopes.slice(firstOwn).flatMap(({ object }) => Object.entries(object)));
}

/** The inspector gives a scope no identity. */
function signatureOf({ description, object }: Scope): string {
  return `${description} ${Object.keys(object)}`;
}

/** Returns the scopes of functions and blocks, the outermost first. Returns `undefined` without an inspector. */
function localScopesOf(code: UserFunction): Scope[] | undefined {
  return scopesOf(code)
    ?.filter(({ description }) => /^(Closure|Block|Catch)/.test(description))
    .reverse();
}
