// `node --import posthorn/register app.ts` runs TypeScript without a build step.

import { subscribe } from 'node:diagnostics_channel';
import { register } from 'node:module';
import { type Report, report, reportVariable } from './reports.js';

const reports = reportVariable in process.env;
// The worker's own children do not have the pipe.
delete process.env[reportVariable];

register('./loader.js', import.meta.url, { data: reports });
if (reports) subscribe('posthorn:serving', served => report(served as Report));
