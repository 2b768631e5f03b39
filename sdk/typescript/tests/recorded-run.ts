// The history of one run, kept as a node keeps it, across releases of its code.

import { checkRuns, type DeployReport, type Kind, type WorkerOptions } from 'posthorn';
import { type Plain, ScriptedWorker } from './scripted-node.js';

/** Of a run that has stopped, the node keeps the entries up to the last compensation. */
function keptOf({ verdict, entries }: Plain): Plain[] {
  if (verdict !== 'stopped') return entries;
  return entries.slice(0, entries.findLastIndex((entry: Plain) => entry.kind === 'on_failure') + 1);
}

export class RecordedRun {
  readonly history: Plain[];
  worker!: ScriptedWorker;
  #previous: string | undefined;

  constructor(
    input: unknown = {},
    /** The field of each task. A node of version 0.5 has none. */
    public rules?: number,
  ) {
    this.history = [{ e: 'begun', at: 1000, body: input }];
  }

  /** The worker's warnings. */
  get warnings(): string[] {
    return this.worker.log.filter(line => line.startsWith('warning'));
  }

  /** Replays the run in a new worker. */
  deploy(kind: Kind, options: WorkerOptions = {}): Promise<Plain> {
    this.worker = new ScriptedWorker(kind, { checkReplay: true, ...options });
    return this.#advance({ history: this.history });
  }

  /** Ends the newest step that waits, or the given one. */
  end(body?: unknown, fields: Plain = {}): Promise<Plain> {
    const { step } = this.history.findLast(entry => entry.e === 'started')!;
    const event = { e: 'ended', step, at: 1000, since: 1000, end: 'done', body, ...fields };
    return this.#advance({ previous: this.#previous, event });
  }

  /** Runs one attempt of a function, and returns its result. */
  async attempt(step: number): Promise<Plain> {
    return (await this.worker.task({ do: 'step', step, previous: this.#previous }))[0]!;
  }

  /** Makes the history one from which earlier code has gone on. */
  makePast(): void {
    for (const entry of this.history) delete entry.unfinished;
  }

  /** Removes the fields that version 0.4 has not recorded. */
  makeOld(): void {
    for (const entry of this.history)
      for (const field of ['note', 'since', 'due', 'digest', 'release']) delete entry[field];
  }

  check(kind: Kind): Promise<DeployReport> {
    const entries = this.history.map(({ body, note, ...entry }) => ({
      ...entry,
      json: JSON.stringify(body),
      note: JSON.stringify(note),
    }));
    const page = { format: 1, name: `${kind.name}/1`, state: 'running', execution: '1', from: 0, entries };
    return checkRuns([kind], { text: `${JSON.stringify(page)}\n{"exported":1}` });
  }

  async #advance(fields: Plain): Promise<Plain> {
    const result = (await this.worker.task({ do: 'run', rules: this.rules, ...fields }))[0]!;
    const known = this.history.length;
    if (fields.event) this.history.push(fields.event);
    for (const entry of keptOf(result)) this.history.push(entry.kind === 'run' ? entry : { ...entry, body: undefined });
    if (result.verdict === 'stopped' && this.history.length > known) this.history.at(-1)!.unfinished = true;
    for (const { step, body } of result.notes ?? [])
      this.history.find(entry => entry.e !== 'started' && (entry.step ?? 0) === step)!.note = body;
    this.#previous = result.grant;
    return result;
  }
}
