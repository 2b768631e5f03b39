import { spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import { findBinary } from '../binaries.js';
import { Pending } from '../pending.js';
import { FrameWriter, parseFrame } from '../wire/frames.js';
import type { Item } from '../wire/items.js';
import { withinRealTime } from './real-time.js';

const answerTimeMax = 60_000;
const frameMax = 64 << 20;

/** One `posthornd --test-server`. It keeps no process alive, and ends with its pipe. */
export class ServerProcess {
  readonly #child = spawn(findBinary('posthornd'), ['--test-server']);
  readonly #exited = new Pending();
  readonly #unsent: Uint8Array[] = [];
  readonly #writer = new FrameWriter(frame => this.#unsent.push(frame));
  #chunks: Buffer[] = [];
  #size = 0;
  #sizeMin = 0;
  #answer: Pending<Item[]> | undefined;
  #failure: Error | undefined;
  #stderr = '';

  constructor() {
    const child = this.#child;
    this.#writer.frameMax = frameMax;
    child.stdout.on('data', chunk => this.#onData(chunk));
    child.stderr.on('data', chunk => {
      this.#stderr = (this.#stderr + chunk).slice(-4000);
    });
    // The exit that follows has the better explanation.
    child.stdin.on('error', () => {});
    child.on('error', error => this.#fail(error.message));
    child.on('close', (code, signal) => {
      this.#fail(this.#stderr.trim() || `it ended with ${signal ?? `code ${code}`}`);
      this.#exited.resolve();
    });
    for (const handle of [child, child.stdin, child.stdout, child.stderr]) (handle as Socket).unref();
  }

  /** Queues an item for the next `exchange`. */
  add(item: Item): void {
    this.#writer.add(item);
  }

  /** Sends the queued items, and returns the server's. */
  async exchange(): Promise<Item[]> {
    this.#writer.flush();
    const answers: Item[][] = [];
    for (const frame of this.#unsent.splice(0)) {
      if (this.#failure) throw this.#failure;
      this.#answer = new Pending();
      this.#child.stdin.write(frame);
      answers.push(await this.#await(this.#answer.promise));
    }
    return answers.flat();
  }

  close(): Promise<void> {
    this.#child.stdin.end();
    return this.#await(this.#exited.promise);
  }

  #await<T>(promise: Promise<T>): Promise<T> {
    return withinRealTime(promise, answerTimeMax, () => {
      this.#child.kill('SIGKILL');
      return `the test server has not answered for ${answerTimeMax} ms`;
    });
  }

  #onData(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#size += chunk.length;
    if (this.#size < this.#sizeMin) return;
    const frame = Buffer.concat(this.#chunks);
    try {
      this.#sizeMin = frameSizeMin(frame);
      if (this.#size < this.#sizeMin) return;
      this.#chunks = [];
      this.#size = this.#sizeMin = 0;
      this.#answer?.resolve(parseFrame(frame));
    } catch (error) {
      this.#fail(`its answer is invalid: ${error}`);
    }
  }

  #fail(reason: string): void {
    this.#failure ??= new Error(`the test server ${this.#child.spawnfile} has failed: ${reason}`);
    this.#answer?.reject(this.#failure);
  }
}

/** Returns the size of a frame, as far as its start tells. */
function frameSizeMin(start: Buffer): number {
  const end = 4 + (start.length < 4 ? 0 : start.readUInt32BE());
  if (start.length < end) return end;
  const items: { b?: number[] }[] = JSON.parse(start.toString('utf8', 4, end));
  return items.flatMap(item => item.b ?? []).reduce((sum, size) => sum + size, end);
}
