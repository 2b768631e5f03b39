// This sheet forgets one durable actor, or all whose names have a prefix.

import { useState } from 'preact/hooks';
import { ask } from '../app/api';
import { setQuery } from '../app/router';
import { isAdministrator, may } from '../app/session';
import { usePath } from '../live/polled';
import { Sheet } from '../parts/sheet';
import { counted, shortened } from '../parts/words';
import { Flag } from './state-parts';

interface Forgotten {
  forgotten: number;
  next: string | null;
}

export const mayForget = (name: string): boolean =>
  isAdministrator.value || (may('read', '/', name) && may('configure', '/', name));

export function ForgetActors({ name, isPrefix = false }: { name: string; isPrefix?: boolean }) {
  const [done, setDone] = useState(0);
  const query = `/api/actors/forget?${new URLSearchParams({ prefix: name })}`;
  const found = usePath<{ count: number; complete: boolean }>(isPrefix ? query : null, 10_000).answer.value.value;
  const run = async (fields: FormData): Promise<string> => {
    const traces = fields.has('all_traces') && { all_traces: true };
    let total = 0;
    let after: string | null = null;
    do {
      const page: Forgotten = await ask('POST', '/api/actors/forget', {
        ...(isPrefix ? { prefix: name, after } : { name }),
        ...traces,
      });
      total += page.forgotten;
      after = page.next;
      setDone(total);
    } while (after !== null);
    setQuery({ actor: null, after: null });
    return `Forgot ${isPrefix ? counted(total, 'actor') : shortened(name)}`;
  };
  return (
    <Sheet
      title={isPrefix ? `Forget all actors that start with ${shortened(name)}` : `Forget ${shortened(name)}`}
      verb={isPrefix ? 'Forget them all' : 'Forget it'}
      isDangerous
      typed={name}
      run={run}
    >
      {found && (
        <p>
          <b>{`This erases ${found.complete ? '' : 'at least '}${counted(found.count, 'actor')}.`}</b>
        </p>
      )}
      <p>
        State, reminders, events, maps, index values, recorded replies and dead letters are erased. Later messages go to
        a fresh actor of the same name. So do waiting ones, unless you erase them.
      </p>
      <Flag name="all_traces" label="Also erase waiting messages and child runs" />
      {done > 0 && <p role="status">{counted(done, 'actor')} forgotten so far.</p>}
    </Sheet>
  );
}
