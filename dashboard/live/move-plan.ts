// The node says what a move would do, each time that its form has changed.

import { useEffect, useState } from 'preact/hooks';
import { ask, reasonOf } from '../app/api';
import type { MovePlan } from './moves';

export interface PlannedMove {
  /** Undefined while the answer to this very form has not come. */
  plan?: MovePlan;
  fault?: string;
  /** The form's fields, limited to the messages that the plan has counted. */
  fields: object;
}

/** Null asks nothing. Another `round` asks again. */
export function useMovePlan(path: string, fields: object | null, round = 0): PlannedMove {
  const key = JSON.stringify([path, fields, round]);
  const [known, setKnown] = useState<{ key: string; plan?: MovePlan; fault?: string }>();
  useEffect(() => {
    if (!fields) return;
    const abort = new AbortController();
    const read = () =>
      ask<MovePlan>('POST', `${path}?plan`, fields, { signal: abort.signal }).then(
        plan => setKnown({ key, plan }),
        error => abort.signal.aborted || setKnown({ key, fault: reasonOf(error) }),
      );
    const timer = window.setTimeout(read, known ? 250 : 0);
    return () => {
      window.clearTimeout(timer);
      abort.abort();
    };
  }, [key]);
  const now = known?.key === key ? known : undefined;
  return { ...now, fields: { ...(now?.plan?.complete ? { up_to: now.plan.up_to } : {}), ...fields } };
}
