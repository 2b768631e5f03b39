// A type trailer is white space after a JSON text, which other readers ignore. docs/internals/worker-protocol.md specifies it.

const marker = '\t \t\t \t  ';
const tab = 9;
const space = 32;
const spellings = Array.from({ length: 256 }, (_, byte) =>
  byte.toString(2).padStart(8, '0').replaceAll('0', ' ').replaceAll('1', '\t'),
);
const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true });

/** Returns `json` with a trailer that contains `types`, if there are any. */
export function withTrailer(json: string, types: unknown): string {
  if (!types) return json;
  let body = json + marker;
  for (const byte of encoder.encode(JSON.stringify(types))) body += spellings[byte];
  return body;
}

export function withoutTrailer(body: string): string {
  return body.slice(0, startOfTrailer(body));
}

/** Returns the object in the trailer, or `undefined` if there is no valid one. */
export function typesIn(body: string): object | undefined {
  const start = startOfTrailer(body) + marker.length;
  if (start > body.length) return undefined;
  const bytes = new Uint8Array((body.length - start) / 8);
  for (let bit = 0; start + bit < body.length; bit++)
    if (body.charCodeAt(start + bit) === tab) bytes[bit >> 3]! |= 128 >> (bit & 7);
  try {
    const types = JSON.parse(decoder.decode(bytes));
    return types && typeof types === 'object' && !Array.isArray(types) ? types : undefined;
  } catch {
    return undefined;
  }
}

/** Returns the length of the body if it has no trailer. */
function startOfTrailer(body: string): number {
  let at = body.length;
  while (at > 0 && (body.charCodeAt(at - 1) === space || body.charCodeAt(at - 1) === tab)) at--;
  const size = body.length - at;
  return size > marker.length && size % 8 === 0 && body.startsWith(marker, at) ? at : body.length;
}
