import { ActorKind } from '../actors/actor-kind.js';
import { checkNoOthers, checkStrictOption } from '../arguments.js';
import type { ActorLine } from '../client/actor-import.js';
import { lineJson } from '../client/actor-import.js';
import type { ActorFailure } from '../client/actors.js';
import type { Client } from '../client/client.js';
import { PosthornError } from '../errors.js';
import { type LineSource, numberedLines } from '../json-lines.js';
import type { Kind } from '../kind.js';
import { ownKind } from '../own-kind.js';
import { describeError } from '../source-lines.js';
import { withTrailer } from '../type-trailer.js';
import { oneLine } from './report.js';
import { type KindReport, StateReport } from './state-report.js';

/** A client or a test node stands for its stored states. Any other source contains the lines of an export. */
export type StateSource = Client | LineSource<ActorLine>;

export interface StateCheckOptions {
  /** Every service is strict, so this does nothing. `false` is an error. */
  strict?: boolean;
}

const failuresMax = 1000;
const ignoredMax = 100;

/**
 * Runs the migrations, indexes and lists of the actors among `kinds` on stored states, in this process.
 * It reports failures, and fields that the code would ignore or lose. It changes no actor, and registers no release.
 *
 * @example
 * const report = await checkActors([account], client);
 * assert.ok(report.passed, report.text);
 */
export async function checkActors(
  kinds: readonly Kind[],
  source: StateSource,
  options: StateCheckOptions = {},
): Promise<StateReport> {
  const { strict, ...others } = options;
  checkNoOthers(others, 'checkActors');
  checkStrictOption(strict);
  const own = kinds.map(ownKind).filter(kind => kind instanceof ActorKind);
  const checker = new Checker(own);
  try {
    if (own.length === 0) throw new Error('the code has no kind of actors to check');
    if (typeof source === 'object' && 'actors' in source) for (const kind of own) await checker.addStored(source, kind);
    else await checker.addLines(source);
  } catch (error) {
    checker.report.failure = (error as Error).message;
  }
  return checker.report;
}

class Checker {
  readonly report = new StateReport();
  readonly #kinds: Map<string, ActorKind>;

  constructor(kinds: readonly ActorKind[]) {
    this.#kinds = new Map(kinds.map(kind => [kind.name, kind]));
  }

  async addStored(client: Client, kind: ActorKind, ids?: string[]): Promise<void> {
    const stateOnly = ids !== undefined || kind.maps.length === 0;
    // An actor may be too large for a line only because of its maps.
    const withoutMaps: string[] = [];
    const onFailure = (failure: ActorFailure) =>
      stateOnly ? this.#skip(failure) : withoutMaps.push(failure.actor.slice(kind.name.length + 1));
    const lines = client.actors.export(kind, { ids, stateOnly, onFailure });
    try {
      for await (const line of lines) this.#add(line, `an actor of '${kind.name}'`);
    } catch (error) {
      if (!(error instanceof PosthornError)) throw error;
      if (error.code === 'forbidden') {
        this.report.refusal ??= error.message;
        return;
      }
      // The cluster does not know a kind that the new code adds.
      if (error.code !== 'not_found') throw error;
    }
    this.#reportOf(kind.name);
    if (withoutMaps.length > 0) await this.addStored(client, kind, withoutMaps);
  }

  async addLines(source: LineSource<ActorLine>): Promise<void> {
    for (const kind of this.#kinds.keys()) this.#reportOf(kind);
    for await (const line of numberedLines(source, lineJson)) {
      if ('error' in line) this.#skip({ actor: `line ${line.number}`, reason: line.error });
      else this.#add(line.text, `line ${line.number}`);
    }
  }

  #add(text: string, place: string): void {
    let line: ActorLine | null;
    try {
      line = JSON.parse(text);
    } catch {
      return void this.#skip({ actor: place, reason: 'it is not JSON' });
    }
    if (typeof line?.actor !== 'string' || !line.actor.includes('/'))
      return void this.#skip({ actor: place, reason: "the field 'actor' is missing or invalid" });
    const kind = this.#kinds.get(line.actor.slice(0, line.actor.indexOf('/')));
    if (!kind) return void this.report.otherCount++;
    const { actor, state, version = kind.state.version } = line;
    if (state === undefined) return void this.#skip({ actor, reason: 'it has no state in JSON' });
    if (!Number.isSafeInteger(version) || version < 0)
      return void this.#skip({ actor, reason: "the field 'version' is invalid" });
    this.#check(kind, actor, withTrailer(JSON.stringify(state), line.types), version);
    if (kind.maps.length > 0) this.#checkMaps(kind, line);
  }

  #checkMaps(kind: ActorKind, { actor, maps }: ActorLine): void {
    const report = this.#reportOf(kind.name);
    if (!maps) report.withoutMapsCount++;
    for (const field of Object.keys(maps ?? {}).filter(name => !kind.maps.includes(name))) {
      const known = report.ignoredMaps.find(one => one.field === field);
      if (known) known.count++;
      else report.ignoredMaps.push({ field, count: 1, example: actor });
    }
  }

  #check(kind: ActorKind, actor: string, json: string, version: number): void {
    const report = this.#reportOf(kind.name);
    report.count++;
    try {
      const { ignored, lost } = kind.check(json, version);
      for (const { field, cause } of lost) {
        const known = report.lost.find(one => one.field === field && one.cause === cause);
        if (known) known.count++;
        else report.lost.push({ field, cause, count: 1, example: actor });
      }
      for (const field of ignored) {
        const known = report.ignored.find(one => one.field === field);
        if (known) known.count++;
        else if (report.ignored.length < ignoredMax) report.ignored.push({ field, count: 1, example: actor });
      }
    } catch (error) {
      if (++report.failedCount <= failuresMax) report.failures.push({ actor, reason: oneLine(describeError(error)) });
    }
  }

  #skip(failure: ActorFailure): void {
    if (++this.report.uncheckedCount <= failuresMax) this.report.unchecked.push(failure);
  }

  #reportOf(kind: string): KindReport {
    const { kinds } = this.report;
    if (!kinds.some(one => one.kind === kind))
      kinds.push({
        kind,
        count: 0,
        failedCount: 0,
        failures: [],
        ignored: [],
        lost: [],
        ignoredMaps: [],
        withoutMapsCount: 0,
      });
    return kinds.find(one => one.kind === kind)!;
  }
}
