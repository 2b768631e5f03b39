// The addresses, the login and the certificates of a connection, from options and from the environment.

import { randomInt } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { Duration } from '../duration.js';
import type { Log } from '../log.js';
import { readSecretFile } from './secret-file.js';
import { type TokenSource, tokenOf } from './token-source.js';

export interface ConnectionOptions {
  /** One or more nodes, which are tried in turn. Default: `POSTHORN_URL`, or `ws://127.0.0.1:5672`. */
  url?: string | readonly string[];
  /** Begins at a random URL and address. Default: true if `POSTHORN_SPREAD` is 1. */
  spread?: boolean;
  /** Default: the user in the URL, `POSTHORN_USER`, or `guest`. */
  user?: string;
  /** Default: the password in the URL, `POSTHORN_PASSWORD`, the file `POSTHORN_PASSWORD_FILE`, or `guest`. */
  password?: string;
  /**
   * An OAuth 2 token. A function is called for each connection, and again before the token expires.
   * Default: `POSTHORN_TOKEN`, or the file `POSTHORN_TOKEN_FILE`, which is read at the same times.
   */
  token?: string | TokenSource;
  /** PEM data for `wss://`. Default: the files `POSTHORN_CA`, `POSTHORN_CERTIFICATE` and `POSTHORN_KEY`. */
  tls?: {
    ca?: string | Uint8Array;
    cert?: string | Uint8Array;
    key?: string | Uint8Array;
    passphrase?: string;
    servername?: string;
  };
  /** The name under which the node lists this process. Default: POSTHORN_PROCESS, or the host and process id. */
  name?: string;
  /** How long to try the first connection. Default: 10 s for `connect`, and no limit for `serve`. */
  connectTimeout?: Duration;
  /** Receives the reports of failed handlers and lost connections. Default: stderr. */
  log?: Log;
}

export function urlsOf({ url = process.env.POSTHORN_URL || 'ws://127.0.0.1:5672' }: ConnectionOptions): URL[] {
  const urls = typeof url === 'string' ? url.split(',') : url;
  if (urls.length === 0) throw new TypeError('the list of URLs is empty');
  return urls.map(one => parseUrl(one.trim()));
}

/** Attempt N uses URL N modulo their number. Each round through the URLs begins at the next address of a host. */
export function firstAttemptOf({ spread = process.env.POSTHORN_SPREAD === '1' }: ConnectionOptions): number {
  return spread ? randomInt(2 ** 24) : 0;
}

function parseUrl(text: string): URL {
  const full = text.includes('://') ? text.replace(/^http/, 'ws') : `ws://${text}`;
  if (!/^wss?:/.test(full) || !URL.canParse(full)) {
    throw new TypeError(`invalid URL '${text.replace(/.*@/s, '…@')}': use ws://HOST:PORT or wss://HOST:PORT`);
  }
  const url = new URL(full);
  if (url.pathname === '/') url.pathname = '/ws';
  return url;
}

export interface Login {
  token?: string;
  user?: string;
  password?: string;
}

/** Returns the fields of `hello` that log in. Files are read for each connection, because secrets are rotated. */
export async function loginOf(options: ConnectionOptions, url: URL, closing: AbortSignal): Promise<Login> {
  if (options.token !== undefined) return { token: await tokenOf(options.token, closing) };
  const givenUser = options.user ?? (decodeURIComponent(url.username) || undefined);
  const givenPassword = options.password ?? (decodeURIComponent(url.password) || undefined);
  const token = (givenUser ?? givenPassword) === undefined ? secret('POSTHORN_TOKEN') : undefined;
  if (token) return { token };
  const user = givenUser ?? process.env.POSTHORN_USER;
  const password = givenPassword ?? secret('POSTHORN_PASSWORD');
  if ((user ?? password) === undefined) return {};
  return { user: user ?? 'guest', password: password ?? 'guest' };
}

/** Returns true if the login uses a token from a function or a file, which may have a newer one later. */
export function hasTokenSource({ token, user, password }: ConnectionOptions, url: URL): boolean {
  if (token !== undefined) return typeof token === 'function';
  const hasUser = (user ?? password) !== undefined || url.username !== '' || url.password !== '';
  return !hasUser && !process.env.POSTHORN_TOKEN && Boolean(process.env.POSTHORN_TOKEN_FILE);
}

export function tlsOf({ tls }: ConnectionOptions, url: URL): ConnectionOptions['tls'] {
  if (url.protocol !== 'wss:') return undefined;
  return { ca: file('POSTHORN_CA'), cert: file('POSTHORN_CERTIFICATE'), key: file('POSTHORN_KEY'), ...tls };
}

function secret(variable: string): string | undefined {
  const path = process.env[`${variable}_FILE`];
  return process.env[variable] || (path ? readSecretFile(path) : undefined);
}

function file(variable: string): string | undefined {
  const path = process.env[variable];
  return path ? readFileSync(path, 'utf8') : undefined;
}
