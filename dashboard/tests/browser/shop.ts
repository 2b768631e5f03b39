// The program of tests/dashboard/shop.cpp: a node whose orders can be made to fail. Needs POSTHORN_SHOP, where it was built.

import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort, guest, until } from './node';

export const shopProgram = process.env.POSTHORN_SHOP;

export class Shop {
  private program: ChildProcess | null = null;

  private constructor(
    private readonly folder: string,
    readonly httpPort: number,
    readonly amqpPort: number,
    private readonly orders: number,
  ) {}

  static async open(orders: number): Promise<Shop> {
    const folder = await mkdtemp(join(tmpdir(), 'posthorn-shop.'));
    const shop = new Shop(folder, await freePort(), await freePort(), orders);
    await shop.run();
    return shop;
  }

  get address(): string {
    return `http://127.0.0.1:${this.httpPort}`;
  }

  get pid(): number {
    return this.program!.pid!;
  }

  async run(): Promise<void> {
    const options = [join(this.folder, 'store'), this.httpPort, this.amqpPort, this.orders].map(String);
    const program = spawn(shopProgram as string, options, {
      stdio: ['pipe', 'pipe', 'pipe'],
    });
    this.program = program;
    let said = '';
    let logged = '';
    program.stderr.on('data', text => {
      logged = (logged + text).slice(-2000);
    });
    program.stdout.on('data', text => {
      said += text;
    });
    await until(async () => {
      if (program.exitCode !== null) throw new Error(`The shop ended with ${program.exitCode}: ${logged}`);
      return said.includes('ready');
    }, 120_000);
  }

  async stop(): Promise<void> {
    const running = this.program;
    this.program = null;
    if (!running || running.exitCode !== null) return;
    const ended = new Promise(done => running.once('exit', done));
    running.stdin?.end();
    await ended;
  }

  async close(): Promise<void> {
    await this.stop();
    await rm(this.folder, { recursive: true, force: true });
  }

  async ask<T>(method: string, path: string, body?: unknown): Promise<T> {
    const answer = await fetch(`${this.address}/api/${path}`, {
      method,
      headers: { Authorization: guest },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    });
    const text = await answer.text();
    if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${text}`);
    return (text ? JSON.parse(text) : undefined) as T;
  }

  /** Tells an order to charge so much. It fails if that is negative. */
  async charge(order: number, amount: number): Promise<void> {
    await this.ask('POST', 'exchanges/%2F/amq.default/publish', {
      properties: { type: 'Charge', content_type: 'application/json', delivery_mode: 2 },
      routing_key: `order/${order}`,
      payload: JSON.stringify({ amount }),
      payload_encoding: 'string',
    });
  }

  kill(path: string): Promise<void> {
    return this.ask('POST', `actors/kill?${new URLSearchParams({ path })}`);
  }
}
