// Reads what only V8's inspector knows about a function: its captured variables and its position.

import type { Debugger, Runtime, Session } from 'node:inspector';
import { createRequire } from 'node:module';
import { runInThisContext } from 'node:vm';

/** The object is a copy, in which a variable that is not initialised is `undefined`. */
export interface Scope {
  readonly description: string;
  readonly object: Readonly<Record<string, unknown>>;
}

export interface Position {
  readonly url: string;
  readonly lineNumber: number;
  readonly columnNumber?: number | undefined;
}

const slot = '__posthornInspected';

/** Returns the scopes of a function, the innermost first. Returns `undefined` without an inspector. */
export function scopesOf(code: object): Scope[] | undefined {
  const scopes = internalValue(code, '[[Scopes]]') as ArrayLike<Scope> | undefined;
  return scopes && Array.from(scopes);
}

/** Returns the function that `bind` has wrapped, and the number of its bound arguments. */
export function targetOf(code: object): { target: object; boundCount: number } | undefined {
  const target = internalValue(code, '[[TargetFunction]]') as object | undefined;
  return target && { target, boundCount: (internalValue(code, '[[BoundArgs]]') as unknown[]).length };
}

/** Returns the start of an arrow function, or of another function's parameters. It starts V8's debugger. */
export function positionOf(code: object): Position | undefined {
  return inspectProperty(code, '[[FunctionLocation]]', (session, { value }) => {
    const location: Debugger.Location = value;
    let position: Position | undefined;
    session.on('Debugger.scriptParsed', ({ params }) => {
      if (params.scriptId === location.scriptId) position = { ...location, url: params.url };
    });
    session.post('Debugger.enable');
    return position;
  });
}

function internalValue(code: object, name: string): unknown {
  return inspectProperty(code, name, (session, { objectId }, exchange) => {
    const functionDeclaration = `function () { ${slot}.value = this; }`;
    session.post('Runtime.callFunctionOn', { objectId, functionDeclaration, silent: true });
    return exchange.value;
  });
}

// A session in the same thread opens no port, and answers before `post` returns.
function inspectProperty<T>(
  code: object,
  name: string,
  read: (session: Session, property: Runtime.RemoteObject, exchange: { value?: unknown }) => T,
): T | undefined {
  // The inspector evaluates in the main realm, and a test framework may run the SDK in another.
  const main: object = runInThisContext('globalThis');
  const exchange = { code, value: undefined };
  let session: Session | undefined;
  let property: Runtime.RemoteObject | undefined;
  try {
    Reflect.set(main, slot, exchange);
    session = new (createRequire(process.execPath)('node:inspector').Session)() as Session;
    session.connect();
    session.post('Runtime.evaluate', { expression: `${slot}.code`, silent: true }, (_, found) => {
      const objectId = found?.result.objectId ?? '';
      session?.post('Runtime.getProperties', { objectId, ownProperties: true }, (_, all) => {
        property = all?.internalProperties?.find(one => one.name === name)?.value;
      });
    });
    return property && read(session, property, exchange);
  } catch {
    // Node can be built or started without the inspector.
    return undefined;
  } finally {
    session?.disconnect();
    Reflect.deleteProperty(main, slot);
  }
}
