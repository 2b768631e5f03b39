// `posthorn dev` runs a node and the user's worker, and restarts the worker when one of its files changes.

import { relative } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { onEndingSignal } from './child.js';
import { checkPort, DevNode } from './dev-node.js';
import type { DevOptions } from './dev-options.js';
import { DevWorker } from './dev-worker.js';

const pollInterval = 100;
const killWorkerAfter = 1000;
const killNodeAfter = 10_000;

const say = (text: string): void => console.log(`posthorn dev: ${text}`);

// After an edit is undone, the release is a known one, which does not become current by connecting.
async function useReleases(worker: DevWorker, node: DevNode): Promise<void> {
  for (const { service, release } of worker.served.splice(0)) {
    await node.useRelease(service, release).then(
      () => say(`serving ${service}, release ${release}`),
      error => say(`cannot make ${release} the current release of ${service}: ${error.message}`),
    );
  }
}

async function runUntilChange(worker: DevWorker, node: DevNode, stop: AbortSignal): Promise<void> {
  let isEndReported = false;
  while (!stop.aborted && !node.hasEnded) {
    const file = worker.changedFile();
    if (file) return say(`${relative('.', file)} has changed`);
    await useReleases(worker, node);
    if (worker.hasEnded && !isEndReported) {
      isEndReported = true;
      say(`the worker has ended with ${await worker.ended}. Messages wait until you save a file.`);
    }
    await delay(pollInterval);
  }
}

async function runWorkers(options: DevOptions, node: DevNode, stop: AbortSignal): Promise<void> {
  say(`the node is ready; Ctrl+C stops it
  Dashboard  ${node.httpUrl} (guest, password guest)
  Calls      curl -u guest:guest ${node.httpUrl}/actors/KIND/ID/MESSAGE -d '{}'
  Clients    POSTHORN_URL=${node.workerUrl}
  Data       ${options.dataDir}`);
  while (!stop.aborted && !node.hasEnded) {
    const worker = new DevWorker(options, node.workerUrl);
    await runUntilChange(worker, node, stop).finally(() => worker.stop(killWorkerAfter));
  }
}

/** Returns the exit code. */
export async function dev(options: DevOptions): Promise<number> {
  await checkPort('--port', options.port);
  await checkPort('--http-port', options.httpPort);
  const stop = new AbortController();
  onEndingSignal(() => stop.abort());
  const node = new DevNode(options);
  try {
    if (await node.becomesReady(stop.signal)) await runWorkers(options, node, stop.signal);
    if (!stop.signal.aborted) throw new Error(`the node has ended with ${await node.ended}`);
    return 0;
  } finally {
    await node.stop(killNodeAfter);
  }
}
