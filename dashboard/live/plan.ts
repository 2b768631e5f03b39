// Asks the node what would happen, while somebody types.

import { useEffect, useState } from 'preact/hooks';
import { reasonOf } from '../app/api';

export interface Planned<T> {
  value?: T;
  fault?: string;
  /** The answer is for what was typed before. */
  isOld: boolean;
}

/** `key` changes with the question. */
export function usePlan<T>(read: ((signal: AbortSignal) => Promise<T>) | null, key: string): Planned<T> {
  const [answer, setAnswer] = useState<{ key?: string; value?: T; fault?: string }>({});
  useEffect(() => {
    if (!read) return;
    const abort = new AbortController();
    const timer = setTimeout(async () => {
      const next = await read(abort.signal).then(
        value => ({ key, value }),
        error => ({ key, fault: reasonOf(error) }),
      );
      if (!abort.signal.aborted) setAnswer(next);
    }, 200);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [key]);
  return read ? { ...answer, isOld: answer.key !== key } : { isOld: false };
}
