// The lines that a worker writes to `posthorn dev`.

import { statSync, writeSync } from 'node:fs';

export type Report = { file: string; version: string } | { service: string; release: string };

export const reportDescriptor = 3;
export const reportVariable = 'POSTHORN_DEV_REPORTS';

/** The write is synchronous, so the report arrives even if the worker crashes next. */
export function report(what: Report): void {
  writeSync(reportDescriptor, `${JSON.stringify(what)}\n`);
}

/** Changes when the file does. It is empty if there is no such file. */
export function versionOf(file: string): string {
  try {
    const found = statSync(file);
    return found.isFile() ? `${found.ino} ${found.size} ${found.mtimeMs}` : '';
  } catch {
    return '';
  }
}
