// Imports a file of actors. A dry run shows first what would happen.

import { useRef, useState } from 'preact/hooks';
import { type FileLine, linesOf } from '../live/state-text';
import { Choice, textIn } from '../parts/form';
import { Sheet } from '../parts/sheet';
import { count, counted } from '../parts/words';
import {
  askStates,
  Findings,
  Flag,
  failureText,
  type LineResult,
  Reason,
  retriesMax,
  retryDelay,
  UnknownFields,
  useClosing,
} from './state-parts';
import { fileSizeMax } from './state-sweep';

type Line = FileLine & LineResult;

const lineSizeMax = 3 * 2 ** 20;
const isGood = (line: Line) => line.outcome === 'created' || line.outcome === 'replaced';

/** A character has up to 3 bytes, so a batch stays below the node's 3 MiB. */
function* batchesOf(lines: FileLine[]): Generator<FileLine[]> {
  let batch: FileLine[] = [];
  let length = 0;
  for (const line of lines) {
    length += line.text.length;
    if (batch.length === 500 || (batch.length > 0 && length > 1e6)) {
      yield batch;
      batch = [];
      length = line.text.length;
    }
    batch.push(line);
  }
  if (batch.length > 0) yield batch;
}

async function importBatch(batch: FileLine[], options: object, signal: AbortSignal): Promise<Line[]> {
  const all = batch.map((line): Line => ({ ...line, outcome: 'unavailable' }));
  if (new Blob([all[0]!.text]).size > lineSizeMax)
    return [{ ...all[0]!, outcome: 'invalid', reason: 'the line is larger than 3 MiB' }];
  for (let retries = 0; retries <= retriesMax; retries++) {
    const open = all.filter(line => line.outcome === 'unavailable');
    if (open.length === 0) break;
    if (retries > 0) await retryDelay();
    const lines = open.map(line => line.text);
    const { results } = await askStates<{ results: LineResult[] }>('import', { ...options, lines }, signal);
    for (const [at, line] of open.entries()) Object.assign(line, results[at]);
  }
  return all;
}

export function ImportStates() {
  const closing = useClosing();
  const [report, setReport] = useState<{ lines: Line[]; isDryRun: boolean } | null>(null);
  const [progress, setProgress] = useState('');
  const [reason, setReason] = useState('');
  const status = useRef<HTMLParagraphElement>(null);
  const lines = report?.lines ?? [];
  const planned = report?.isDryRun ? lines.filter(isGood) : [];
  const having = (outcome: Line['outcome']) => lines.filter(line => line.outcome === outcome);
  const replaces = planned.some(line => line.outcome === 'replaced');

  async function run(fields: FormData): Promise<null> {
    const file = fields.get('file') as File;
    if (!file.name) throw new Error('Choose a file.');
    if (file.size > fileSizeMax) throw new Error('The file is too large for a browser. Use posthorn actors import.');
    const dryRun = planned.length === 0;
    const flags = ['replace', 'allowUnknownFields', 'withMessages'].map(name => [name, fields.has(name)]);
    const options = { ...Object.fromEntries(flags), overdue: textIn(fields, 'overdue'), dryRun, reason };
    const done = dryRun ? [] : lines.filter(line => !isGood(line));
    let isWhole = false;
    setProgress('Reading the file…');
    try {
      const open = dryRun ? linesOf(new Uint8Array(await file.arrayBuffer())) : planned;
      const total = done.length + open.length;
      for (const batch of batchesOf(open)) {
        setProgress(`${dryRun ? 'Checked' : 'Imported'} ${count(done.length)} of ${counted(total, 'line')}…`);
        done.push(...(await importBatch(batch, options, closing)));
      }
      isWhole = true;
    } finally {
      setProgress('');
      // An import that breaks off still reports what it has stored.
      setReport(isWhole || !dryRun ? { lines: done.sort((a, b) => a.number - b.number), isDryRun: dryRun } : null);
      setTimeout(() => status.current?.scrollIntoView());
    }
    return null;
  }

  const [created, replaced, skipped] = (['created', 'replaced', 'skipped'] as const).map(one =>
    count(having(one).length),
  );
  return (
    <Sheet
      title="Import actors"
      verb={planned.length > 0 ? `Import ${counted(planned.length, 'actor')}` : 'Check the file'}
      isDangerous={replaces}
      isCareful={planned.length > 0}
      isReady={!replaces || !!reason}
      isWide
      run={run}
    >
      <fieldset class="import-options" disabled={!!progress} onChange={() => setReport(null)}>
        <label class="field">
          <span>File, with one actor on each line</span>
          <input type="file" name="file" />
        </label>
        <Flag name="replace" label="Replace actors that exist" />
        <UnknownFields />
        <Flag name="withMessages" label="Send the messages in the file" />
        <Choice
          label="Overdue reminders"
          name="overdue"
          options={{ '': 'reject their lines', fire: 'fire them', drop: 'drop them' }}
        />
      </fieldset>
      <Reason onInput={setReason} />
      <p ref={status} role="status">
        {progress ||
          (report &&
            (report.isDryRun
              ? `Nothing is stored yet. The import would create ${created}, replace ${replaced}, and skip ${skipped} that exist.`
              : `The import has created ${created}, replaced ${replaced}, and skipped ${skipped} that exist.`))}
        {replaces && !reason && ' Give a reason to replace actors.'}
      </p>
      <Findings
        title="Bad lines, which are left out"
        kind="fault"
        all={lines
          .filter(line => !isGood(line) && line.outcome !== 'skipped')
          .map(
            ({ number, actor, reason }) => `Line ${number}${actor ? `, ${failureText(actor, reason)}` : `: ${reason}`}`,
          )}
      />
      <Findings
        title={report?.isDryRun ? 'Would be replaced' : 'Replaced'}
        all={having('replaced').map(line => line.actor!)}
      />
    </Sheet>
  );
}
