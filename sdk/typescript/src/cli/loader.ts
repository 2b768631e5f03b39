// Module hooks that remove the types from TypeScript. Every line keeps its number, so stack traces need no source map.
// They wait for nothing, so they work both as synchronous and as asynchronous hooks.

import { readFileSync } from 'node:fs';
import { createRequire, type InitializeHook, type LoadHook, type ResolveHook } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { findDroppedCode } from './dropped-code.js';
import { report, versionOf } from './reports.js';

const { transform }: typeof import('sucrase') = createRequire(import.meta.url)('sucrase');
const ownFolder = new URL('..', import.meta.url).href;
let reports = false;

const isUserFile = (url: string): boolean =>
  url.startsWith('file:') && !url.includes('/node_modules/') && !url.startsWith(ownFolder);

/** Returns whether the file exists. `posthorn dev` also watches one that does not. */
function watch(file: string): boolean {
  const version = versionOf(file);
  if (reports) report({ file, version });
  return version !== '';
}

function withoutTypes(source: string, file: string): string {
  try {
    const dropped = findDroppedCode(source);
    if (dropped) throw Object.assign(new Error(dropped.message), { pos: dropped.offset });
    return transform(source, { transforms: ['typescript'], disableESTransforms: true }).code;
  } catch (cause) {
    const { message, pos } = cause as Error & { pos?: number };
    const lines = source.slice(0, pos).split('\n');
    const error = new SyntaxError(message.replace(/ \(\d+:\d+\)$/, ''));
    error.stack = `${error}\n    at ${file}${pos === undefined ? '' : `:${lines.length}:${lines.at(-1)!.length + 1}`}`;
    throw error;
  }
}

export const initialize: InitializeHook<boolean> = isWatched => {
  reports = isWatched;
};

/** TypeScript projects also import `./stock.ts` as `./stock.js` or `./stock`. */
export const resolve: ResolveHook = (specifier, context, next) => {
  if (!/^\.\.?(\/|$)/.test(specifier) || !isUserFile(context.parentURL ?? '')) return next(specifier, context);
  const named = fileURLToPath(new URL(specifier, context.parentURL));
  const found = [named, named.replace(/\.(m?)js$/, '.$1ts'), `${named}.ts`, `${named}/index.ts`].find(watch);
  return next(found && found !== named ? pathToFileURL(found).href : specifier, context);
};

export const load: LoadHook = (url, context, next) => {
  if (!isUserFile(url)) return next(url, context);
  const file = fileURLToPath(url);
  watch(file);
  if (!/\.m?ts$/.test(file)) return next(url, context);
  return { format: 'module', source: withoutTypes(readFileSync(file, 'utf8'), file), shortCircuit: true };
};
