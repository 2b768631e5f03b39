// The digests by which a replay compares what each step was given. Histories store them, so they must never change.

import { inspect } from 'node:util';
import { missingJson } from '../json-text.js';
import { withoutTrailer } from '../type-trailer.js';
import type { StepSpec } from './history.js';

const revisionMax = 65_535;
const seed = 0x811c9dc5 | 0;
const [quote, backslash, comma, openBrace, closeBrace, openBracket, closeBracket] = Buffer.from('"\\,{}[]');

/** Returns `undefined` for a step that has no plain data. */
export function digestOf({ kind, args, body = args, routingKey, reason }: StepSpec): number | undefined {
  // The words of a refusal may change, for example with the library of a schema.
  if (kind === 'answer') return hashJson(reason === undefined ? withoutTrailer(body ?? '') : 'refused');
  if (body === undefined || kind === 'run' || kind === 'version' || kind === 'write') return undefined;
  const json = body === missingJson ? '{}' : withoutTrailer(body);
  return hashJson(routingKey === undefined ? json : JSON.stringify(routingKey) + json);
}

/** Returns the step's name in the option `revisions`. Unlike a receiver, it contains no id. */
export function subjectOf({ kind, name = '', type }: StepSpec): string {
  if (kind === 'child') return name.split('/', 1)[0]!;
  return kind === 'call' ? name : (type ?? name);
}

export function checkRevisions(revisions: Readonly<Record<string, number>> = {}): Map<string, number> {
  if (Object.prototype.toString.call(revisions) !== '[object Object]')
    throw new TypeError(`'revisions' must be an object such as { charge: 1 }, but is ${inspect(revisions)}`);
  const entries = Object.entries(revisions);
  for (const [name, revision] of entries) {
    if (!Number.isInteger(revision) || revision < 0 || revision > revisionMax)
      throw new RangeError(`the revision of '${name}' must be an integer from 0 to ${revisionMax}, but is ${revision}`);
  }
  return new Map(entries);
}

/**
 * Hashes the output of `JSON.stringify` with FNV-1a, to a number from 1 to 2³² − 1.
 * The hashes of an object's members are added, so their order does not matter, and no second encoding is needed.
 */
function hashJson(json: string): number {
  // Each open object has the hash and the sum from before it, and each open array a null.
  const outer: (number | null)[] = [];
  let hash = seed;
  let sum = 0;
  let isInString = false;
  for (let at = 0; at < json.length; at++) {
    const code = json.charCodeAt(at);
    if (isInString) {
      if (code === backslash) hash = add(hash, json.charCodeAt(++at));
      else isInString = code !== quote;
    } else if (code === quote) {
      isInString = true;
    } else if (code === openBracket) {
      outer.push(null);
    } else if (code === closeBracket) {
      outer.pop();
    } else if (code === closeBrace) {
      const members = sum + mix(hash);
      sum = outer.pop()!;
      hash = mix(outer.pop()! ^ members);
    } else if (code === openBrace) {
      outer.push(hash, sum);
      hash = seed;
      sum = 0;
      continue;
    } else if (code === comma && outer.at(-1) !== null) {
      sum = (sum + mix(hash)) | 0;
      hash = seed;
      continue;
    }
    hash = add(hash, code);
  }
  return mix(hash) >>> 0 || 1;
}

function add(hash: number, code: number): number {
  return Math.imul(hash ^ code, 0x01000193);
}

/** Spreads each bit over all others. Otherwise two members that swap their values could keep their sum. */
function mix(hash: number): number {
  const once = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  const twice = Math.imul(once ^ (once >>> 13), 0xc2b2ae35);
  return twice ^ (twice >>> 16);
}
