import { ApiError, ask } from './api';

/** The keys of the requests whose outcome is unknown. */
const openKeys = new Map<string, string>();

/** Posts with an idempotency key. After a timeout or a lost connection, the same request gets the same key again. */
export async function postOnce<T>(path: string, body: object): Promise<T> {
  const request = path + JSON.stringify(body);
  // Pages without TLS have no crypto.randomUUID.
  const key = openKeys.get(request) ?? crypto.getRandomValues(new Uint32Array(4)).join('-');
  openKeys.set(request, key);
  try {
    const reply = await ask<T>('POST', path, body, { headers: { 'Idempotency-Key': key } });
    openKeys.delete(request);
    return reply;
  } catch (error) {
    if (error instanceof ApiError && error.status >= 400 && error.status < 500) openKeys.delete(request);
    throw error;
  }
}
