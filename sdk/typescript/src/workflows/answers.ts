import { encodeReason } from '../error-details.js';
import { failureOf } from '../errors.js';
import { resultJson } from '../json.js';
import { lineOfCaller, withLine } from '../source-lines.js';
import { type User, userOf } from '../user.js';
import { reasonSizeMax } from '../worker/task.js';
import { BusyHandlers } from './busy-handlers.js';
import type { Execution } from './execution.js';
import type { Entry } from './history.js';
import type { UpdateRequest } from './update.js';

/** Returns the request of the event that has ended an update step. */
export function requestOf(execution: Execution, name: string, { step, user }: Entry, input?: unknown): UpdateRequest {
  let isAnswered = false;
  const answer = (outcome: { body?: string; reason?: string }) => {
    if (isAnswered) execution.stop(withLine(`its code answers the update '${name}' twice`, lineOfCaller()));
    isAnswered = true;
    execution.start({ kind: 'answer', name, answers: step, ...outcome });
  };
  return {
    input,
    user: userOf(user),
    reply: value => answer({ body: resultJson(value, 'the reply') }),
    refuse: (reason, detail) =>
      answer({ reason: encodeReason(String(reason || 'the update was refused'), detail).slice(0, reasonSizeMax) }),
  };
}

/** Answers one update after the other. Rejects if the handler has a bug. */
export async function answerAll(
  execution: Execution,
  name: string,
  next: () => Promise<UpdateRequest> & Pick<Entry, 'rules'>,
  handle: (input: never, user: User | undefined) => unknown,
): Promise<never> {
  execution.handlers ??= new BusyHandlers(execution);
  const { handlers } = execution;
  for (;;) {
    const step = next();
    const request = await step;
    const handling = { update: name };
    try {
      // A synchronous handler is answered before any code that it has woken can end the run.
      const reply = handlers.begin(handling, Boolean(step.rules), () => handle(request.input as never, request.user));
      request.reply(typeof (reply as Promise<unknown> | undefined)?.then === 'function' ? await reply : reply);
    } catch (error) {
      const failure = failureOf(error);
      if (!failure) throw error;
      request.refuse(failure.message, failure.detail);
    }
    handlers.onAnswer(handling);
  }
}
