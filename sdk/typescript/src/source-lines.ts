// Finds the user's file and line for the report of a mistake. Nothing here runs for a turn or step that succeeds,
// unless its run continues as new.

import { findSourceMap } from 'node:module';
import { fileURLToPath } from 'node:url';
import { inspect } from 'node:util';
import { positionOf } from './inspector.js';
import { ownFile } from './own-file.js';

export type UserFunction = (...args: never) => unknown;

// In a bundle, the SDK has no folder of its own, and its frames cannot be told from the user's.
const ownUrl = /^(file:.*\/)own-file\.[jt]s$/.exec(ownFile)?.[1];
export const ownFolders = ownUrl ? [ownUrl, fileURLToPath(ownUrl)] : [];
const summarySizeMax = 1000;
const stackDepth = 24;
const definitions = new WeakMap<UserFunction, string | undefined>();

/** Returns an error with the user's part of its stack. If that is empty, it names `origin`, a line or a function. */
export function describeError(error: unknown, origin?: string | UserFunction): string {
  const cause = error instanceof Error && error.cause !== undefined ? ` (cause: ${summaryOf(error.cause)})` : '';
  const frames = error instanceof Error ? userFrames(error) : [];
  const summary = summaryOf(error) + cause;
  if (frames.some(frame => !frame.includes('node_modules'))) return [summary, ...frames].join('\n');
  return withLine([summary, ...frames].join('\n'), typeof origin === 'function' ? lineOfFunction(origin) : origin);
}

export function withLine(text: string, line: string | undefined): string {
  return line ? `${text}\n    at ${line}` : text;
}

/** Makes an error whose stack reaches the user's code. By default, it would end among the SDK's own frames. */
export function withDeepStack<E extends Error>(make: () => E): E {
  const limit = Error.stackTraceLimit;
  Reflect.set(Error, 'stackTraceLimit', Math.max(limit, stackDepth));
  try {
    return make();
  } finally {
    Reflect.set(Error, 'stackTraceLimit', limit);
  }
}

/** Returns `file:line:column` of the user's code that is running, or that made `error`. */
export function lineOfCaller(error = new Error()): string | undefined {
  const frames = userFrames(error);
  return lineOfFrame(frames.find(one => !one.includes('node_modules')) ?? frames[0]);
}

/** Returns `file:line:column` of a function's definition. It starts V8's debugger, once for each function object. */
export function lineOfFunction(code: UserFunction): string | undefined {
  if (!definitions.has(code)) {
    const position = positionOf(code);
    definitions.set(code, position && originalLine(position.url, position));
  }
  return definitions.get(code);
}

function summaryOf(error: unknown): string {
  return (error instanceof Error ? `${error.name}: ${error.message}` : inspect(error)).slice(0, summarySizeMax);
}

function userFrames(error: Error): string[] {
  return String(error.stack)
    .split('\n')
    .filter(line => /^\s+at .*:\d+:\d+\)?$/.test(line) && !/[ (]node:|node_modules[\\/]ws[\\/]/.test(line))
    .filter(line => !ownFolders.some(folder => line.includes(folder)));
}

function lineOfFrame(frame: string | undefined): string | undefined {
  const match = frame && /\((.*)\)$|at (?:async )?(.*)$/.exec(frame);
  return match ? pathOf((match[1] ?? match[2])!) : undefined;
}

function pathOf(url: string): string {
  return url.startsWith('file:') ? fileURLToPath(url.replace(/\?[^:]*/, '')) : url;
}

/** Returns `file:line:column` of a position in a script, through its source map if it has one. */
export function originalLine(
  url: string,
  { lineNumber, columnNumber = 0 }: { lineNumber: number; columnNumber?: number | undefined },
): string {
  const entry = findSourceMap(url)?.findEntry(lineNumber, columnNumber);
  if (!entry || !('originalSource' in entry)) return `${pathOf(url)}:${lineNumber + 1}:${columnNumber + 1}`;
  return `${pathOf(entry.originalSource)}:${entry.originalLine + 1}:${entry.originalColumn + 1}`;
}
