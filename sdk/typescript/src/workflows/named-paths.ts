// Finds the outer variables that the source of a function names, and the fields that it takes from them.

import { createRequire } from 'node:module';
import { ownFile } from '../own-file.js';
import type { UserFunction } from '../source-lines.js';

export interface NamedPath {
  readonly variable: string;
  readonly fields: readonly string[];
  /** The function takes only a part of the value, and its source does not say which. */
  readonly isPartial: boolean;
}

interface Word {
  readonly text: string;
  readonly role: 'use' | 'declaration' | undefined;
}

type Parser = typeof import('sucrase/dist/types/parser/index.js');
type Tokenizer = typeof import('sucrase/dist/types/parser/tokenizer/index.js');

const sourcesMax = 1000;
const lookups = new Set<unknown>(['get', 'has', 'at']);
const known = new Map<string, NamedPath[]>();

/** Returns no path for a function whose source cannot be read, such as a bound one. */
export function namedPaths(code: UserFunction): NamedPath[] {
  const source = Function.prototype.toString.call(code);
  // The source of a method is not an expression.
  const paths = known.get(source) ?? pathsIn(wordsOf(`(${source})`) ?? wordsOf(`({${source}})`) ?? []);
  if (known.size === sourcesMax) known.clear();
  known.set(source, paths);
  return paths;
}

function wordsOf(source: string): Word[] | undefined {
  try {
    const load = createRequire(ownFile);
    const { parse }: Parser = load('sucrase/dist/parser');
    const { IdentifierRole, isDeclaration }: Tokenizer = load('sucrase/dist/parser/tokenizer');
    return parse(source, false, false, false).tokens.map(token => {
      const isUse = [IdentifierRole.Access, IdentifierRole.ObjectShorthand].includes(token.identifierRole!);
      const role = isUse ? 'use' : isDeclaration(token) ? 'declaration' : undefined;
      return { text: source.slice(token.start, token.end), role };
    });
  } catch {
    return undefined;
  }
}

/** Leaves out each name that the function also declares, since that may hide the outer variable. */
function pathsIn(words: Word[]): NamedPath[] {
  const texts = words.map(({ text }) => text);
  const declared = new Set(texts.filter((_, at) => words[at]!.role === 'declaration'));
  const paths = new Map<string, NamedPath>();
  for (const [at, { text, role }] of words.entries()) {
    if (role !== 'use' || declared.has(text)) continue;
    const path = pathAt(texts, at);
    paths.set(JSON.stringify(path), path);
  }
  return [...paths.values()];
}

function pathAt(texts: string[], start: number): NamedPath {
  const variable = texts[start]!;
  const fields: string[] = [];
  for (let at = start + 1; ; ) {
    const hasDot = texts[at] === '.' || texts[at] === '?.';
    if (hasDot) at++;
    // A method may use all of its object.
    if (texts[at] === '(') return { variable, fields, isPartial: lookups.has(fields.pop()) };
    if (texts[at] === '[') {
      const literal = /^(?:(\d+)|['"]([^\\]*)['"])$/.exec(texts[at + 1]!);
      if (!literal || texts[at + 2] !== ']') return { variable, fields, isPartial: true };
      fields.push((literal[1] ?? literal[2])!);
      at += 3;
    } else if (hasDot) {
      fields.push(texts[at++]!);
    } else {
      const isDestructured = texts[start - 1] === '=' && (texts[start - 2] === '}' || texts[start - 2] === ']');
      return { variable, fields, isPartial: isDestructured };
    }
  }
}
