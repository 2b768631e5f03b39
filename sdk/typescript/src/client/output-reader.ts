import { checkNoOthers, checkString } from '../arguments.js';
import { PosthornError } from '../errors.js';
import type { Output } from '../output.js';
import { typesIn } from '../type-trailer.js';
import { restoreTypes } from '../value-types.js';
import { type Poller, Polling, type PollingOptions } from './polling.js';
import { decodeReply } from './replies.js';

export interface ReadOptions extends PollingOptions {
  /** The cursor of the last event that was handled. Default: the read begins at the oldest kept value. */
  after?: string | null | undefined;
}

/**
 * - `value`: append it. `attempt` identifies the attempt of a step that has written it, or is 0.
 * - `retract`: remove all values of that attempt.
 * - `reset`: remove all values. The oldest kept value follows.
 */
export type OutputEvent<T = unknown> =
  | { type: 'value'; cursor: string; attempt: number; value: T }
  | { type: 'retract'; cursor: string; attempt: number }
  | { type: 'reset'; cursor: string };

type EndState = 'completed' | 'failed' | 'cancelled' | 'terminated';

/** The events of an output, without gap or duplicate. The loop ends with its run, and throws unless that completes. */
export class OutputReader<T = unknown> extends Polling<OutputEvent<T>> {
  /** How the run has ended. It is set after the last event. */
  endState: EndState | undefined;
  readonly #to: string;
  readonly #output: string;
  #after: string | undefined;

  constructor(
    poller: Poller,
    to: string,
    output: Pick<Output, 'name'>,
    { after, signal, ...others }: ReadOptions = {},
  ) {
    checkNoOthers(others, 'a read');
    super(poller, signal);
    this.#to = to;
    this.#output = checkString(output?.name, 'the name of an output');
    this.#after = checkString(after ?? '', "'after'") || undefined;
  }

  protected async *values(): AsyncGenerator<OutputEvent<T>> {
    for (;;) {
      const reply = await this.poll({ t: 'call', do: 'read', to: this.#to, output: this.#output, after: this.#after });
      for (const event of decodeReply(reply, eventsOf) as (OutputEvent<T> | { type: 'end'; state: EndState })[]) {
        if (event.type === 'end') return this.#end(event.state);
        this.#after = event.cursor;
        yield event;
      }
    }
  }

  #end(state: EndState): void {
    this.endState = state;
    if (state !== 'completed')
      throw new PosthornError('rejected', `the run '${this.#to}' ${state === 'failed' ? 'has' : 'was'} ${state}`);
  }
}

/** A value is the last field of its event, and has its type trailer. No string in JSON contains a tab. */
function eventsOf(body = '[]'): unknown[] {
  const json = body.replace(/\t[\t ]+(?=\})/g, run => `,"types":${JSON.stringify(typesIn(run) ?? null)}`);
  if (json === body) return JSON.parse(json);
  return JSON.parse(json).map(({ types, ...event }: Record<string, unknown>) =>
    types ? { ...event, value: restoreTypes(event.value, types) } : event,
  );
}
