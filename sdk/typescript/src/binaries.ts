// Finds the native programs, which this package does not contain.

import { spawnSync } from 'node:child_process';
import { accessSync, closeSync, constants, openSync, readSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { delimiter, dirname, join, resolve } from 'node:path';
import { ownFile } from './own-file.js';

export type Binary = 'posthornd' | 'posthorn';

const platformPackage = `@posthorn/${process.platform}-${process.arch}`;
const platformFile = `posthorn-${process.platform}-${process.arch}-*.tgz`;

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

type PlatformBuild = { folder?: string; failure?: string };
let platformBuild: PlatformBuild | undefined;

/** npm also installs the platform package where glibc is too old, so this starts a program once. */
function tryPlatformPackage(): PlatformBuild {
  let folder: string;
  try {
    folder = join(dirname(createRequire(ownFile).resolve(`${platformPackage}/package.json`)), 'bin');
  } catch {
    return {};
  }
  const { status, signal, error, stderr } = spawnSync(join(folder, 'posthornd'), ['--version'], { encoding: 'utf8' });
  if (status === 0) return { folder };
  return { failure: error?.message || stderr.split('\n')[0] || signal || `exit code ${status}` };
}

function notFound(name: Binary, { failure }: PlatformBuild): Error {
  const onLinux = failure
    ? `${platformPackage} does not run on this system (${failure}), so`
    : `install the file ${platformFile}, or set POSTHORND to the path of posthornd. If this system has no build,`;
  const advice = process.platform === 'linux' ? onLinux : 'it runs only on Linux, so';
  return new Error(
    `cannot find the native program ${name}: ${advice} start a node in a container or on another host, ` +
      "and run your program with POSTHORN_URL=ws://HOST:5672. See Posthorn's docs/start/installing.md",
  );
}

/** Returns the path of a program: by POSTHORND, from the platform package, or from the PATH. Throws if there is none. */
export function findBinary(name: Binary, { POSTHORND, PATH = '' }: NodeJS.ProcessEnv = process.env): string {
  platformBuild ??= tryPlatformPackage();
  const folders = [platformBuild.folder ?? '', ...PATH.split(delimiter)].filter(Boolean);
  if (POSTHORND) {
    if (!isProgram(POSTHORND)) throw new Error(`POSTHORND is '${POSTHORND}', which is not an executable file`);
    if (name === 'posthornd') return resolve(POSTHORND);
    // The second folder is that of a build directory.
    folders.unshift(dirname(POSTHORND), join(dirname(POSTHORND), '..', 'cli'));
  }
  const found = folders.map(folder => resolve(folder, name)).find(path => isProgram(path) && !startsNodeJs(path));
  if (!found) throw notFound(name, platformBuild);
  return found;
}
