// Follows an output of a run as server-sent events. `EventSource` can neither send our header nor report a status.

import { useEffect, useMemo, useState } from 'preact/hooks';
import { parseReply } from './exact-json';
import { type OutputEvent, OutputText } from './output-text';

/** Yields the data of the events, in batches as they arrive. The node writes one line of data for each event. */
async function* eventsOf(response: Response): AsyncGenerator<string[]> {
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let read = await reader.read(); !read.done; read = await reader.read()) {
    const lines = (rest + read.value).split('\n');
    rest = lines.pop()!;
    yield lines.filter(line => line.startsWith('data:')).map(line => line.slice(5));
  }
}

/**
 * Reads while `isWanted` and the page is visible, and continues at the cursor after an interruption.
 * A new `generation` reads from the start. `note` says why no values arrive.
 */
export function useOutput(path: string, generation: string, isWanted: boolean) {
  const output = useMemo(
    () => ({ values: new OutputText(), cursor: '', hasEnded: false, note: '' }),
    [path, generation],
  );
  const [, redraw] = useState({});
  useEffect(() => {
    let stop = new AbortController();
    let retry = 0;
    let frame = 0;
    const show = (note: string) => {
      output.note = note;
      frame ||= requestAnimationFrame(() => {
        frame = 0;
        redraw({});
      });
    };
    const read = async (signal: AbortSignal) => {
      const query = output.cursor && `?after=${encodeURIComponent(output.cursor)}`;
      const response = await fetch(path + query, { headers: { 'X-Posthorn': '1' }, signal });
      if (response.status === 401 || response.status === 403) return show('You may not read this output.');
      if (response.status === 404) return show('This output does not exist.');
      if (!response.ok) throw new Error();
      for await (const batch of eventsOf(response)) {
        for (const data of batch) {
          const event = parseReply(data) as OutputEvent;
          // The data of a failure has no cursor. The next request reports the cause as its status.
          if (!event.cursor) throw new Error();
          output.values.apply(event);
          output.cursor = event.cursor;
          output.hasEnded = event.type === 'end';
        }
        show('');
      }
      if (!output.hasEnded) throw new Error();
    };
    const pause = () => {
      stop.abort();
      clearTimeout(retry);
    };
    const follow = () => {
      pause();
      if (!isWanted || document.hidden || output.hasEnded) return;
      stop = new AbortController();
      const { signal } = stop;
      if (output.note) show('');
      read(signal).catch(() => {
        if (signal.aborted) return;
        show('Interrupted. Trying again…');
        retry = window.setTimeout(follow, 1000);
      });
    };
    follow();
    document.addEventListener('visibilitychange', follow);
    return () => {
      pause();
      cancelAnimationFrame(frame);
      document.removeEventListener('visibilitychange', follow);
    };
  }, [output, isWanted]);
  return output;
}
