import { spawn } from 'node:child_process';
import type { TestNode } from './node';

/** Runs a worker of this folder, and returns a function that kills it. */
export function startWorker(node: TestNode, file: string, ...args: string[]): () => void {
  const env = { ...process.env, POSTHORN_URL: `ws://127.0.0.1:${node.amqpPort}` };
  const worker = spawn(process.execPath, [`tests/browser/${file}`, ...args], {
    env,
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  return () => worker.kill('SIGKILL');
}
