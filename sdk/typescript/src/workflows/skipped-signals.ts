// Lists the signals and updates that a run has not read, or has read only in part, although their sender got no error.
// A worker does not know whether a newer release could read them. If it stopped the run, any sender could do that.

import type { TaskHost } from '../worker/task.js';

export interface Skip {
  /** Names the signal or update. */
  readonly subject: string;
  readonly text: string;
  /** The code has got the message without some of its fields. */
  readonly isPartial: boolean;
}

/** The node lists 32 warnings of a worker. Senders must not displace those about stalled runs. */
const listedMax = 8;

/** Belongs to one worker. It lists a skipped signal for each run, and an ignored field for the first run. */
export class SkippedSignals {
  readonly #skipped = new Set<string>();
  readonly #partial = new Set<string>();

  add({ host, name }: { host: TaskHost; name: string }, { subject, text, isPartial }: Skip): void {
    const kind = name.split('/', 1)[0]!;
    const listed = isPartial ? this.#partial : this.#skipped;
    const key = `${isPartial ? kind : name} ${subject}`;
    if (listed.has(key) || listed.size === listedMax) return;
    listed.add(key);
    const rest = listed.size === listedMax ? '. This worker lists no further such runs' : '';
    host.warn(kind, `in the run '${name}', ${text}${rest}`, 'unread_signal');
  }
}
