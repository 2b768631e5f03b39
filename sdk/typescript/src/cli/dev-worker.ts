// One run of the user's program under `posthorn dev`, with the files that it has imported.

import { resolve } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { Child } from './child.js';
import type { DevOptions } from './dev-options.js';
import { type Report, reportDescriptor, reportVariable, versionOf } from './reports.js';

export class DevWorker extends Child {
  /** The releases that it has begun to serve. The reader removes them. */
  readonly served: { service: string; release: string }[] = [];
  readonly #versions = new Map<string, string>();

  constructor({ file, inspect }: DevOptions, url: string) {
    const flags = ['--import', new URL('./register.js', import.meta.url).href, ...(inspect ? ['--inspect'] : [])];
    const env = { ...process.env, POSTHORN_URL: url, POSTHORN_DEV: '1', [reportVariable]: '1' };
    super([process.execPath, ...flags, resolve(file)], ['inherit', 'inherit', 'pipe'], env);
    // package.json changes when the user installs a missing package.
    for (const each of [file, 'package.json']) this.#versions.set(resolve(each), versionOf(each));
    const input = this.process.stdio[reportDescriptor] as Readable;
    createInterface({ input }).on('line', line => this.#onReport(JSON.parse(line)));
  }

  /** Polling also works for editors that replace a file, and for folders that are mounted into a container. */
  changedFile(): string | undefined {
    return [...this.#versions].find(([file, version]) => versionOf(file) !== version)?.[0];
  }

  #onReport(report: Report): void {
    if ('service' in report) this.served.push(report);
    else if (!this.#versions.has(report.file)) this.#versions.set(report.file, report.version);
  }
}
