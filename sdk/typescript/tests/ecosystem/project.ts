// A temporary project that has installed the package, and some of the libraries in the folder `libraries`.

import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { findBinary } from '#internal/binaries.js';
import { until } from '../real-node.js';

const sdk = fileURLToPath(new URL('../..', import.meta.url));
export const libraries = join(sdk, 'tests/ecosystem/libraries/node_modules');
const page = readFileSync(join(sdk, '../../docs/services/typescript-frameworks.md'), 'utf8');
const recipes = new Map([...page.matchAll(/^```[jt]s (\S+)\n(.*?)^```/gms)].map(match => [match[1]!, match[2]!]));

export interface Program {
  readonly child: ChildProcess;
  /** Its standard output and standard error so far. */
  readonly output: () => string;
  /** Resolves with its exit code or signal. */
  readonly ended: Promise<number | string>;
  printed(text: string): Promise<void>;
}

export class Project {
  readonly folder = mkdtempSync(join(tmpdir(), 'posthorn-project-'));
  readonly #children: ChildProcess[] = [];

  constructor(type: 'module' | 'commonjs', names: string[]) {
    assert.ok(existsSync(libraries), 'run `npm ci` in tests/ecosystem/libraries');
    this.write('package.json', JSON.stringify({ type }));
    for (const name of ['package.json', 'dist'])
      cpSync(join(sdk, name), join(this.folder, 'node_modules/posthorn', name), { recursive: true });
    for (const name of ['acorn', 'sucrase', 'ws']) this.#link(join(sdk, 'node_modules'), name);
    for (const name of names) this.#link(libraries, name);
  }

  write(file: string, text: string): void {
    writeFileSync(join(this.folder, file), text);
  }

  /** Writes these examples of the manual, and returns their names. */
  addRecipes(...files: string[]): string[] {
    for (const file of files) this.write(file, recipes.get(file) ?? assert.fail(`the manual has no ${file}`));
    return files;
  }

  /** Checks the types, and writes JavaScript beside each file. */
  async compile(options: string, files: string[]): Promise<void> {
    const all = `--strict --skipLibCheck --target es2022 --lib es2023 --types node ${options}`.split(' ');
    await this.run([join(libraries, 'typescript/bin/tsc'), ...all, ...files]);
  }

  start(args: string[], variables = {}, command = process.execPath): Program {
    const own = { HOME: this.folder, TMPDIR: this.folder, POSTHORND: findBinary('posthornd') };
    const env = { ...own, DO_NOT_TRACK: '1', DENO_NO_UPDATE_CHECK: '1', NO_COLOR: '1', ...variables };
    const child = spawn(command, args, { cwd: this.folder, env });
    this.#children.push(child);
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', data => (output += data));
    return {
      child,
      output: () => output,
      ended: once(child, 'close').then(([code, signal]) => code ?? signal),
      printed: text =>
        until(() => output.includes(text) || assert.equal(child.exitCode ?? child.signalCode, null, output)),
    };
  }

  /** Returns the output of a program that must succeed. */
  async run(...args: Parameters<Project['start']>): Promise<string> {
    const { ended, output } = this.start(...args);
    assert.equal(await ended, 0, output());
    return output();
  }

  remove(): void {
    for (const child of this.#children) child.kill('SIGKILL');
    rmSync(this.folder, { recursive: true, maxRetries: 5 });
  }

  #link(source: string, name: string): void {
    const path = join(this.folder, 'node_modules', name);
    mkdirSync(dirname(path), { recursive: true });
    symlinkSync(join(source, name), path);
  }
}
