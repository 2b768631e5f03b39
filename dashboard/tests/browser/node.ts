// A node of its own for a test, and a browser that looks at it. Needs POSTHORN_PREFIX, an installed tree.

import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { type Browser, type BrowserContext, chromium, type Page } from 'playwright-core';

let nextPort = Number(process.env.POSTHORN_TEST_PORT ?? 0);

/** A free port: any, or the next one from POSTHORN_TEST_PORT on. */
export async function freePort(): Promise<number> {
  const server = createServer();
  const wanted = nextPort === 0 ? 0 : nextPort++;
  const isFree = await new Promise<boolean>(tell => {
    server.once('error', () => tell(false));
    server.listen(wanted, '127.0.0.1', () => tell(true));
  });
  if (!isFree) return freePort();
  const { port } = server.address() as { port: number };
  await new Promise(done => server.close(done));
  return port;
}

/** Asks until the answer is there. Throws what was wrong last when the time is over. */
export async function until<T>(ask: () => Promise<T>, withinMs = 60_000): Promise<NonNullable<T>> {
  const end = Date.now() + withinMs;
  let fault: unknown = new Error('It never came true');
  while (Date.now() < end) {
    try {
      const answer = await ask();
      if (answer) return answer;
    } catch (error) {
      fault = error;
    }
    await new Promise(done => setTimeout(done, 20));
  }
  throw fault;
}

export const installed = (name: string): string => join(process.env.POSTHORN_PREFIX ?? '/usr', 'bin', name);

/** posthornd with the service of examples/demo. */
export const demoProgram = process.env.POSTHORN_DEMO ?? '../build/examples/demo/demo_node';

/** Starts the clients of examples/demo on nodes that run `demoProgram`. Returns the function that ends them. */
export async function startDemoTraffic(nodes: TestNode[], customers = 900): Promise<() => Promise<unknown>> {
  const addresses = nodes.map(one => `127.0.0.1:${one.amqpPort}`);
  const clients = spawn(join(dirname(demoProgram), 'demo_traffic'), [String(customers), ...addresses], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const ended = once(clients, 'exit');
  await Promise.race([once(clients.stdout, 'data'), ended]);
  assert.equal(clients.exitCode, null, 'The traffic did not start');
  return () => {
    clients.kill();
    return ended;
  };
}

/** The command of the demo's worker. It needs POSTHORN_URL. */
const demoWorker = [
  '/usr/bin/env',
  `PYTHONPATH=${resolve('../sdk/python/src')}`,
  '/usr/bin/python3',
  '-B',
  resolve('../examples/demo/worker.py'),
];

/** Starts the worker of examples/demo. Returns the function that kills it. */
export function startDemoWorker(node: TestNode): () => void {
  const env = { ...process.env, POSTHORN_URL: `ws://127.0.0.1:${node.amqpPort}` };
  const worker = spawn(demoWorker[0]!, demoWorker.slice(1), { env, stdio: ['ignore', 'ignore', 'inherit'] });
  return () => void worker.kill('SIGKILL');
}

export const guest = `Basic ${Buffer.from('guest:guest').toString('base64')}`;

export class TestNode {
  private process: ChildProcess | null = null;

  private constructor(
    private readonly folder: string,
    readonly amqpPort: number,
    readonly httpPort: number,
    private readonly program: string,
    private readonly options: string[] = [],
  ) {}

  static async start(program = installed('posthornd'), options: string[] = []): Promise<TestNode> {
    const folder = await mkdtemp(join(tmpdir(), 'posthorn-dashboard.'));
    const node = new TestNode(folder, await freePort(), await freePort(), program, options);
    await node.run();
    return node;
  }

  /** Starts mq1, mq2, … at once, and waits until each sees all. */
  static async startCluster(
    count: number,
    optionsOf = (_index: number): string[] => [],
    program = installed('posthornd'),
  ): Promise<TestNode[]> {
    const addresses: string[] = [];
    while (addresses.length < count) addresses.push(`127.0.0.1:${await freePort()}`);
    const secret = randomUUID();
    const nodes: TestNode[] = [];
    for (const address of addresses) {
      const folder = await mkdtemp(join(tmpdir(), 'posthorn-dashboard.'));
      const file = join(folder, 'secret');
      await writeFile(file, secret, { mode: 0o600 });
      const options = ['--node-name', `mq${nodes.length + 1}`, '--cluster', address];
      options.push('--cluster-nodes', addresses.join(), '--cluster-secret-file', file, ...optionsOf(nodes.length));
      nodes.push(new TestNode(folder, await freePort(), await freePort(), program, options));
    }
    try {
      await Promise.all(nodes.map(one => one.run()));
      for (const node of nodes) {
        await until(
          async () =>
            (await node.ask<{ running: boolean }[]>('GET', 'nodes')).filter(one => one.running).length === count,
        );
      }
    } catch (error) {
      await Promise.all(nodes.map(one => one.end()));
      throw error;
    }
    return nodes;
  }

  /** Starts a node that follows this one's cluster as a standby. */
  async startStandby(name: string): Promise<TestNode> {
    const own = (option: string) => [option, this.options[this.options.indexOf(option) + 1]!];
    const options = ['--node-name', name, '--cluster', `127.0.0.1:${await freePort()}`, '--cluster-standby', 'true'];
    options.push(...own('--cluster-nodes'), ...own('--cluster-secret-file'));
    const folder = await mkdtemp(join(tmpdir(), 'posthorn-dashboard.'));
    const node = new TestNode(folder, await freePort(), await freePort(), this.program, options);
    await node.run().catch(async error => {
      await node.end();
      throw error;
    });
    return node;
  }

  get address(): string {
    return `http://127.0.0.1:${this.httpPort}`;
  }

  get pid(): number {
    return this.process!.pid!;
  }

  async run(): Promise<void> {
    const listen = ['--amqp', `127.0.0.1:${this.amqpPort}`, '--http', `127.0.0.1:${this.httpPort}`];
    this.process = spawn(this.program, ['--data-dir', this.folder, ...listen, ...this.options], { stdio: 'ignore' });
    await until(async () => (await fetch(`${this.address}/healthz`)).ok);
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const running = this.process;
    this.process = null;
    if (!running || running.exitCode !== null) return;
    const ended = new Promise(done => running.once('exit', done));
    running.kill(signal);
    await ended;
  }

  async end(): Promise<void> {
    await this.stop();
    await rm(this.folder, { recursive: true, force: true });
  }

  /** Orders of the test itself, which go by no browser. */
  async ask<T>(method: string, path: string, body?: unknown): Promise<T> {
    const answer = await fetch(`${this.address}/api/${path}`, {
      method,
      headers: { Authorization: guest, 'Content-Type': 'application/json' },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    });
    const text = await answer.text();
    if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${text}`);
    return (text ? JSON.parse(text) : undefined) as T;
  }

  declare(queue: string, args: Record<string, unknown> = {}): Promise<void> {
    return this.ask('PUT', `queues/%2F/${encodeURIComponent(queue)}`, { durable: true, arguments: args });
  }

  /** Classic queues that are declared from now on are not replicated. */
  keepOnOneNode(): Promise<void> {
    const definition = { 'ha-mode': 'exactly', 'ha-params': 1 };
    return this.ask('PUT', 'policies/%2F/one-replica', { pattern: '.*', 'apply-to': 'classic_queues', definition });
  }

  async publish(queue: string, bodies: string[]): Promise<void> {
    for (const payload of bodies) {
      await this.ask('POST', 'exchanges/%2F/amq.default/publish', {
        properties: { delivery_mode: 2 },
        routing_key: queue,
        payload,
        payload_encoding: 'string',
      });
    }
  }
}

let browser: Browser | null = null;

export function launchBrowser(): Promise<Browser> {
  return chromium.launch({
    executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
    args: [
      '--disable-gpu',
      '--disable-quic',
      '--no-first-run',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-sync',
    ],
  });
}

async function theBrowser(): Promise<Browser> {
  browser ??= await launchBrowser();
  return browser;
}

export async function closeBrowser(): Promise<void> {
  await browser?.close();
  browser = null;
}

const looks: Look[] = [];

/** Runs after each test, and fails it if a browser has complained. */
export async function closePages(): Promise<void> {
  const all = looks.splice(0);
  const faults = all.flatMap(one => one.faults);
  for (const { context } of all) await context.close();
  assert.deepEqual(faults, []);
}

export interface Look {
  page: Page;
  context: BrowserContext;
  /** These are the errors of scripts, and all errors on the browser's console that the test has not provoked. */
  faults: string[];
}

export interface LookOptions {
  width?: number;
  theme?: 'dark' | 'light';
  user?: string;
  password?: string;
  isCalm?: boolean;
  /** The test provokes these errors on the console, such as /status of 404/. */
  provokes?: RegExp;
}

/** Opens a page as somebody who is signed in. */
export async function look(node: Pick<TestNode, 'address'>, path: string, options: LookOptions = {}): Promise<Look> {
  const found = await lookFromOutside(node, path, options);
  await signIn(found.page, options.user, options.password);
  return found;
}

export async function lookFromOutside(
  node: Pick<TestNode, 'address'>,
  path: string,
  options: LookOptions = {},
): Promise<Look> {
  const width = options.width ?? 1280;
  const isPhone = width < 500;
  const context = await (await theBrowser()).newContext({
    viewport: { width, height: isPhone ? 844 : 800 },
    colorScheme: options.theme ?? 'dark',
    reducedMotion: options.isCalm ? 'reduce' : 'no-preference',
    locale: 'en-US',
    timezoneId: 'UTC',
    isMobile: isPhone,
    hasTouch: isPhone,
  });
  if (process.env.POSTHORN_DASHBOARD_DIR) await serveFolder(context, process.env.POSTHORN_DASHBOARD_DIR);
  const page = await context.newPage();
  page.setDefaultTimeout(30_000);
  const faults: string[] = [];
  page.on('pageerror', error => faults.push(error.message));
  page.on('dialog', dialog => {
    faults.push(`a dialog: ${dialog.message()}`);
    void dialog.dismiss();
  });
  page.on('console', message => {
    const text = `${message.text()} ${message.location().url}`;
    const isFault = message.type() === 'error' || /content security policy|trusted/i.test(text);
    if (isFault && !options.provokes?.test(text)) faults.push(text);
  });
  looks.push({ page, context, faults });
  await page.goto(node.address + path);
  return { page, context, faults };
}

/** The files come from a folder of `bundle.py`, so that a change to a page needs no new node. */
async function serveFolder(context: BrowserContext, folder: string): Promise<void> {
  await context.grantPermissions(['local-network-access']);
  await context.route(/^http:\/\/[^/]+\/(?!api\/|actors\/.*\/outputs\/)/, route => {
    const { pathname } = new URL(route.request().url());
    return route.fulfill({ path: join(folder, pathname.startsWith('/assets/') ? pathname : 'index.html') });
  });
}

/** A browser writes these to its console while the node is away or starts. */
export const nodeIsAway =
  /ERR_CONNECTION|ERR_EMPTY_RESPONSE|ERR_SOCKET_NOT_CONNECTED|WebSocket connection|status of 503/;

/** Goes to another page as a link does, which takes a fraction of loading it. */
export async function visit(page: Page, path: string): Promise<void> {
  await page.evaluate(to => {
    history.pushState(null, '', to);
    dispatchEvent(new PopStateEvent('popstate'));
  }, path);
}

export async function loaded(page: Page): Promise<void> {
  await page.waitForFunction(() => document.querySelector('main :is(h1, h2)') && !document.querySelector('.loading'));
}

/** The menu has these pages for this user. */
export const pagesInMenu = (page: Page): Promise<string[]> =>
  page.locator('.menu a').evaluateAll(all => all.map(one => one.getAttribute('href')!));

export async function signIn(page: Page, user = 'guest', password = 'guest'): Promise<void> {
  // The page before a sign-out may have a field "Filter by name".
  const form = page.locator('.sign-in');
  await form.waitFor().catch(async error => {
    throw new Error(`There is no form to sign in with, but: ${await page.innerText('body')}`, { cause: error });
  });
  await form.getByLabel('Name').fill(user);
  await form.getByLabel('Password').fill(password);
  await page.getByRole('button', { name: 'Sign in' }).click();
  await page.getByRole('main').waitFor();
  await page.locator('.shell').waitFor();
}

/** A schedule for the first day of this month is not due for months, whenever a test runs. */
export const distantMonth = ((new Date().getUTCMonth() + 6) % 12) + 1;
