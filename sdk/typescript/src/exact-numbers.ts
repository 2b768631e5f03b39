// Reads the integers in JSON that a JavaScript number would round, such as the ids that other languages write.

import { digitsMax } from './value-types.js';

type Container = Record<string, unknown>;

/** Every integer of up to 15 digits survives. */
const longNumber = /\d{16}/;
const tokens = /\\.|"|-?\d[\d.eE+-]*/g;
const longInteger = new RegExp(`^-?\\d{16,${digitsMax}}$`);

/** Like `JSON.parse`, but returns a bigint for each integer whose number would have other digits. */
export function parseExactly(json: string): unknown {
  const root = { value: JSON.parse(json) };
  const quoted = quoteLongIntegers(json);
  if (quoted === json) return root.value;
  // Node.js 20 does not show a reviver the text of a number. The loop also visits the pairs that it adds.
  const pairs: [Container, Container][] = [[root, { value: JSON.parse(quoted) }]];
  for (const [rounded, exact] of pairs) {
    for (const [key, part] of Object.entries(rounded)) {
      if (typeof part === 'object' && part !== null) pairs.push([part as Container, exact[key] as Container]);
      else if (part !== exact[key]) rounded[key] = BigInt(exact[key] as string);
    }
  }
  return root.value;
}

/** Returns the same text if `JSON.parse` rounds no integer of it. */
export function quoteLongIntegers(json: string): string {
  if (!longNumber.test(json)) return json;
  let isInString = false;
  return json.replace(tokens, token => {
    if (token === '"') isInString = !isInString;
    return !isInString && longInteger.test(token) && String(Number(token)) !== token ? `"${token}"` : token;
  });
}
