import { createReadStream } from 'node:fs';
import { checkNoOthers, checkStrictOption } from '../arguments.js';
import type { Client } from '../client/client.js';
import { checkCode } from '../code-check/check-code.js';
import { type HookOptions, Hooks } from '../hooks.js';
import type { Kind } from '../kind.js';
import { logToStderr } from '../log.js';
import { ownKind } from '../own-kind.js';
import { WorkflowKind } from '../workflows/workflow-kind.js';
import { type ExportedRun, isOpen, readExport } from './exported-runs.js';
import { openRuns } from './open-runs.js';
import { checkReplay } from './replay.js';
import { DeployReport, oneLine, type VersionUse } from './report.js';

/** A client or a test node stands for its open runs. The file `-` is the standard input. */
export type RunSource = Client | { file: string } | { text: string };

export interface CheckOptions extends HookOptions {
  /** Every service is strict, so this does nothing. `false` is an error. */
  strict?: boolean;
}

/**
 * Replays runs against the workflows among `kinds`, and lists those that would stop. It runs no step, and registers no release.
 *
 * @example
 * const report = await checkRuns([order], { file: 'runs.jsonl' });
 * assert.ok(report.passed, report.text);
 */
export async function checkRuns(
  kinds: readonly Kind[],
  source: RunSource,
  options: CheckOptions = {},
): Promise<DeployReport> {
  const { strict, hooks, ...others } = options;
  checkNoOthers(others, 'checkRuns');
  checkStrictOption(strict);
  const checker = new Checker(kinds, Hooks.of(options, logToStderr));
  try {
    if (checker.workflows.size === 0) throw new Error('the code has no workflow to check');
    const runs = 'search' in source ? openRuns(source, checker.workflows.keys()) : readExport(linesOf(source));
    for await (const run of runs) await checker.add(run);
  } catch (error) {
    return checker.finish((error as Error).message);
  }
  return checker.finish();
}

/** Returns a line for each mistake that a worker would refuse at its start. */
export function refusalsOf(kinds: readonly Kind[]): string[] {
  return [...checkCode(kinds, logToStderr).values()].flatMap(text => text.split(/\n(?! )/)).map(oneLine);
}

async function* linesOf(source: Exclude<RunSource, Client>): AsyncGenerator<string> {
  if ('text' in source) return yield* source.text.split('\n');
  const input = source.file === '-' ? process.stdin : createReadStream(source.file);
  // `readline` would read far ahead of the replays.
  let rest = '';
  for await (const piece of input.setEncoding('utf8') as AsyncIterable<string>) {
    const lines = piece.split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop()!;
    yield* lines;
  }
  yield rest;
}

class Checker {
  readonly workflows = new Map<string, WorkflowKind>();
  readonly #report = new DeployReport();
  readonly #versions = new Map<string, VersionUse>();

  constructor(
    kinds: readonly Kind[],
    private readonly hooks: Hooks | undefined,
  ) {
    for (const kind of kinds.map(ownKind)) if (kind instanceof WorkflowKind) this.workflows.set(kind.name, kind);
    this.#report.refused = refusalsOf(kinds);
  }

  async add(run: ExportedRun): Promise<void> {
    const skip = (reason: string) => void this.#report.unchecked.push({ run: run.name, reason });
    const kind = run.name.slice(0, run.name.indexOf('/'));
    const workflow = this.workflows.get(kind);
    if ('error' in run) return skip(`it could not be read: ${run.error}`);
    if (!workflow) return skip(`the code has no workflow '${kind}'`);
    if (typeof run.entries[0]?.json !== 'string')
      return skip('it is a run of a C++ program: check it with that program');
    const { stopReason, warnings, versions } = await checkReplay(workflow, run, this.hooks);
    if (isOpen(run)) for (const [change, version] of versions) this.#count(kind, change, version);
    const findingOf = (reason: string) => ({ run: run.name, reason: oneLine(reason) });
    if (stopReason !== undefined) return void this.#report.stopping.push(findingOf(stopReason));
    this.#report.passedCount++;
    this.#report.warnings.push(...warnings.map(findingOf));
  }

  finish(failure?: string): DeployReport {
    this.#report.failure = failure;
    this.#report.versions = [...this.#versions.keys()].sort().map(key => this.#versions.get(key)!);
    return this.#report;
  }

  #count(workflow: string, change: string, version: number): void {
    const key = [workflow, change, String(version).padStart(16)].join('\0');
    this.#versions.set(key, { workflow, change, version, runs: (this.#versions.get(key)?.runs ?? 0) + 1 });
  }
}
