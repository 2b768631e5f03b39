// `node --import posthorn/register app.ts` runs TypeScript without a build step.

import { subscribe } from 'node:diagnostics_channel';
import module from 'node:module';
import { type Report, report, reportVariable } from './reports.js';

const reports = reportVariable in process.env;
// The worker's own children do not have the pipe.
delete process.env[reportVariable];

// Node.js 26 warns of `register`, and Node.js 20 lacks its successor.
if (Number.parseInt(process.versions.node, 10) < 26) {
  module.register('./loader.js', import.meta.url, { data: reports });
} else {
  const { initialize, resolve, load } = await import('./loader.js');
  initialize(reports);
  (module as unknown as { registerHooks(hooks: object): void }).registerHooks({ resolve, load });
}
if (reports) subscribe('posthorn:serving', served => report(served as Report));
