import { checkString } from '../arguments.js';
import { PosthornError } from '../errors.js';
import { parseExactly } from '../exact-numbers.js';
import { addressOf } from '../handles.js';
import type { LineSource } from '../json-lines.js';
import type { Kind } from '../kind.js';
import { restoreTypes } from '../value-types.js';
import {
  ActorImport,
  type ActorLine,
  describeFailures,
  type ImportOptions,
  type ImportReport,
  lineJson,
} from './actor-import.js';
import type { Calls, WaitOptions } from './calls.js';
import type { Requests } from './requests.js';

export interface StoredState<State = Record<string, unknown>> {
  /** The stored value. No migration has run on it, and it has no defaults. */
  state: State;
  version: number;
  /** A hash of the state and the version, for `ifTag`. */
  tag: string;
}

export interface PutOptions extends Omit<ImportOptions, 'replace' | 'withMessages' | 'onProgress'> {
  /** The `tag` from `get`. The call fails with `conflict` if the actor has changed since. */
  ifTag?: string;
}

export interface ActorFailure {
  /** `kind/id`. */
  actor: string;
  reason: string;
  /** The actor does not exist. */
  missing?: boolean;
}

export interface ExportOptions extends WaitOptions {
  /** Selects the actors whose id starts with this. Default: all. */
  prefix?: string;
  /** Selects these actors. */
  ids?: readonly string[];
  /** Leaves out maps and reminders. */
  stateOnly?: boolean;
  /** Gets each actor that cannot be exported. The export then does not throw for them. */
  onFailure?: (failure: ActorFailure) => void;
}

export interface SweepReport {
  done: number;
  failed: ActorFailure[];
}

export interface SweepOptions extends WaitOptions {
  /** Selects the actors whose id starts with this. Default: all. */
  prefix?: string;
  /** It is called after each page of actors. */
  onProgress?: (report: SweepReport) => void;
}

export interface ForgetOptions extends WaitOptions {
  /** Also erases waiting and delayed messages, and the children of a run. */
  allTraces?: boolean;
}

interface Page {
  failed: ActorFailure[];
  next: string | null;
}

const pageCount = 1000;

/** Reads and replaces stored states. The user needs a management tag. A `timeout` applies to each page or batch. */
export class Actors {
  constructor(
    private readonly requests: Requests,
    private readonly calls: Calls,
  ) {}

  /** Counts the actors of each stored version, such as `{ 0: 12, 1: 30 }`. */
  async versions(kind: Kind, options?: WaitOptions): Promise<Record<number, number>> {
    type Count = { versions: Record<number, number> };
    return (await this.requests.control<Count>('actors.count', { kind: kind.name }, 'query', options)).versions;
  }

  /** Returns an actor's stored state. It fails with `not_found` if there is none. It needs no worker. */
  async get<State = Record<string, unknown>>(
    kind: Kind,
    id: string,
    options?: WaitOptions,
  ): Promise<StoredState<State>> {
    let line = '';
    for await (line of this.export(kind, { ...options, ids: [id], stateOnly: true }));
    const { state, types, version, tag } = parseExactly(line) as Required<ActorLine>;
    if (state === undefined)
      throw new PosthornError('invalid', `the state of '${addressOf(kind, id)}' is not JSON: export it instead`);
    return { state: restoreTypes(state, types) as State, version, tag };
  }

  /** Creates an actor or replaces its state, after a worker has checked that. Resolves with the new tag. */
  async put(
    kind: Kind,
    id: string,
    stored: Pick<ActorLine, 'state' | 'version' | 'maps' | 'reminders'>,
    options: PutOptions = {},
  ): Promise<{ tag: string }> {
    const { ifTag, ...others } = options;
    // An undefined tag is a mistake, which must not make the edit unconditional.
    if ('ifTag' in options) checkString(ifTag!, "'ifTag'");
    const actor = addressOf(kind, id);
    const edit = new ActorImport(this.requests, this.calls, { ...others, replace: true });
    const send = async (types?: null) =>
      (await edit.send([{ number: 1, text: lineJson({ types, ...stored, actor, ifTag }) }]))[0]!;
    // Without this field, an edit keeps the stored types. A node of version 0.5.0 refuses it, and keeps none.
    let result = await send(ifTag === undefined ? undefined : null);
    if (result.outcome === 'invalid' && /has the unknown field .types.$/.test(result.reason ?? ''))
      result = await send();
    const { outcome, reason, tag } = result;
    if (outcome === 'created' || outcome === 'replaced') return { tag: tag! };
    const code = outcome === 'conflict' || outcome === 'forbidden' ? outcome : 'invalid';
    throw new PosthornError(code, `'${actor}' was not changed: ${reason ?? outcome}`);
  }

  /** Yields one line of JSON for each actor, without a newline. It throws at the end if some could not be read. */
  async *export(kind: Kind, options: ExportOptions = {}): AsyncGenerator<string, void, undefined> {
    const { prefix, ids, stateOnly, onFailure, ...wait } = options;
    const failed: ActorFailure[] = [];
    for (const selection of selectionsOf(kind, prefix, ids)) {
      const args = { ...selection, stateOnly };
      for await (const page of this.#pages<{ lines: string[] }>('actors.export', args, wait)) {
        for (const failure of page.failed) onFailure ? onFailure(failure) : failed.push(failure);
        yield* page.lines;
      }
    }
    if (failed.length === 0) return;
    const count = failed.length === 1 ? '1 actor was' : `${failed.length} actors were`;
    const reasons = describeFailures(failed.map(({ actor, reason }) => `${actor}: ${reason}`));
    const code = failed.every(({ missing }) => missing) ? 'not_found' : 'rejected';
    throw new PosthornError(code, `${count} not exported:${reasons}`);
  }

  /** Stores the actors of these lines. A bad line is in the report, and stops no other. An import can be repeated. */
  async import(lines: LineSource<ActorLine>, options: ImportOptions = {}): Promise<ImportReport> {
    return new ActorImport(this.requests, this.calls, options).run(lines);
  }

  /** Stores each state of a lower version in the current one. Earlier releases cannot read it afterwards. */
  migrate(kind: Kind, options: SweepOptions = {}): Promise<SweepReport> {
    return this.#sweep('actors.migrate', kind, options);
  }

  /** Sends each state to the kind's change feed again, with a new revision. */
  republish(kind: Kind, options: SweepOptions = {}): Promise<SweepReport> {
    return this.#sweep('actors.republish', kind, options);
  }

  /** Erases an actor or a run for good. Resolves with the number of actors that existed, including children. */
  async forget(kind: Kind, id: string, options: ForgetOptions = {}): Promise<number> {
    const { allTraces, ...wait } = options;
    const args = { name: addressOf(kind, id), allTraces };
    return (await this.requests.control<{ forgotten: number }>('actors.forget', args, 'idempotent', wait)).forgotten;
  }

  async #sweep(op: string, kind: Kind, { prefix, onProgress, ...wait }: SweepOptions): Promise<SweepReport> {
    const report: SweepReport = { done: 0, failed: [] };
    for await (const page of this.#pages<{ done: number }>(op, { prefix: prefixOf(kind, prefix) }, wait)) {
      report.done += page.done;
      report.failed.push(...page.failed);
      onProgress?.(report);
    }
    return report;
  }

  async *#pages<Fields>(op: string, args: object, wait: WaitOptions): AsyncGenerator<Page & Fields> {
    const nature = op === 'actors.export' ? 'query' : 'idempotent';
    for (let after: string | null | undefined; after !== null; ) {
      const page: Page & Fields = await this.requests.control(op, { ...args, after }, nature, wait);
      yield page;
      after = page.next;
    }
  }
}

function prefixOf(kind: Kind, prefix = ''): string {
  return `${checkString(kind.name, 'the name of a kind')}/${checkString(prefix, "'prefix'")}`;
}

function* selectionsOf(kind: Kind, prefix: string | undefined, ids: readonly string[] | undefined): Generator<object> {
  if (ids === undefined) return yield { prefix: prefixOf(kind, prefix), count: pageCount };
  if (prefix !== undefined) throw new TypeError("an export takes either 'prefix' or 'ids'");
  for (let at = 0; at < ids.length; at += pageCount)
    yield { names: ids.slice(at, at + pageCount).map(id => addressOf(kind, id)) };
}
