// The frames of wire/frames.ts without Node.js. All bodies are strings, and each outgoing frame has at most one item.

import { wellFormed } from '../json-text.js';
import type { Item } from '../wire/items.js';

const lengthSize = 4;
const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Returns a heartbeat if there is no item. */
export function encodeFrame(item?: Item): Uint8Array {
  const bodies = (item?.b ?? []).map(body => encoder.encode(body as string));
  const b = bodies.length > 0 ? bodies.map(body => body.length) : undefined;
  const head = encoder.encode(wellFormed(JSON.stringify(item ? [{ ...item, b }] : [])));
  const frame = new Uint8Array(bodies.reduce((sum, body) => sum + body.length, lengthSize + head.length));
  new DataView(frame.buffer).setUint32(0, head.length);
  let at = lengthSize;
  for (const part of [head, ...bodies]) {
    frame.set(part, at);
    at += part.length;
  }
  return frame;
}

/** Throws if the frame is malformed. */
export function decodeFrame(frame: ArrayBuffer): Item[] {
  let at = lengthSize;
  const take = (size: number) => {
    at += size;
    return decoder.decode(new Uint8Array(frame, at - size, size));
  };
  const items: (Omit<Item, 'b'> & { b?: number[] })[] = JSON.parse(take(new DataView(frame).getUint32(0)));
  return items.map(item => ({ ...item, b: item.b?.map(take) }) as Item);
}
