// A button that gives the node an order at once, and says what came of it.

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { reasonOf } from '../app/api';
import { refresh } from '../live/polled';
import { isOnline } from '../live/socket';
import { say } from './toasts';

interface Props {
  /** Says what came of it; nothing, if that is told elsewhere or nothing has changed. */
  run: () => Promise<string>;
  kind?: string;
  children: ComponentChildren;
}

export function Act({ run, kind = '', children }: Props) {
  const [isRunning, setRunning] = useState(false);
  return (
    <button
      type="button"
      class={kind}
      disabled={isRunning || !isOnline.value}
      onClick={async () => {
        setRunning(true);
        try {
          const outcome = await run();
          say(outcome);
          if (outcome !== '') refresh();
        } catch (error) {
          say(reasonOf(error), true);
        }
        setRunning(false);
      }}
    >
      {children}
    </button>
  );
}

/** A button that opens a sheet. Off while the node does not answer. */
export function Open({ run, kind = '', children }: { run: () => void; kind?: string; children: ComponentChildren }) {
  return (
    <button type="button" class={kind} disabled={!isOnline.value} onClick={run}>
      {children}
    </button>
  );
}
