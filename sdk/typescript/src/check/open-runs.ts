import type { Client } from '../client/client.js';
import { PosthornError } from '../errors.js';
import { remote } from '../handles.js';
import type { Workflow } from '../workflows/workflow-types.js';
import { type ExportedRun, isOpen, readExport } from './exported-runs.js';

/** Runs move through these in this order. A retry or a reset returns a run to the first. */
const openStates = [
  { index: 'state', value: 'running' },
  { index: 'state', value: 'compensating' },
  { index: 'problem', value: 'compensation_failed' },
  { index: 'state', value: 'running' },
];

/** Reads the open runs of these workflows from a cluster. Throws if they cannot all be listed. */
export async function* openRuns(client: Client, workflows: Iterable<string>): AsyncGenerator<ExportedRun> {
  for (const workflow of workflows) {
    for (const id of await openIds(client, workflow)) {
      try {
        const text = await client.run(remote<Workflow>(workflow), id).export();
        for await (const run of readExport(text.split('\n'))) if ('error' in run || isOpen(run)) yield run;
      } catch (error) {
        // A run that no longer exists has ended since it was listed.
        if (!isNotFound(error)) yield { name: `${workflow}/${id}`, error: (error as Error).message };
      }
    }
  }
}

async function openIds(client: Client, name: string): Promise<Set<string>> {
  const ids = new Set<string>();
  try {
    for (const state of openStates) {
      let page: string[] = [];
      do {
        page = await client.find({ name }, { ...state, after: page.at(-1), count: 1000 });
        for (const id of page) ids.add(id);
      } while (page.length > 0);
    }
  } catch (error) {
    // The cluster does not know a workflow that the new code adds.
    if (!isNotFound(error) || ids.size > 0) throw error;
  }
  return ids;
}

function isNotFound(error: unknown): boolean {
  return error instanceof PosthornError && error.code === 'not_found';
}
