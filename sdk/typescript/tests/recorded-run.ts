// The history of one run, kept as a node keeps it, across releases of its code.

import { checkRuns, type DeployReport, type Kind, type WorkerOptions } from 'posthorn';
import { type Plain, ScriptedWorker } from './scripted-node.js';

export class RecordedRun {
  readonly history: Plain[];
  worker!: ScriptedWorker;
  #previous: string | undefined;

  constructor(input: unknown = {}) {
    this.history = [{ e: 'begun', at: 1000, body: input }];
  }

  /** The worker's warnings. */
  get warnings(): string[] {
    return this.worker.log.filter(line => line.startsWith('warning'));
  }

  /** Replays the run in a new worker. */
  deploy(kind: Kind, options: WorkerOptions = {}): Promise<Plain> {
    this.worker = new ScriptedWorker(kind, { strict: true, checkReplay: true, ...options });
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

  /** Removes the fields that version 0.4 has not recorded. */
  makeOld(): void {
    for (const entry of this.history) for (const field of ['note', 'since', 'due', 'digest']) delete entry[field];
  }

  check(kind: Kind, strict: boolean): Promise<DeployReport> {
    const entries = this.history.map(({ body, note, ...entry }) => ({
      ...entry,
      json: JSON.stringify(body),
      note: JSON.stringify(note),
    }));
    const page = { format: 1, name: `${kind.name}/1`, state: 'running', execution: '1', from: 0, entries };
    return checkRuns([kind], { text: `${JSON.stringify(page)}\n{"exported":1}` }, { strict });
  }

  async #advance(fields: Plain): Promise<Plain> {
    const result = (await this.worker.task({ do: 'run', ...fields }))[0]!;
    if (fields.event) this.history.push(fields.event);
    for (const entry of result.entries) this.history.push(entry.kind === 'run' ? entry : { ...entry, body: undefined });
    for (const { step, body } of result.notes ?? [])
      this.history.find(entry => entry.e !== 'started' && (entry.step ?? 0) === step)!.note = body;
    this.#previous = result.grant;
    return result;
  }
}
