import { isAbsolute } from 'node:path';
import { pathToFileURL } from 'node:url';

/** The URL of this file, or of the bundle that contains it. `import.meta` would not compile to CommonJS. */
export const ownFile: string = urlOf(fileOfThisCode() ?? process.argv[1] ?? process.execPath);

function fileOfThisCode(): string | undefined {
  const { prepareStackTrace, stackTraceLimit } = Error;
  Reflect.set(Error, 'prepareStackTrace', (_: Error, frames: NodeJS.CallSite[]) => frames);
  Reflect.set(Error, 'stackTraceLimit', 1);
  const frames: unknown = new Error().stack;
  Reflect.set(Error, 'prepareStackTrace', prepareStackTrace);
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  const file: string | undefined = Array.isArray(frames) ? frames[0]?.getFileName() : undefined;
  return file && (file.startsWith('file:') || isAbsolute(file)) ? file : undefined;
}

function urlOf(file: string): string {
  return file.startsWith('file:') ? file : pathToFileURL(file).href;
}
