// A `posthornd` process on loopback, for tests of sockets, signals and deploys in real time.

import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { type App, type Kind, type ServeOptions, serve } from 'posthorn';
import { findBinary } from '#internal/binaries.js';

export async function until(holds: () => unknown): Promise<void> {
  for (const deadline = Date.now() + 30_000; !(await holds()); await delay(10)) {
    assert.ok(Date.now() < deadline, `timed out: ${holds}`);
  }
}

export class RealNode {
  readonly folder = mkdtempSync(join(tmpdir(), 'posthorn-sdk-'));
  port = 0;
  #process: ChildProcess | undefined;

  get url(): string {
    return `ws://127.0.0.1:${this.port}`;
  }

  async start(...options: string[]): Promise<void> {
    this.port ||= await freePort();
    const unused = ['--http', `127.0.0.1:${await freePort()}`, '--mqtt', 'none', '--stomp', 'none'];
    const settings = [
      '--amqp',
      `127.0.0.1:${this.port}`,
      '--data-dir',
      join(this.folder, 'data'),
      '--log-level',
      'error',
    ];
    this.#process = spawn(findBinary('posthornd'), [...settings, ...unused, ...options], {
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    await until(() =>
      this.http('/healthz').then(
        response => response.ok,
        () => assert.equal(this.#process?.exitCode, null, 'the node has ended'),
      ),
    );
  }

  async kill(): Promise<void> {
    if (this.#process?.kill('SIGKILL')) await once(this.#process, 'exit');
  }

  async remove(): Promise<void> {
    await this.kill();
    rmSync(this.folder, { recursive: true });
  }

  http(path: string, body?: object): Promise<Response> {
    const headers = { authorization: `Basic ${btoa('guest:guest')}`, 'content-type': 'application/json' };
    return fetch(`http://127.0.0.1:${this.port}${path}`, {
      method: body ? 'POST' : 'GET',
      headers,
      body: JSON.stringify(body),
    });
  }

  /** Serves the kinds until the end of the test. The service has the name of the first one. */
  async serve(t: TestContext, kinds: Kind[], options: ServeOptions = {}): Promise<App> {
    const app = await serve(kinds[0]!.name, kinds, {
      url: this.url,
      release: '1',
      drainTimeout: 0,
      handleSignals: false,
      log() {},
      ...options,
    });
    t.after(() => app.close());
    return app;
  }

  /** Runs a program that can import the package, and returns when its last line has run. */
  async spawn(t: TestContext, source: string): Promise<ChildProcess> {
    const child = spawn(process.execPath, ['--input-type=module', '--eval', `${source}\nprocess.send('ready');`], {
      cwd: new URL('.', import.meta.url),
      env: { POSTHORN_URL: this.url },
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    t.after(() => child.kill('SIGKILL'));
    await once(child, 'message');
    return child;
  }
}

const listens = (server: Server): Promise<boolean> =>
  once(server, 'listening').then(
    () => true,
    () => false,
  );

/** The kernel gives no outgoing connection a port of this range, and a lock keeps other tests from taking it. */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = randomInt(10_000, 15_000);
    if (!(await listens(createServer().listen(`\0posthorn-sdk-port-${port}`).unref()))) continue;
    const probe = createServer().listen(port, '127.0.0.1');
    if (!(await listens(probe))) continue;
    await once(probe.close(), 'close');
    return port;
  }
}
