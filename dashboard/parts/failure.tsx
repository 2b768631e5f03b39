// The reason of a failure, and the stack trace at its end.

import { isAdministrator, may } from '../app/session';
import { usePath } from '../live/polled';
import { framePrefix, printable, summaryOf } from './words';

export { summaryOf };

export function StackTrace({ text }: { text: string }) {
  const frames = text.split(framePrefix).slice(1);
  if (frames.length === 0) return null;
  return (
    <details class="stack" open>
      <summary>Stack trace</summary>
      <pre>{frames.map(frame => `at ${printable(frame)}`).join('\n')}</pre>
    </details>
  );
}

export function Failure({ text }: { text: string }) {
  return (
    <>
      {printable(summaryOf(text))}
      <StackTrace text={text} />
    </>
  );
}

/** Loads the stack trace of a durable actor that is failing. The live updates have only its reason. */
export function LastFailure({ name }: { name: string }) {
  const mayRead = isAdministrator.value || may('read', '/', name);
  const path = mayRead ? `/api/actors/failure?name=${encodeURIComponent(name)}` : null;
  const { value } = usePath<{ failure: { reason: string } | null }>(path, 2000).answer.value;
  return <StackTrace text={value?.failure?.reason ?? ''} />;
}
