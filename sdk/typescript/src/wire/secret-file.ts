// Reads a password or a token from its file.

import { readFileSync } from 'node:fs';

/** Returns the file's one line, without a byte order mark and the empty lines after it. */
export function readSecretFile(path: string): string {
  const text = new TextDecoder().decode(readFileSync(path));
  const line = /^([^\p{Cc}\ufffd]+)(?:[\r\n][ \t\r\n]*)?$/u.exec(text);
  if (!line?.[1]) throw new Error(`${path} must contain one line of UTF-8, without control characters`);
  return line[1];
}
