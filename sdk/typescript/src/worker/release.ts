import { createHash } from 'node:crypto';
import { readFileSync, realpathSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';

const relativeImport = /\b(?:from|import|require)\s*(?:\(\s*)?['"](\.\.?\/[^'"\n]*)['"]/g;
const endings = ['.ts', '.tsx', '.js', '.json', '/index.ts', '/index.js'];
const lockFiles = ['package-lock.json', 'pnpm-lock.yaml', 'yarn.lock', 'bun.lock'];

/**
 * Hashes a manifest, the files `roots`, all that they import by relative paths, and the nearest lock file.
 * Paths and dates are left out, so that all copies of a program have the same release.
 */
export function releaseOf(manifest: object, roots: readonly string[]): string {
  const hash = createHash('sha256').update(JSON.stringify(manifest, withoutDefault));
  const files = new Set(roots.flatMap(findModule));
  const locks = new Set([...files].flatMap(findLockFile));
  // The loop also visits the files that it adds.
  for (const file of files) {
    const text = readFileSync(file, 'utf8');
    hash.update(`\0${text}`);
    for (const [, path] of text.matchAll(relativeImport)) {
      for (const found of findModule(resolve(dirname(file), path!))) files.add(found);
    }
  }
  for (const lock of locks) hash.update('\0').update(readFileSync(lock));
  return hash.digest('hex').slice(0, 12);
}

/** A schema's default may be computed, and so differ in each process. */
function withoutDefault(key: string, value: unknown): unknown {
  return key === 'default' ? undefined : value;
}

function findModule(path: string): string[] {
  const found = [path, path.replace(/\.([cm]?)js$/, '.$1ts'), ...endings.map(ending => path + ending)].find(isFile);
  return found ? [realpathSync(found)] : [];
}

function findLockFile(path: string): string[] {
  const folder = dirname(path);
  const found = lockFiles.map(name => join(folder, name)).filter(isFile);
  return found.length > 0 || folder === path ? found : findLockFile(folder);
}

function isFile(path: string): boolean {
  try {
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
