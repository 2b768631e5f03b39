import { PosthornError } from '../errors.js';
import { toJson } from '../json.js';
import { type LineSource, lineSizeMax, numberedLines } from '../json-lines.js';
import { fromJson } from '../json-text.js';
import { typesIn } from '../type-trailer.js';
import { restoreTypes, typesOf } from '../value-types.js';
import type { Calls, WaitOptions } from './calls.js';
import type { Requests } from './requests.js';

/** One actor, as a line of an export has it. */
export interface ActorLine<State = unknown> {
  /** `kind/id`. */
  actor: string;
  state: State;
  /** Where the JSON of `state` has dates, bigints and bytes. An import adds those that it gets as such. */
  types?: object | null;
  /** The schema version of `state`. Default: that of the kind. */
  version?: number;
  /** An import ignores it. */
  tag?: string;
  /** The line replaces the actor only if this is its present tag. */
  ifTag?: string;
  /** Replaces all maps of the actor. By default, they stay. */
  maps?: Record<string, Record<string, unknown>>;
  /** The `types` of the maps' values. */
  mapTypes?: Record<string, Record<string, object>>;
  /** Replaces all reminders of the actor. By default, they stay. Times are in milliseconds. */
  reminders?: (LineMessage & { name: string; at?: number; every?: number; cron?: string })[];
  /** The actor gets these in the same commit. They need the option `withMessages`. */
  messages?: LineMessage[];
}

interface LineMessage {
  type: string;
  body?: unknown;
  types?: object | null;
}

export interface ImportOptions extends WaitOptions {
  /** Replaces actors that exist. By default, they are skipped. */
  replace?: boolean;
  /** Reports what would happen, and changes nothing. */
  dryRun?: boolean;
  /** Accepts fields that the kind does not declare. */
  allowUnknownFields?: boolean;
  /** Sends the `messages` of the lines. */
  withMessages?: boolean;
  /** What happens to a reminder whose time has passed. By default, its line is invalid. */
  overdue?: 'fire' | 'drop';
  /** The audit log records it for each replaced actor. */
  reason?: string;
  /** It is called after each batch of lines. */
  onProgress?: (report: ImportReport) => void;
}

export interface ImportFailure {
  /** It counts from 1, and includes blank lines. */
  line: number;
  actor?: string | undefined;
  outcome: 'invalid' | 'conflict' | 'forbidden';
  reason: string;
}

export interface ImportReport {
  created: number;
  replaced: number;
  /** These actors exist, and the option `replace` was not set. */
  skipped: number;
  /** The lines that were not imported, in their order. */
  failed: ImportFailure[];
}

export interface LineResult {
  actor?: string;
  outcome: 'created' | 'replaced' | 'skipped' | 'unavailable' | ImportFailure['outcome'];
  reason?: string;
  tag?: string;
}

interface Line {
  number: number;
  text: string;
}

interface Batch {
  lines: Line[];
  /** The lines that could not be read. */
  failed: ImportFailure[];
}

const batchCountMax = 1000;
const openBatchesMax = 3;
const pauseMin = 50;
const pauseMax = 1000;

/** One import. It sends up to three batches of lines at once, and keeps one more in memory. */
export class ActorImport {
  readonly #args: object;
  readonly #wait: WaitOptions;
  readonly #onProgress: ImportOptions['onProgress'];

  constructor(
    private readonly requests: Requests,
    private readonly calls: Calls,
    { replace, dryRun, allowUnknownFields, withMessages, overdue, reason, onProgress, ...wait }: ImportOptions,
  ) {
    this.#args = { replace, dryRun, allowUnknownFields, withMessages, overdue, reason };
    this.#wait = wait;
    this.#onProgress = onProgress;
  }

  async run(source: LineSource<ActorLine>): Promise<ImportReport> {
    const report: ImportReport = { created: 0, replaced: 0, skipped: 0, failed: [] };
    const open: { actors: Set<unknown>; results: Promise<unknown>; reported: Promise<void> }[] = [];
    let hasFailed = false;
    const onFailure = () => {
      hasFailed = true;
    };
    try {
      for await (const batch of batchesOf(source)) {
        const actors = batch.lines.map(actorOf).filter(actor => actor !== undefined);
        // The lines of one actor must be stored in their order, even if an earlier batch has to be repeated.
        const mustWait = () => open.some(earlier => actors.some(actor => earlier.actors.has(actor)));
        while (open.length === openBatchesMax || mustWait()) await open.shift()!.reported;
        if (hasFailed) break;
        const results = this.send(batch.lines);
        const previous = open.at(-1)?.reported ?? Promise.resolve();
        const reported = previous.then(async () => this.#addResults(report, batch, await results));
        results.catch(onFailure);
        reported.catch(onFailure);
        open.push({ actors: new Set(actors), results, reported });
      }
      await open.at(-1)?.reported;
    } finally {
      // No batch may be repeated after the import has failed.
      await Promise.allSettled(open.flatMap(({ results, reported }) => [results, reported]));
    }
    return report;
  }

  /** Returns the result of each line. It repeats unavailable lines, and throws if none succeeds within the timeout. */
  async send(lines: readonly Line[]): Promise<LineResult[]> {
    const { now } = this.calls.environment;
    const timeout = this.calls.timeoutOf(this.#wait);
    const results: LineResult[] = [];
    let open = [...lines.keys()];
    for (let pause = pauseMin, endsAt = now() + timeout; open.length > 0; pause = Math.min(2 * pause, pauseMax)) {
      const replies = await this.#request(open.map(at => lines[at]!.text));
      for (const [index, at] of open.entries()) results[at] = replies[index]!;
      const left = open.filter(at => results[at]!.outcome === 'unavailable');
      if (left.length < open.length) endsAt = now() + timeout;
      open = left;
      if (open.length === 0) break;
      const { actor, reason } = results[open[0]!]!;
      const what = `line ${lines[open[0]!]!.number}${actor ? ` (${actor})` : ''}`;
      if (now() >= endsAt) throw new PosthornError('timeout', `${what} was not stored within ${timeout} ms: ${reason}`);
      await this.calls.pause(pause);
    }
    return results;
  }

  #addResults(report: ImportReport, { lines, failed }: Batch, results: LineResult[]): void {
    for (const [at, { actor, outcome, reason }] of results.entries()) {
      if (outcome === 'created' || outcome === 'replaced' || outcome === 'skipped') report[outcome]++;
      else failed.push({ line: lines[at]!.number, actor, outcome, reason: reason ?? outcome } as ImportFailure);
    }
    for (const failure of failed.sort((a, b) => a.line - b.line)) report.failed.push(failure);
    this.#onProgress?.(report);
  }

  async #request(lines: string[]): Promise<LineResult[]> {
    const args = { lines, ...this.#args };
    try {
      return (await this.requests.control<{ results: LineResult[] }>('actors.import', args, 'idempotent', this.#wait))
        .results;
    } catch (error) {
      // The other batches may have used up the client's `openCallsMax` or `openBytesMax`.
      if (error instanceof PosthornError && error.code === 'overloaded')
        return lines.map(() => ({ outcome: 'unavailable', reason: error.message }));
      // Escapes can make one line too large for a call. Such a line is alone in its batch.
      if (!(error instanceof PosthornError && error.code === 'invalid' && sizeInCall(lines[0]!) > lineSizeMax))
        throw error;
      return [{ outcome: 'invalid', reason: error.message }];
    }
  }
}

export function lineJson(line: ActorLine): string {
  const body = toJson(line, 'the line', { isStored: true });
  if (!typesIn(body)) return body;
  const typed: ActorLine = JSON.parse(body);
  typed.types = typesFor(line.state, line.types);
  for (const list of ['reminders', 'messages'] as const)
    for (const [at, { body, types }] of line[list]?.entries() ?? []) typed[list]![at]!.types = typesFor(body, types);
  const mapTypes = Object.entries(line.maps ?? {}).flatMap(([map, values]) => {
    const all = Object.entries(values).map(([key, value]) => [key, typesFor(value, line.mapTypes?.[map]?.[key])]);
    return all.some(([, types]) => types) ? [[map, Object.fromEntries(all)]] : [];
  });
  return JSON.stringify({ ...typed, mapTypes: mapTypes.length > 0 ? Object.fromEntries(mapTypes) : undefined });
}

/** A program may have parsed a line of an export, and have added a `Date` to it. */
function typesFor(value: unknown, given: object | null | undefined): object | null | undefined {
  return typesOf(value) ? typesOf(restoreTypes(fromJson(toJson(value, 'the line')), given)) : given;
}

/** Returns a line for each of the first failures. */
export function describeFailures(failures: readonly string[]): string {
  const shown = failures.slice(0, 20);
  const rest = failures.length - shown.length;
  return [...shown, ...(rest > 0 ? [`and ${rest} more`] : [])].map(line => `\n${line}`).join('');
}

async function* batchesOf(source: LineSource<ActorLine>): AsyncGenerator<Batch> {
  const empty = () => ({ lines: [] as Line[], failed: [] as ImportFailure[], size: 0 });
  let batch = empty();
  for await (const line of numberedLines(source, lineJson)) {
    if ('error' in line) {
      batch.failed.push({ line: line.number, outcome: 'invalid', reason: line.error });
      continue;
    }
    const size = sizeInCall(line.text);
    if (batch.lines.length === batchCountMax || (batch.lines.length > 0 && batch.size + size > lineSizeMax)) {
      yield batch;
      batch = empty();
    }
    batch.lines.push(line);
    batch.size += size;
  }
  yield batch;
}

/** Returns `undefined` if the line is invalid. The node then gives the reason. */
function actorOf({ text }: Line): unknown {
  try {
    return JSON.parse(text).actor;
  } catch {
    return undefined;
  }
}

function sizeInCall(line: string): number {
  return Buffer.byteLength(JSON.stringify(line));
}
