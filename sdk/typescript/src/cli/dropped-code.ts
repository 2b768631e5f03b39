// Sucrase removes every namespace and `export import` as if it were a type. The loader refuses those with values.

import { createRequire } from 'node:module';

const load = createRequire(import.meta.url);
const { parse }: typeof import('sucrase/dist/types/parser/index.js') = load('sucrase/dist/parser');
const { formatTokenType }: typeof import('sucrase/dist/types/parser/tokenizer/types.js') = load(
  'sucrase/dist/parser/tokenizer/types',
);

function tokensOf(source: string) {
  return parse(source, false, true, false).tokens.map(({ type, start, end, isType }) => {
    return { type: formatTokenType(type), text: source.slice(start, end), start, end, isType };
  });
}

/** Returns the first construct that would lose its values, with its offset. */
export function findDroppedCode(source: string): { message: string; offset: number } | undefined {
  if (!/\b(namespace|module|export\s+import)\s/.test(source)) return undefined;
  const tokens = tokensOf(source);
  // It counts only the braces of types. A namespace within those is part of a declaration, or of another namespace.
  let depth = 0;
  let namespace: { offset: number; bodyStart?: number } | undefined;
  for (const [index, { type, text, start, end, isType }] of tokens.entries()) {
    const [before, next, afterNext] = [tokens[index - 1]?.text, tokens[index + 1], tokens[index + 2]?.type];
    if (depth === 0 && type === 'import' && before === 'export' && next?.text !== 'type')
      return { message: '`export import` is not supported: use `export const`, or compile with tsc', offset: start };
    if (!isType) continue;
    const isNamespace = /^(namespace|module)$/.test(text) && next?.type === 'name' && /^[.{]$/.test(afterNext ?? '');
    if (depth === 0 && isNamespace && before !== 'declare') namespace = { offset: start };
    if (type === '{' || type === '${') depth++;
    if (type === '{' && namespace) namespace.bodyStart ??= end;
    if (type !== '}' || --depth > 0 || !namespace) continue;
    if (hasValues(source.slice(namespace.bodyStart, start)))
      return { message: 'a namespace with values is not supported: use a module, or compile with tsc', ...namespace };
    namespace = undefined;
  }
  return undefined;
}

function hasValues(body: string): boolean {
  const isCode = ({ type, isType }: { type: string; isType: boolean }) => !isType && !/^(export|;|eof)$/.test(type);
  return tokensOf(body).some(isCode) || findDroppedCode(body) !== undefined;
}
