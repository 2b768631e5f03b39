// The code and data of an error travel at the start of its reason: `error-code=CODE data=JSON | TEXT`.

import { comesBackEqual } from './plain-data.js';

/** The part of an error that programs read. */
export interface ErrorDetail {
  /** 1 to 64 ASCII letters, digits, `_`, `.`, `:` and `-`. */
  readonly code: string;
  /** Plain data, of at most 2,048 bytes in JSON. */
  readonly data?: unknown;
}

export interface Reason {
  readonly text: string;
  readonly detail?: ErrorDetail | undefined;
}

const prefix = 'error-code=';
const dataSizeMax = 2048;
const validCode = /^[\w.:-]{1,64}$/;
const encodedDetail = /^error-code=([\w.:-]{1,64})(?: data=([ -{}~]{1,2048}))? \| /;

/** Never throws, because that would turn a rejection into a retry. Invalid details are dropped, and the text says why. */
export function encodeReason(text: string, detail?: Partial<ErrorDetail>): string {
  let plain = text;
  try {
    const head = detail && headOf(detail);
    if (head) return `${head} | ${text}`;
  } catch (error) {
    plain = `${text} (the details of this error were dropped: ${(error as Error | undefined)?.message})`;
  }
  // The space keeps a user's text from passing for a code.
  return plain.startsWith(prefix) ? ` ${plain}` : plain;
}

export function decodeReason(reason: string): Reason {
  const [head, code, json] = encodedDetail.exec(reason) ?? [];
  if (!head || !code) return { text: reason };
  try {
    return { text: reason.slice(head.length), detail: json ? { code, data: JSON.parse(json) } : { code } };
  } catch {
    return { text: reason };
  }
}

function headOf({ code, data, ...others }: Partial<ErrorDetail>): string | undefined {
  for (const name in others) throw new TypeError(`there is no option '${name}'`);
  if (code === undefined && data === undefined) return undefined;
  if (code === undefined) throw new TypeError("'data' needs a 'code'");
  if (typeof code !== 'string' || !validCode.test(code))
    throw new TypeError("'code' must have 1 to 64 ASCII letters, digits, '_', '.', ':' and '-'");
  return data === undefined ? prefix + code : `${prefix}${code} data=${asciiJson(data)}`;
}

function asciiJson(data: unknown): string {
  const json = JSON.stringify(data);
  if (!comesBackEqual(data)) throw new TypeError("'data' is not plain data");
  if (json.replaceAll('\\\\', '').includes('\\ud')) throw new TypeError("'data' contains half of a surrogate pair");
  const ascii = json.replace(/[^ -{}~]/g, unit => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
  if (ascii.length <= dataSizeMax) return ascii;
  throw new RangeError(`'data' has ${ascii.length} bytes, but may have at most ${dataSizeMax}`);
}
