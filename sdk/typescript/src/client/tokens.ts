import { checkNoOthers, checkString } from '../arguments.js';
import { type Duration, milliseconds } from '../duration.js';
import type { Kind } from '../kind.js';
import type { Output } from '../output.js';
import type { Signal } from '../workflows/signal.js';
import type { Update } from '../workflows/update.js';
import type { WaitOptions } from './calls.js';
import type { Requests } from './requests.js';

/** One permission of a call token. `allow` makes it. */
export type TokenRule =
  | ({ kind: string; handlers?: string[]; outputs?: string[] } & ({ id: string } | { prefix: string }) & RunRights)
  | { kind: string; list: string; value: string };

export interface RunRights {
  /** Allows `run.result`. */
  result?: boolean | undefined;
  /** Allows `run.cancel`. */
  cancel?: boolean | undefined;
}

export interface TokenOptions extends WaitOptions {
  /** The holder's name in the application, of 1 to 255 bytes. Handlers get it as `user.subject`. */
  subject: string;
  /** At most 1 KiB of JSON. Handlers get it as `user.claims`. */
  claims?: Record<string, unknown>;
  /** From 1 second to 1 hour. Default: 10 minutes. */
  expiresAfter?: Duration;
  /** From 1 to 32 rules. The token allows nothing else. */
  allow: readonly TokenRule[];
}

export interface CallToken {
  token: string;
  /** In milliseconds since 1970. */
  expiresAt: number;
}

/**
 * Allows these messages, queries, signals, updates and outputs of one actor or run, or of all with a prefix.
 * A prefix must be empty, or end with a separator such as `:` or `.`.
 *
 * @example
 * allow(chat, 'lobby', ['say', 'recent']);
 * allow(answer, { prefix: 'lobby.' }, ['progress', approve, text], { result: true });
 */
export function allow<M, Q>(
  kind: Kind<M, Q>,
  target: string | { prefix: string },
  names: readonly (NoInfer<NameOf<M & Q>> | Signal | Update | Output)[],
  rights?: RunRights,
): TokenRule;
/** Allows `client.list` and `client.count` with exactly this list or index, and this value. */
export function allow<Index extends string, Rows>(
  kind: Kind<unknown, unknown, Index, Rows>,
  target: { list: NoInfer<Index | (keyof Rows & string)>; value: string },
): TokenRule;
export function allow(
  { name: kind }: Kind,
  target: string | { prefix?: string; list?: string; value?: string },
  names?: readonly (string | Signal | Update | Output)[],
  rights: RunRights = {},
): TokenRule {
  const { result, cancel, ...others } = rights;
  checkString(kind, 'the name of a kind');
  checkNoOthers(others, 'a rule');
  // A missing id, prefix or value must not widen the rule.
  if (typeof target !== 'object' || target === null) {
    return { kind, id: checkString(target, 'the id'), ...namesByUse(names), ...rights };
  }
  if ('list' in target) {
    const { list, value, ...rest } = target;
    checkNoOthers(rest, 'a rule for a list');
    if (names) throw new TypeError('a rule for a list has no names');
    return { kind, list: checkString(list!, "'list'"), value: checkString(value!, "'value'") };
  }
  const { prefix, ...rest } = target;
  checkNoOthers(rest, 'a rule');
  return { kind, prefix: checkString(prefix!, "'prefix'"), ...namesByUse(names), ...rights };
}

type NameOf<Handlers> = unknown extends Handlers ? string : keyof Handlers & string;

function namesByUse(names: readonly (string | Signal | Update | Output)[] | undefined) {
  if (!Array.isArray(names)) throw new TypeError('a rule needs an array of the handlers and outputs that it allows');
  const handlers: string[] = [];
  const outputs: string[] = [];
  for (const one of names) {
    const name = checkString(typeof one === 'object' ? one?.name : one, 'the name of a handler or an output');
    // Guessing could allow a handler that has the name of an output.
    if (typeof one === 'object' && one.kind === undefined)
      throw new TypeError(
        `'${name}' is not from signal(), update() or output(): pass one of these, or a handler's name`,
      );
    (one.kind === 'output' ? outputs : handlers).push(name);
  }
  return { handlers, outputs };
}

/** Issues call tokens, with which a browser or another untrusted client may use chosen handlers of chosen actors. */
export class Tokens {
  readonly #requests: Requests;

  constructor(requests: Requests) {
    this.#requests = requests;
  }

  /**
   * Only a local user can issue a token, and only for services that accept it: see `tokenIssuers` of `serve`.
   * The token never allows more than that user's current permissions.
   */
  create({ subject, claims, expiresAfter, allow: rules, ...wait }: TokenOptions): Promise<CallToken> {
    checkString(subject, "'subject'");
    const args = { subject, claims, expiresAfter: milliseconds(expiresAfter), allow: rules };
    return this.#requests.control('tokens.create', args, 'idempotent', wait);
  }
}
