import { types } from 'node:util';
import { lineOfCaller, lineOfFunction, withLine } from '../source-lines.js';
import type { User } from '../user.js';
import type { Execution } from './execution.js';
import type { Wait } from './wait.js';

/** Gives the handler one signal after the other. `next` starts the step for one. Returns the function that removes it. */
export function handleAll(
  execution: Execution,
  name: string,
  next: () => Wait<never>,
  handler: (value: never, user: User | undefined) => unknown,
): () => void {
  const stopAtWait = () => {
    const text = `the handler of the signal '${name}' is asynchronous: store the signal in a variable, and use \`w.condition\``;
    execution.stop(withLine(text, lineOfFunction(handler)));
  };
  if (!execution.mayRecord()) return () => {};
  execution.handledSignals ??= new Set();
  const names = execution.handledSignals;
  if (types.isAsyncFunction(handler)) stopAtWait();
  else if (names.has(name)) stopAtCaller(execution, `its code registers a second handler for the signal '${name}'`);
  else if ([...execution.open.values()].some(({ spec }) => spec.kind === 'signal' && spec.name === name))
    stopAtCaller(
      execution,
      `its code registers a handler for the signal '${name}', for which \`w.signal\` still waits`,
    );

  let isRemoved = false;
  let step: Wait<never>;
  const listen = () => {
    step = next();
    step.then(onSignal).catch(error => execution.onException(error));
  };
  const onSignal = (value: never) => {
    if (typeof (handler(value, step.user) as PromiseLike<unknown> | undefined)?.then === 'function') stopAtWait();
    else if (!isRemoved) listen();
  };
  listen();
  names.add(name);
  execution.hasNewHandler = true;
  return () => {
    if (isRemoved || !execution.mayRecord()) return;
    isRemoved = true;
    names.delete(name);
    step.withdraw();
  };
}

function stopAtCaller(execution: Execution, text: string): void {
  execution.stop(withLine(text, lineOfCaller()));
}
