// A frame is a 32-bit length, a JSON array of items, and then their bodies.

import { wellFormed } from '../json-text.js';
import type { Body, Item } from './items.js';

const lengthSize = 4;
const emptyFrameSize = lengthSize + '[]'.length;

/** Packs items into frames of at most `frameMax` bytes, of which at most `jsonMax` are JSON. */
export class FrameWriter {
  frameMax = Number.POSITIVE_INFINITY;
  jsonMax = Number.POSITIVE_INFINITY;
  #jsonSize = emptyFrameSize;
  #heads: string[] = [];
  #bodies: Body[] = [];
  #size = emptyFrameSize;

  constructor(private readonly write: (frame: Uint8Array) => void) {}

  /** Writes the current frame first if the item does not fit. Throws a `RangeError` if it fits no frame. */
  add(item: Item): void {
    const bodies = item.b ?? [];
    const sizes = bodies.map(body => Buffer.byteLength(body));
    const head = wellFormed(JSON.stringify({ ...item, b: sizes.length > 0 ? sizes : undefined }));
    const jsonSize = Buffer.byteLength(head) + ','.length;
    const size = sizes.reduce((sum, one) => sum + one, jsonSize);
    if (emptyFrameSize + size > this.frameMax || emptyFrameSize + jsonSize > this.jsonMax) {
      const limits = `${this.frameMax}, and ${this.jsonMax} without the bodies`;
      throw new RangeError(`the ${item.t} has ${size} bytes in all, but the node accepts at most ${limits}`);
    }
    if (this.#size + size > this.frameMax || this.#jsonSize + jsonSize > this.jsonMax) this.flush();
    this.#jsonSize += jsonSize;
    this.#heads.push(head);
    for (const body of bodies) this.#bodies.push(body);
    this.#size += size;
  }

  /** Writes the current frame, even if it has no items. */
  flush(): void {
    const frame = Buffer.allocUnsafe(this.#size);
    let at = lengthSize + frame.write(`[${this.#heads.join(',')}]`, lengthSize);
    frame.writeUInt32BE(at - lengthSize);
    for (const body of this.#bodies) {
      if (typeof body === 'string') {
        at += frame.write(body, at);
      } else {
        frame.set(body, at);
        at += body.length;
      }
    }
    this.#heads = [];
    this.#bodies = [];
    this.#size = this.#jsonSize = emptyFrameSize;
    this.write(frame.subarray(0, at));
  }
}

/** Returns the items of a frame, whose bodies share its memory. Throws a `SyntaxError` if it is malformed. */
export function parseFrame(frame: Buffer): Item[] {
  let at = lengthSize + (frame.length < lengthSize ? 0 : frame.readUInt32BE());
  if (at > frame.length) throw new SyntaxError('the frame ends before its items do');
  const items: unknown = JSON.parse(frame.toString('utf8', lengthSize, at));
  if (!Array.isArray(items)) throw new SyntaxError('the items are not an array');
  const takeBody = (size: number) => {
    if (!Number.isInteger(size) || size < 0 || size > frame.length - at)
      throw new SyntaxError('a body has an invalid size');
    at += size;
    return frame.subarray(at - size, at);
  };
  for (const item of items) {
    if (typeof item?.t !== 'string') throw new SyntaxError('an item has no name');
    if (item.b === undefined) continue;
    if (!Array.isArray(item.b)) throw new SyntaxError('the sizes of the bodies are not an array');
    item.b = item.b.map(takeBody);
  }
  if (at !== frame.length) throw new SyntaxError('the frame has bytes after its last body');
  return items;
}
