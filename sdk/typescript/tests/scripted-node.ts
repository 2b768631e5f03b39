// A transport whose other end is the test. Items pass through real frames.

import { readFileSync } from 'node:fs';
import { type Kind, PosthornError, type WorkerOptions } from 'posthorn';
import { FrameWriter, parseFrame } from '#internal/wire/frames.js';
import type { Item } from '#internal/wire/items.js';
import type { Receiver, Transport } from '#internal/wire/transport.js';
import { Worker } from '#internal/worker/worker.js';

/** An item with parsed JSON in the place of each index of a body. */
// biome-ignore lint/suspicious/noExplicitAny: tests read any field of an item.
export type Plain = Record<string, any>;

const bodyFields = new Set(['body', 'state', 'reply', 'progress', 'stepResult', 'manifest', 'note']);
export const limits = { bodyMax: 100_000, frameMax: 400_000 };

export function plain({ b = [], ...fields }: Item): Plain {
  return JSON.parse(JSON.stringify(fields), (key, value) =>
    bodyFields.has(key) ? JSON.parse(String(b[value])) : value,
  );
}

export function packed(fields: Plain): Item {
  const b: (string | Uint8Array)[] = [];
  const json = JSON.stringify(fields, (key, value) =>
    bodyFields.has(key) && value !== undefined
      ? b.push(value instanceof Uint8Array ? value : JSON.stringify(value)) - 1
      : value,
  );
  return { b, ...JSON.parse(json) };
}

export class ScriptedNode implements Transport {
  hello: Plain = {};
  isClosed = false;
  readonly #sent: Plain[] = [];
  readonly #writer = new FrameWriter(frame => this.#sent.push(...parseFrame(Buffer.from(frame)).map(plain)));
  #receiver: Receiver | undefined;

  open(hello: Item, receiver: Receiver): void {
    this.hello = plain(hello);
    this.#receiver = receiver;
    this.#writer.frameMax = limits.frameMax;
    this.welcome();
  }

  send(item: Item): void {
    this.#writer.add(item);
    this.#writer.flush();
  }

  async close(): Promise<void> {
    this.isClosed = true;
  }

  welcome(fields: Plain = {}): void {
    this.push({ t: 'welcome', ...limits, ...fields });
  }

  push(item: Plain): void {
    this.#receiver!.receive(packed(item));
  }

  cut(isFinal = false): void {
    this.#receiver!.lost(new PosthornError(isFinal ? 'refused' : 'unavailable', 'cut'), isFinal);
  }

  /** Returns what was sent since the last call. */
  take(): Plain[] {
    return this.#sent.splice(0);
  }
}

export class ScriptedWorker extends ScriptedNode {
  readonly log: string[] = [];
  readonly worker: Worker;
  #grants = 0;

  constructor(
    readonly kind: Kind,
    options: WorkerOptions = {},
  ) {
    super();
    this.worker = new Worker('test', [kind], this, { release: '1', log: text => this.log.push(text), ...options });
    void this.worker.start();
  }

  /** Starts a task, and returns its grant. */
  begin(fields: Plain): string {
    const grant = String(++this.#grants);
    this.push({ t: 'task', grant, actor: `${this.kind.name}/1`, now: 1000, askPrefix: 'ask-7-', ...fields });
    return grant;
  }

  /** Runs a task to its end, and returns its items except for reads and warnings. */
  async task(fields: Plain, answer?: (read: Plain) => Plain): Promise<Plain[]> {
    const grant = this.begin(fields);
    const items: Plain[] = [];
    while (!items.some(item => item.end || item.t === 'end')) {
      await new Promise(setImmediate);
      for (const item of this.take()) {
        if (item.t === 'read') this.push({ t: 'value', grant, id: item.id, ...answer!(item) });
        else if (item.t !== 'warning') items.push(item);
      }
    }
    return items;
  }
}

/** Matches the position of the line of a test's source that ends with the comment `mark`. */
export function lineOf(file: string, mark: string): RegExp {
  const lines = readFileSync(new URL(`../tests/${file}`, import.meta.url), 'utf8').split('\n');
  return new RegExp(`${file}:${lines.findIndex(line => line.endsWith(`// ${mark}`)) + 1}:`);
}
