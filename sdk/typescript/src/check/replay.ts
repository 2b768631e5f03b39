import { realEnvironment } from '../environment.js';
import type { Hooks } from '../hooks.js';
import type { TaskHost } from '../worker/task.js';
import { diagnose, isSuspect } from '../workflows/diagnosis.js';
import { Execution, type Program } from '../workflows/execution.js';
import type { Entry } from '../workflows/history.js';
import { type ExportedEntry, type History, isOpen } from './exported-runs.js';

export interface Verdict {
  stopReason: string | undefined;
  /** These stop no run. */
  warnings: string[];
  /** The number that the run has for each guard. */
  versions: Map<string, number>;
}

const warningsMax = 10;

/** This host has no connection, so a replay cannot reach a node. */
const offline: Omit<TaskHost, 'hooks' | 'isolate'> = {
  bodyMax: 16 << 20,
  // No history has this hash, so the code counts as another release.
  release: 0,
  environment: realEnvironment,
  hangPolicy: { isWatched: true, exits: false },
  log() {},
  warn() {},
  send() {},
  mayStartFunction: () => false,
  keepResult() {},
  paused() {},
};

/** Replays a history as a worker would, and runs none of its step functions. */
export async function checkReplay(program: Program, run: History, hooks?: Hooks): Promise<Verdict> {
  const history = historyForCode(run.entries);
  const guards = history.filter(entry => entry.kind === 'version');
  const warnings = new Set<string>();
  const host = { ...offline, hooks, isolate: realEnvironment.captureContext() };
  const execution = await Execution.replayToGoOn(() => {
    const one = new Execution(program, run.name, [...history], host);
    one.onDoubt = text => void warnings.add(text);
    return one;
  });
  const versions = new Map(execution.versions);
  for (const { name, body } of guards) versions.set(name!, Number(body));
  const stopReason = await stopReasonOf(execution, run);
  for (const { text } of execution.skips) warnings.add(text);
  return { stopReason, warnings: [...warnings].slice(0, warningsMax), versions };
}

async function stopReasonOf(execution: Execution, run: History): Promise<string | undefined> {
  if (isSuspect(execution)) await diagnose(execution);
  const reason = execution.ending?.verdict === 'stopped' ? execution.ending.reason : undefined;
  // A run that compensates needs its code only for its undo functions.
  if (reason && run.state !== 'compensating' && run.state !== 'compensation_failed') return reason;
  const lost = isOpen(run) && pendingUndos(run.entries).find(({ step }) => !execution.functions.has(step));
  if (!lost) return undefined;
  return `its code does not reach the undo function '${lost.name}' of step ${lost.step}${reason ? `: ${reason}` : ''}`;
}

/** Returns the entries as the node sends them to a worker. */
function historyForCode(entries: ExportedEntry[]): Entry[] {
  const end = entries.findIndex(entry => entry.kind === 'compensate');
  return entries
    .slice(0, end < 0 ? undefined : end)
    .filter(entry => !entry.hidden)
    .map(({ json, type, ...entry }) => {
      if (entry.e !== 'started' || entry.kind === 'run' || entry.kind === 'version') return { ...entry, body: json };
      if (entry.kind === 'sleep') return { within: 0, ...entry };
      return entry.kind === 'answer' ? entry : { ...entry, type };
    });
}

/** Returns the registrations of the undo functions that may still have to run. */
function pendingUndos(entries: ExportedEntry[]): ExportedEntry[] {
  const lastOfStep = new Map(entries.map(entry => [entry.step, entry]));
  const isSettled = ({ step }: Entry) => ['done', 'skipped'].includes(lastOfStep.get(step)?.end ?? '');
  const settled = new Set(
    entries.filter(entry => entry.kind === 'compensate' && isSettled(entry)).map(entry => entry.function),
  );
  const repeated = new Set(entries.filter(entry => entry.repeat).map(entry => entry.step));
  const hadNoEffect = (step = 0) => lastOfStep.get(step)?.rejected && !repeated.has(step);
  return entries.filter(
    entry => entry.kind === 'on_failure' && entry.function && !settled.has(entry.step) && !hadNoEffect(entry.undoes),
  );
}
