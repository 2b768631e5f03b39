// The parts of the JSON encoding that a browser also uses.

/** Every receiver can read this as an empty object. The space tells this SDK that the sender gave none. */
export const missingJson = '{ }';

/** Replaces each half of a surrogate pair with U+FFFD, as UTF-8 does. `JSON.stringify` escapes it, which the node refuses. */
export function wellFormed(json: string): string {
  if (!json.includes('\\ud')) return json;
  return json.replace(/\\(?:\\|ud[89a-f]..)/g, found => (found === '\\\\' ? found : '\ufffd'));
}

export function fromJson(text: string | undefined): unknown {
  return text ? JSON.parse(text) : undefined;
}

/** Returns the forms in which the other languages read 64-bit integers and bytes. */
export function portableForm(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const original = this[key];
  if (original instanceof Uint8Array) return Array.from(original);
  return typeof value === 'bigint' ? String(value) : value;
}

/** Throws if `text`, the JSON of `value`, has lost a part of it, such as a `Map` or `NaN`. */
export function checkNoLoss(value: unknown, text: string, what: string): void {
  // Each lost value leaves one of these two.
  const loss = (text.includes('{}') || text.includes('null')) && findLoss(value);
  if (loss) throw new TypeError(`${what} is not JSON: ${loss.path.join('.') || 'it'} is ${loss.found}`);
}

// `JSON.stringify` has accepted the value, so it has no cycle and its depth is bounded.
function findLoss(value: unknown): { path: string[]; found: string } | undefined {
  if (typeof value === 'number' && !Number.isFinite(value)) return { path: [], found: String(value) };
  if (typeof value !== 'object' || value === null || 'toJSON' in value || value instanceof Uint8Array) return undefined;
  const keys = Object.keys(value);
  if (keys.length === 0) {
    const tag = Object.prototype.toString.call(value).slice('[object '.length, -1);
    if (tag !== 'Object' && tag !== 'Array') return { path: [], found: `of the type ${tag}` };
  }
  for (const key of keys) {
    const loss = findLoss((value as Record<string, unknown>)[key]);
    if (loss) return { path: [key, ...loss.path], found: loss.found };
  }
  return undefined;
}
