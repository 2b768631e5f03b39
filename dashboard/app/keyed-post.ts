import { ApiError, askExact } from './api';

/** The keys of the requests whose outcome is unknown. */
const openKeys = new Map<string, string>();

export const isRepeat = (path: string, body: object): boolean => openKeys.has(path + JSON.stringify(body));

/**
 * Posts with an idempotency key. The same request gets the same key again after a timeout, a lost connection, or a
 * reply that `isPending`.
 */
export async function postOnce<T>(path: string, body: object, isPending?: (reply: T) => boolean): Promise<T> {
  const request = path + JSON.stringify(body);
  const wasOpen = openKeys.has(request);
  // Pages without TLS have no crypto.randomUUID.
  const key = openKeys.get(request) ?? crypto.getRandomValues(new Uint32Array(4)).join('-');
  openKeys.set(request, key);
  try {
    const reply = await askExact<T>('POST', path, body, { headers: { 'Idempotency-Key': key } });
    if (!isPending?.(reply)) openKeys.delete(request);
    return reply;
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (error.status < 400 || error.status >= 500)
      throw new ApiError(error.status, `${error.reason}. If you send the same again, it takes effect only once.`);
    // A refused repetition says nothing about the first attempt.
    if (!wasOpen) openKeys.delete(request);
    throw error;
  }
}
