// Saves histories as a file for the check before a deploy. Exports of single runs may be concatenated.

import { apiPath, askForText } from '../app/api';
import { saveFile } from '../parts/download';
import { counted, shortened } from '../parts/words';

/** The browser keeps the whole file in memory. */
const lengthMax = 256e6;

export async function saveHistories(title: string, runs: string[]): Promise<string> {
  const parts: string[] = [];
  let length = 0;
  for (const name of runs) {
    if (length > lengthMax)
      throw new Error('These histories are too large for a browser. Use posthorn workflows export.');
    parts.push(await askForText('GET', apiPath('workflows', ...name.split('/'), 'export')));
    length += parts.at(-1)!.length;
  }
  const file = `${title.replace('/', '-')}.jsonl`;
  saveFile(file, parts);
  return `${shortened(file)} has ${counted(runs.length, 'history', 'histories')}`;
}
