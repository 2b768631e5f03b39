// Reads a password or a token from its file, as the command line does.

import { readFileSync } from 'node:fs';

/** Returns the file's one line, without a byte order mark and the empty lines after it. */
export function readSecretFile(path: string): string {
  const text = decode(readFileSync(path)).replace(/^\ufeff/, '');
  const line = /^([^\p{Cc}\ufffd]+)(?:[\r\n][ \t\r\n]*)?$/u.exec(text);
  if (!line?.[1]) throw new Error(`${path} must contain one line of UTF-8, without control characters`);
  return line[1];
}

function decode(bytes: Buffer): string {
  const mark = bytes.toString('hex', 0, 4);
  if (bytes.length % 4 === 0 && (mark === 'fffe0000' || mark === '0000feff')) {
    if (mark === '0000feff') bytes.swap32();
    const codes = Array.from({ length: bytes.length / 4 }, (_, index) => bytes.readUInt32LE(4 * index));
    return codes.map(code => String.fromCodePoint(code > 0x10ffff ? 0xfffd : code)).join('');
  }
  if (bytes.length % 2 !== 0 || !/^(fffe|feff)/.test(mark)) return bytes.toString('utf8');
  return (mark.startsWith('feff') ? bytes.swap16() : bytes).toString('utf16le');
}
