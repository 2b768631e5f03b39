// Runs the programs of examples/agent-chat. It needs the npm package, built in sdk/typescript.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdir, mkdtemp, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import type { TestContext } from 'node:test';
import { freePort, type TestNode, until } from './node';

export const sdk = resolve('../sdk/typescript');

/** Copies the example into a folder whose scripts can import the package. */
export async function copyExample(t: TestContext): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'posthorn-agent-chat.'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  await cp('../examples/agent-chat', folder, { recursive: true, filter: path => !path.endsWith('node_modules') });
  await mkdir(join(folder, 'node_modules'));
  await symlink(sdk, join(folder, 'node_modules/posthorn'));
  return folder;
}

const pacedModel = (port: number): string => `
import { model as original } from './original-model.js';
export { refund } from './original-model.js';
export async function* model(prompt, outcome, signal) {
  let position = 0;
  for await (const piece of original(prompt, outcome, signal)) {
    await (await fetch('http://127.0.0.1:${port}/' + position++, { signal })).text();
    yield piece;
  }
}`;

export interface Pace {
  /** Counts the calls of the model that have begun. */
  calls: number;
  /** Each call of the model may yield this number of words, and then waits. */
  allow(words: number): void;
}

/** Wraps the model of a copy, so that a fault hits the middle of an answer on a machine of any speed. */
export async function paceModel(t: TestContext, folder: string): Promise<Pace> {
  let allowed = 0;
  let waiting: { position: number; release(): void }[] = [];
  const pace: Pace = {
    calls: 0,
    allow(words) {
      allowed = words;
      for (const one of waiting) if (one.position < allowed) one.release();
      waiting = waiting.filter(one => one.position >= allowed);
    },
  };
  const server = createServer((request, response) => {
    const position = Number(request.url!.slice(1));
    if (position === 0) pace.calls++;
    waiting.push({ position, release: () => response.end() });
    pace.allow(allowed);
  });
  const port = await freePort();
  await once(server.listen(port, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  await rename(join(folder, 'model.ts'), join(folder, 'original-model.ts'));
  await writeFile(join(folder, 'model.ts'), pacedModel(port));
  return pace;
}

/** Returns a function that kills the program. The end of the test calls it too. */
export function startProgram(t: TestContext, folder: string, file: string, nodes: TestNode[], more = {}) {
  const env = { ...process.env, POSTHORN_URL: nodes.map(one => `ws://127.0.0.1:${one.amqpPort}`).join(), ...more };
  const program = spawn(process.execPath, ['--import', 'posthorn/register', file], {
    cwd: folder,
    env,
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const ended = once(program, 'exit');
  const kill = () => {
    program.kill('SIGKILL');
    return ended;
  };
  t.after(kill);
  return kill;
}

export const untilServing = (port: number): Promise<unknown> =>
  until(async () => (await fetch(`http://127.0.0.1:${port}/`)).status === 401);

/** Each site has one origin for an application's server and for the nodes' listeners for tokens. */
export async function startNginx(
  t: TestContext,
  folder: string,
  tokenPorts: number[],
  sites: { port: number; application: number }[],
): Promise<void> {
  const servers = sites.map(
    ({ port, application }) => `
    server {
        listen 127.0.0.1:${port};
        location / {
            proxy_pass http://127.0.0.1:${application};
        }
        location ~ ^/(ws$|actors/) {
            proxy_pass http://posthorn_tokens;
            proxy_http_version 1.1;
            proxy_set_header Host $http_host;
            proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
            proxy_set_header Upgrade $http_upgrade;
            proxy_set_header Connection $connection_upgrade;
            proxy_connect_timeout 2s;
            proxy_buffering off;
            access_log off;
        }
    }`,
  );
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(one => `${one}_temp_path ${one};`);
  const settings = `
daemon off;
master_process off;
pid nginx.pid;
events {}
http {
    access_log off;
    ${paths.join(' ')}
    upstream posthorn_tokens {
        least_conn;
        ${tokenPorts.map(port => `server 127.0.0.1:${port};`).join(' ')}
    }
    map $http_upgrade $connection_upgrade {
        default upgrade;
        "" close;
    }
    ${servers.join('')}
}`;
  await writeFile(join(folder, 'nginx.conf'), settings);
  const nginx = spawn(nginxProgram, ['-p', folder, '-c', 'nginx.conf', '-e', 'nginx.log'], { stdio: 'inherit' });
  t.after(() => nginx.kill('SIGKILL'));
  for (const { port } of sites) await untilServing(port);
  assert.equal(nginx.exitCode, null);
}

export const nginxProgram = '/usr/sbin/nginx';
