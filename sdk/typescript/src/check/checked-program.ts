// Under `posthorn check`, the program's call of `serve` checks its workflows, and ends the process.

import { type ConnectOptions, connect } from '../connect.js';
import type { Kind } from '../kind.js';
import { checkRuns } from './check-runs.js';
import { DeployReport } from './report.js';

/** This variable contains a `CheckRequest` in JSON. */
export const checkVariable = 'POSTHORN_CHECK';
/** These exit codes are unusual, so that a program that ends by itself does not seem to have passed. */
export const checkExitCodes = { passed: 90, failed: 91 };

export interface CheckRequest {
  file?: string;
  url?: string;
}

let openCount = 0;
let hasFailed = false;

/** Never resolves, so that the code after `serve` does not run. */
export async function checkInsteadOfServing(
  service: string,
  kinds: readonly Kind[],
  options: ConnectOptions,
  strict: boolean,
): Promise<never> {
  openCount++;
  const report = await reportFor(kinds, options, strict).catch(error =>
    Object.assign(new DeployReport(), { failure: error.message }),
  );
  hasFailed ||= !report.passed;
  await new Promise(written => process.stdout.write(`service ${service}\n${report.text}`, written));
  if (--openCount === 0) process.exit(hasFailed ? checkExitCodes.failed : checkExitCodes.passed);
  return new Promise(() => {});
}

async function reportFor(
  kinds: readonly Kind[],
  { hooks, ...options }: ConnectOptions,
  strict: boolean,
): Promise<DeployReport> {
  const { file, url } = JSON.parse(process.env[checkVariable]!) as CheckRequest;
  return checkRuns(kinds, file === undefined ? await connect(url === undefined ? options : { url }) : { file }, {
    strict,
    hooks,
  });
}
