// Reads JSON Lines as editors, shells and spreadsheets save them.

import { isUtf8 } from 'node:buffer';
import { createReadStream } from 'node:fs';
import { PosthornError } from './errors.js';

/** A file, a text, or single lines. The file `-` is the standard input. An object stands for its JSON. */
export type LineSource<Item = never> =
  { file: string | URL } | { text: string } | Iterable<string | Item> | AsyncIterable<string | Item>;

/** A line that is not blank, or the reason why it cannot be read. `number` counts from 1. */
export type NumberedLine = { number: number; text: string } | { number: number; error: string };

export const lineSizeMax = 3 << 20;
const tooLong = 'the line has more than 3 MiB';
const encodings: Record<string, string> = { fffe: 'utf-16le', feff: 'utf-16be' };

/** Throws if the input as a whole is in another format. */
export async function* numberedLines<Item extends object>(
  source: LineSource<Item>,
  encode: (item: Item) => string,
): AsyncGenerator<NumberedLine> {
  let number = 0;
  let isFirst = true;
  for await (const item of itemsOf(source)) {
    number++;
    if (item instanceof Uint8Array)
      throw new TypeError('the lines must be strings or objects: use { file } for a file');
    let text: string;
    try {
      if (item instanceof Unreadable) throw item;
      // `trim` also removes a byte order mark.
      text = typeof item === 'string' ? item.trim() : encode(item);
    } catch (error) {
      yield { number, error: (error as Error).message };
      continue;
    }
    if (text === '') continue;
    if (isFirst) checkFormat(text);
    isFirst = false;
    yield Buffer.byteLength(text) > lineSizeMax ? { number, error: tooLong } : { number, text };
  }
}

class Unreadable extends Error {}

function itemsOf<Item>(source: LineSource<Item>): Iterable<string | Item> | AsyncIterable<string | Item | Unreadable> {
  if (typeof source === 'object' && source !== null) {
    if (Symbol.iterator in source || Symbol.asyncIterator in source) return source;
    if ('text' in source) return source.text.split('\n');
    if ('file' in source) return linesOfBytes(source.file === '-' ? process.stdin : createReadStream(source.file));
  }
  throw new TypeError('the lines must be an iterable, { file } or { text }');
}

function checkFormat(firstLine: string): void {
  const refuse = (cause: string, advice: string) => {
    throw new PosthornError('invalid', `the input is ${cause}, but each line must be one JSON object: ${advice}`);
  };
  if (firstLine.includes('\0')) refuse('binary, or UTF-16 without a byte order mark', 'save it as UTF-8');
  if (firstLine.startsWith('[')) refuse('a JSON array', "convert it with `jq -c '.[]'`");
  if (firstLine === '{') refuse('pretty-printed JSON', 'convert it with `jq -c .`');
}

/** Keeps at most one line in memory, and only the start of one that is too long. */
async function* linesOfBytes(input: AsyncIterable<Buffer>): AsyncGenerator<string | Unreadable> {
  let parts: Buffer[] = [];
  let size = 0;
  const add = (part: Buffer) => {
    if (size <= 2 * lineSizeMax) parts.push(part);
    size += part.length;
  };
  const take = () => {
    const line = Buffer.concat(parts);
    const isCut = line.length < size;
    parts = [];
    size = 0;
    // The start of a cut line still shows whether the file is one JSON array.
    if (isCut || isUtf8(line) || line.includes(0)) return line.toString();
    return new Unreadable('the line is not valid UTF-8: save the file as UTF-8');
  };
  for await (const chunk of asUtf8(input)) {
    let start = 0;
    for (let end = chunk.indexOf('\n'); end >= 0; end = chunk.indexOf('\n', start)) {
      add(chunk.subarray(start, end));
      yield take();
      start = end + 1;
    }
    add(chunk.subarray(start));
  }
  yield take();
}

/** Converts UTF-16 that has a byte order mark. Other bytes pass unchanged. */
async function* asUtf8(input: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let head: Buffer | undefined = Buffer.alloc(0);
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  for await (let chunk of input) {
    if (head) {
      head = chunk = Buffer.concat([head, chunk]);
      if (chunk.length < 2) continue;
      head = undefined;
      const encoding = encodings[chunk.toString('hex', 0, 2)];
      if (encoding) decoder = new TextDecoder(encoding);
    }
    yield decoder ? Buffer.from(decoder.decode(chunk, { stream: true })) : chunk;
  }
  yield head ?? Buffer.from(decoder?.decode() ?? '');
}
