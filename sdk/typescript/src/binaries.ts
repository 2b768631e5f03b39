// Finds the native programs, which this package does not contain.

import { accessSync, closeSync, constants, openSync, readSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { delimiter, dirname, join, resolve } from 'node:path';

export type Binary = 'posthornd' | 'posthorn';

const platformPackage = `@posthorn/${process.platform}-${process.arch}`;

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

/** The command of this package is also called `posthorn`. It is a Node.js script, or a shim that starts one. */
function startsNodeJs(path: string): boolean {
  const head = Buffer.alloc(4096);
  const file = openSync(path, 'r');
  try {
    const text = head.toString('latin1', 0, readSync(file, head));
    return text.startsWith('#!') && /^#!.*\bnode\b|\bexec "?(\S*\/)?node"? /.test(text);
  } finally {
    closeSync(file);
  }
}

function platformFolders(): string[] {
  try {
    return [join(dirname(createRequire(import.meta.url).resolve(`${platformPackage}/package.json`)), 'bin')];
  } catch {
    return [];
  }
}

function notFound(name: Binary): Error {
  const advice =
    process.platform === 'linux'
      ? 'install Posthorn, or set POSTHORND to the path of posthornd'
      : 'it runs only on Linux, so start a node in a container or on another host, and set POSTHORN_URL';
  return new Error(`cannot find the native program ${name}: ${advice}`);
}

/** Returns the path of a program: by POSTHORND, from the platform package, or from the PATH. Throws if there is none. */
export function findBinary(name: Binary, { POSTHORND, PATH = '' }: NodeJS.ProcessEnv = process.env): string {
  const folders = [...platformFolders(), ...PATH.split(delimiter).filter(Boolean)];
  if (POSTHORND) {
    if (!isProgram(POSTHORND)) throw new Error(`POSTHORND is '${POSTHORND}', which is not an executable file`);
    if (name === 'posthornd') return resolve(POSTHORND);
    // The second folder is that of a build directory.
    folders.unshift(dirname(POSTHORND), join(dirname(POSTHORND), '..', 'cli'));
  }
  const found = folders.map(folder => resolve(folder, name)).find(path => isProgram(path) && !startsNodeJs(path));
  if (!found) throw notFound(name);
  return found;
}
