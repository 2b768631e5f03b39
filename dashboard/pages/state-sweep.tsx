// Exports, migrates or republishes all actors of a kind, page by page.

import { useState } from 'preact/hooks';
import { saveFile } from '../parts/download';
import { Sheet } from '../parts/sheet';
import { counted, shortened } from '../parts/words';
import { askStates, type ExportPage, Findings, failureText, useClosing } from './state-parts';

/** The browser keeps the whole file in memory. */
export const fileSizeMax = 256e6;

const texts = {
  export: ['Export', 'Exported', 'The file has one line for each actor, with its state, maps and reminders.'],
  migrate: [
    'Migrate',
    'Migrated',
    'Each state of a lower version is stored in the current one. Older releases cannot read it afterwards.',
  ],
  republish: ['Republish', 'Republished', 'Each state is sent to the change feed again, with a new revision.'],
} as const;

type Page = Partial<ExportPage> & { done?: number; next: string | null };

const noProgress = { done: 0, failed: [] as string[], lines: [] as string[], size: 0, after: null as string | null };

export function Sweep({ kind, operation }: { kind: string; operation: keyof typeof texts }) {
  const closing = useClosing();
  const [progress, setProgress] = useState<typeof noProgress | null>(null);
  const [verb, past, effect] = texts[operation];
  const isOver = progress?.after === null;

  async function run(): Promise<null> {
    let sum = progress ?? noProgress;
    do {
      if (sum.size > fileSizeMax) throw new Error('This kind is too large for a browser. Use posthorn actors export.');
      const request = { prefix: `${kind}/`, ...(sum.after && { after: sum.after }) };
      const { lines = [], failed = [], done = lines.length, next } = await askStates<Page>(operation, request, closing);
      const text = lines.map(line => `${line}\n`).join('');
      sum = {
        done: sum.done + done,
        failed: [...sum.failed, ...failed.map(one => failureText(one.actor, one.reason))],
        lines: [...sum.lines, text],
        size: sum.size + text.length,
        after: next,
      };
      setProgress(sum);
    } while (sum.after);
    if (sum.size > 0) saveFile(`${kind}.jsonl`, sum.lines);
    return null;
  }

  return (
    <Sheet
      title={`${verb} the actors of ${shortened(kind)}`}
      verb={isOver ? '' : progress ? 'Continue' : verb}
      isCareful={operation !== 'export'}
      run={run}
    >
      <p>{effect}</p>
      <p role="status">
        {progress && `${past} ${counted(progress.done, 'actor')}${isOver ? '.' : ' so far. Cancel stops it.'}`}
      </p>
      <Findings title="Failed" kind="fault" all={progress?.failed ?? []} />
    </Sheet>
  );
}
