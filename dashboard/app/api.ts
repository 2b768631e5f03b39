// The node's HTTP interface, as this page asks it. The browser sends the session's cookie along.

import { parseReply } from '../live/exact-json';

export class ApiError extends Error {
  constructor(
    readonly status: number,
    readonly reason: string,
    /** All that the node said. */
    readonly answer: Record<string, unknown> = {},
  ) {
    super(reason);
  }
}

/** Called when the node no longer knows who asks. */
let signedOut = (_answer: ApiError['answer']) => {};
export function onSignedOut(tell: typeof signedOut): void {
  signedOut = tell;
}

type Method = 'GET' | 'PUT' | 'POST' | 'DELETE';

export async function ask<T>(...request: Parameters<typeof askForText>): Promise<T> {
  const text = await askForText(...request);
  return (text ? JSON.parse(text) : undefined) as T;
}

/** Keeps the digits of long integers, for responses that contain messages or states. */
export const askExact = async <T>(...request: Parameters<typeof askForText>): Promise<T> =>
  parseReply((await askForText(...request)) || 'null') as T;

export async function askForText(
  method: Method,
  path: string,
  body?: unknown,
  options: { signal?: AbortSignal; headers?: Record<string, string>; onWarnings?: (texts: string[]) => void } = {},
): Promise<string> {
  // Other sites cannot send this header, so an order that has it comes from this page.
  const headers: Record<string, string> = { 'X-Posthorn': '1', ...options.headers };
  if (body !== undefined) headers['Content-Type'] = 'application/json';
  let answer: Response;
  let text: string;
  try {
    answer = await fetch(path, {
      method,
      headers,
      credentials: 'same-origin',
      ...(body === undefined ? {} : { body: body instanceof Blob ? body : JSON.stringify(body) }),
      ...(options.signal ? { signal: options.signal } : {}),
    });
    text = await answer.text();
  } catch (error) {
    if (error instanceof DOMException && error.name === 'AbortError') throw error;
    throw new ApiError(0, 'The node is not responding');
  }
  if (!answer.ok) {
    if (answer.status === 401 && path !== '/api/session') void checkSession();
    const said = objectIn(text);
    const sentence = said.detail ?? said.reason;
    const reason = typeof sentence === 'string' ? sentence : `${answer.status} ${answer.statusText}`;
    throw new ApiError(answer.status, reason, said);
  }
  const warnings = (answer.headers.get('Warning') ?? '').matchAll(/299 - "((?:[^"\\]|\\.)*)"/g);
  options.onWarnings?.([...warnings].map(one => one[1]!));
  return text;
}

let sessionNumber = 0;

export async function startSession<T>(username: string, password: string): Promise<T> {
  const user = await ask<T>('POST', '/api/session', { username, password });
  sessionNumber++;
  return user;
}

// 401 also says that this user may not do this one thing.
export async function checkSession(): Promise<void> {
  const checked = sessionNumber;
  try {
    await ask('GET', '/api/session');
  } catch (error) {
    if (error instanceof ApiError && error.status === 401 && checked === sessionNumber) signedOut(error.answer);
  }
}

function objectIn(text: string): Record<string, unknown> {
  try {
    const said: unknown = JSON.parse(text);
    return typeof said === 'object' && said !== null ? (said as Record<string, unknown>) : {};
  } catch {
    return {};
  }
}

/** The path of something below /api, made of names that may contain anything. */
export const apiPath = (...names: string[]): string => `/api/${names.map(encodeURIComponent).join('/')}`;

export const reasonOf = (error: unknown): string =>
  error instanceof ApiError ? error.reason : error instanceof Error ? error.message : String(error);
