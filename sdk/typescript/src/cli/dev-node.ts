// The node of `posthorn dev`. It listens on loopback.

import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { findBinary } from '../binaries.js';
import { Child } from './child.js';
import type { DevOptions } from './dev-options.js';

const host = '127.0.0.1';

export async function checkPort(option: string, port: number): Promise<void> {
  const server = createServer(socket => socket.destroy()).listen(port, host);
  try {
    await once(server, 'listening');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error;
    throw new Error(
      `port ${port} is in use, perhaps by a broker or another \`posthorn dev\`: stop it, or choose a port with ${option} N`,
    );
  }
  await once(server.close(), 'close');
}

export class DevNode extends Child {
  readonly workerUrl: string;
  readonly httpUrl: string;
  readonly #newDataDir: string | null;

  constructor({ port, httpPort, dataDir, nodeOptions }: DevOptions) {
    const isNew = !existsSync(dataDir);
    const addresses = ['--amqp', `${host}:${port}`, '--http', `${host}:${httpPort}`];
    // These are variables, so that the user's options can override them.
    const env = { POSTHORN_LOG_LEVEL: 'warning', POSTHORN_WORKERS_DEBUG: 'true', ...process.env };
    super([findBinary('posthornd'), ...addresses, '--data-dir', dataDir, ...nodeOptions], ['ignore', 'inherit'], env);
    this.workerUrl = `ws://${host}:${port}/ws`;
    this.httpUrl = `http://${host}:${httpPort}`;
    this.#newDataDir = isNew ? dataDir : null;
  }

  /** Returns false if the node has ended, or the signal came first. */
  async becomesReady(signal: AbortSignal): Promise<boolean> {
    while (!(await this.#isInService())) {
      if (this.hasEnded || signal.aborted) return false;
      await delay(25);
    }
    if (this.#newDataDir) writeFileSync(join(this.#newDataDir, '.gitignore'), '*\n');
    return true;
  }

  /** It asks first, because each change prints a line of the audit log. */
  async useRelease(service: string, release: string): Promise<void> {
    const path = `services/${encodeURIComponent(service)}`;
    if (JSON.parse(await this.#request(path)).current === release) return;
    await this.#request(`${path}/use`, { method: 'POST', body: JSON.stringify({ release }) });
  }

  async #request(path: string, init: RequestInit = {}): Promise<string> {
    const headers = { authorization: `Basic ${btoa('guest:guest')}`, 'content-type': 'application/json' };
    const response = await fetch(`${this.httpUrl}/api/${path}`, {
      ...init,
      headers,
      signal: AbortSignal.timeout(30_000),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(text);
    return text;
  }

  #isInService(): Promise<boolean> {
    const url = `${this.httpUrl}/api/health/checks/is-in-service`;
    return fetch(url, { method: 'HEAD', signal: AbortSignal.timeout(1000) }).then(
      response => response.ok,
      () => false,
    );
  }
}
