// Works on the JSON text of stored states, so that each number keeps its digits in any browser.

const tokensOf = (json: string): string[] => json.match(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s"{}[\],:]+/g) ?? [];
const opens = (token = '') => token === '{' || token === '[';
const closes = (token = '') => token === '}' || token === ']';

export const compact = (json: string): string => tokensOf(json).join('');

export function indented(json: string): string {
  let depth = 0;
  const lineBreak = (by: number) => {
    depth += by;
    return `\n${'  '.repeat(depth)}`;
  };
  return tokensOf(json)
    .map((token, at, all) => {
      if (opens(token) && !closes(all[at + 1])) return token + lineBreak(1);
      if (closes(token) && !opens(all[at - 1])) return lineBreak(-1) + token;
      return token === ',' ? token + lineBreak(0) : token === ':' ? ': ' : token;
    })
    .join('');
}

/** Returns the text of each member of an object or array, and nothing for other values. `json` must be valid. */
export function membersOf(json: string): Map<string, string> {
  const [first, ...tokens] = tokensOf(json);
  const members = new Map<string, string>();
  let depth = 0;
  let start = 0;
  for (const [at, token] of tokens.entries()) {
    if (depth === 0 && at > start && (token === ',' || closes(token))) {
      const own = tokens.slice(start, at);
      if (first === '{') members.set(JSON.parse(own[0]!), own.slice(2).join(''));
      else members.set(`${members.size}`, own.join(''));
      start = at + 1;
    }
    depth += opens(token) ? 1 : closes(token) ? -1 : 0;
  }
  return members;
}

export interface FieldChange {
  path: string;
  /** Undefined if the field is added. */
  before: string | undefined;
  /** Undefined if the field is removed. */
  after: string | undefined;
}

/** Compares two compact texts. The order of an object's fields does not count. */
export function changesOf(before: string | undefined, after: string | undefined, path: string[] = []): FieldChange[] {
  if (before === after) return [];
  if (!before || !after || !opens(before[0]) || before[0] !== after[0])
    return [{ path: path.join('.'), before, after }];
  const [old, next] = [membersOf(before), membersOf(after)];
  return [...new Set([...old.keys(), ...next.keys()])].flatMap(key =>
    changesOf(old.get(key), next.get(key), [...path, key]),
  );
}

export interface FileLine {
  number: number;
  text: string;
}

/** Returns the lines of a file that are not blank. Throws if the file is not JSON Lines in UTF-8 or UTF-16. */
export function linesOf(file: Uint8Array): FileLine[] {
  const encoding = file[0] === 0xff ? 'utf-16le' : file[0] === 0xfe ? 'utf-16be' : 'utf-8';
  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(file);
  } catch {
    throw new Error('The file is not text in UTF-8 or UTF-16. Save it as UTF-8.');
  }
  const lines = text
    .split('\n')
    .map((line, at) => ({ number: at + 1, text: line.trim() }))
    .filter(line => line.text);
  const first = lines[0]?.text;
  if (!first) throw new Error('The file is empty.');
  if (first === '{' || first[0] === '[')
    throw new Error(`The file is ${first === '{' ? 'indented JSON' : 'a JSON array'}. Put each actor on its own line.`);
  return lines;
}
