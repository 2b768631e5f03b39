// Under `posthorn check`, the program's call of `serve` checks its workflows and actors, and ends the process.

import { ActorKind } from '../actors/actor-kind.js';
import { type ConnectOptions, connect } from '../connect.js';
import type { Kind } from '../kind.js';
import { ownKind } from '../own-kind.js';
import { WorkflowKind } from '../workflows/workflow-kind.js';
import { checkActors } from './check-actors.js';
import { checkRuns, refusalsOf } from './check-runs.js';
import { DeployReport, printable } from './report.js';

/** This variable contains a `CheckRequest` in JSON. */
export const checkVariable = 'POSTHORN_CHECK';
/** These exit codes are unusual, so that a program that ends by itself does not seem to have passed. */
export const checkExitCodes = { passed: 90, failed: 91 };

export interface CheckRequest {
  /** An export of runs. */
  file?: string;
  /** An export of actors. */
  states?: string;
  skipsStates?: boolean;
  url?: string;
}

let openCount = 0;
let hasFailed = false;

/** Never resolves, so that the code after `serve` does not run. */
export async function checkInsteadOfServing(
  service: string,
  kinds: readonly Kind[],
  options: ConnectOptions,
): Promise<never> {
  openCount++;
  const report = await outcomeFor(kinds, options).catch(error =>
    Object.assign(new DeployReport(), { failure: error.message }),
  );
  hasFailed ||= !report.passed;
  await new Promise(written => process.stdout.write(`service ${service}\n${report.text}`, written));
  if (--openCount === 0) process.exit(hasFailed ? checkExitCodes.failed : checkExitCodes.passed);
  return new Promise(() => {});
}

async function outcomeFor(
  kinds: readonly Kind[],
  { hooks, ...options }: ConnectOptions,
): Promise<{ passed: boolean; text: string }> {
  const { file, states: statesFile, skipsStates, url } = JSON.parse(process.env[checkVariable]!) as CheckRequest;
  const readsFiles = file !== undefined || statesFile !== undefined;
  const client = readsFiles ? undefined : await connect(url === undefined ? options : { url });
  const has = (type: typeof ActorKind | typeof WorkflowKind) => kinds.some(kind => ownKind(kind) instanceof type);
  const stateSource = statesFile === undefined ? has(ActorKind) && !skipsStates && client : { file: statesFile };
  const states = stateSource ? await checkActors(kinds, stateSource) : undefined;
  // A check that has nothing to read must not pass. `checkRuns` fails for code without a workflow.
  const needsRuns = has(WorkflowKind) || !states || states.refusal !== undefined;
  const runSource = file === undefined ? needsRuns && client : { file };
  const runs = runSource ? await checkRuns(kinds, runSource, { hooks }) : undefined;
  const runsText = runs?.text ?? (has(WorkflowKind) ? 'runs were not checked: add --runs\n' : '');
  const statesText = states?.text ?? (has(ActorKind) && !skipsStates ? 'states were not checked: add --states\n' : '');
  const refused = runs ? [] : refusalsOf(kinds);
  const passed = refused.length === 0 && runs?.passed !== false && !states?.hasFindings;
  return { passed, text: printable(refused) + runsText + statesText };
}
