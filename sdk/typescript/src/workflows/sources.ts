import { readFileSync } from 'node:fs';

export const commentOrString = /\/\/.*|\/\*[\s\S]*?\*\/|'(?:\\.|[^'\\\n])*'|"(?:\\.|[^"\\\n])*"/g;

/** Reads the file of `file:line:column`. Both numbers count from 1. */
export function sourceAt(place: string): { lines: string[]; number: number; column: number } | undefined {
  const [, file = '', number, column] = /^(?:[^/\\]* \()?(.*):(\d+):(\d+)\)?$/.exec(place) ?? [];
  try {
    const lines = readFileSync(file.startsWith('file:') ? new URL(file) : file, 'utf8').split('\n');
    return { lines, number: Number(number), column: Number(column) };
  } catch {
    // A deployed program may lack the sources that its source map names.
    return undefined;
  }
}
