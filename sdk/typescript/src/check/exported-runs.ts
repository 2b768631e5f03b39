// Reads the format of `posthorn workflows export`: docs/reference/service-api.md.

import type { Entry } from '../workflows/history.js';

export interface ExportedEntry extends Entry {
  json?: string;
  hidden?: boolean;
  /** An earlier attempt of the step may have had its effect. */
  repeat?: boolean;
  /** The step at which the code has given the function that this one runs. */
  function?: number;
}

export interface History {
  name: string;
  state: string;
  entries: ExportedEntry[];
}

export type ExportedRun = History | { name: string; error: string };

interface Page extends History {
  format: number;
  execution: string;
  from: number;
  next?: number | null;
}

export function isOpen({ state }: History): boolean {
  return ['running', 'stopped', 'compensating', 'compensation_failed'].includes(state);
}

/** Keeps one run at a time. Throws if a line is invalid, or if the export is incomplete. */
export async function* readExport(lines: Iterable<string> | AsyncIterable<string>): AsyncGenerator<ExportedRun> {
  const reader = new Reader();
  for await (const line of lines) {
    const run = reader.add(line);
    if (run) yield run;
  }
  check(reader.hasEnded, 'the export is incomplete, because its last line is missing: export the runs again');
}

class Reader {
  hasEnded = false;
  #partial: Page | undefined;
  #lineCount = 0;
  #runCount = 0;

  add(line: string): ExportedRun | undefined {
    this.#lineCount++;
    try {
      const run = line.trim() === '' ? undefined : this.#read(JSON.parse(line));
      if (run) this.#runCount++;
      return run;
    } catch (error) {
      const why = error instanceof SyntaxError ? 'it is not JSON' : (error as Error).message;
      throw new Error(`line ${this.#lineCount} of the export is invalid: ${why}`);
    }
  }

  #read(line: Page | { exported: number } | { name: string; error: string }): ExportedRun | undefined {
    check(line instanceof Object, 'a JSON object is expected');
    this.hasEnded = 'exported' in line;
    if ('exported' in line || 'error' in line) check(!this.#partial, `a page of '${this.#partial?.name}' is missing`);
    if ('exported' in line) {
      check(line.exported === this.#runCount, 'it counts other runs than the lines before it have');
      this.#runCount = 0;
      return undefined;
    }
    check(typeof line.name === 'string' && line.name.includes('/'), "the field 'name' is missing or invalid");
    return 'error' in line ? line : this.#addPage(line);
  }

  #addPage(page: Page): History | undefined {
    check(page.format === 1, 'this version of Posthorn reads only exports of the format 1');
    check(Array.isArray(page.entries), "the field 'entries' is missing or invalid");
    const { name, execution, entries } = this.#partial ?? { ...page, entries: [] };
    check(
      page.name === name && page.execution === execution && page.from === entries.length,
      `a page of '${name}' is missing`,
    );
    const run = { ...page, entries: [...entries, ...page.entries] };
    this.#partial = page.next ? run : undefined;
    if (page.next) return undefined;
    checkOrder(run.entries);
    return run;
  }
}

function checkOrder([first, ...rest]: ExportedEntry[]): void {
  check(first?.e === 'begun', 'a history must start with its input');
  let count = 0;
  for (const { e, step } of rest) {
    const fits = e === 'started' ? step === ++count : (e === 'ended' || e === 'late') && step >= 1 && step <= count;
    check(fits, `an entry of step ${step} is out of order`);
  }
}

function check(holds: boolean, otherwise: string): void {
  if (!holds) throw new Error(otherwise);
}
