import { PosthornError } from '../errors.js';

interface Page {
  from: number;
  next: number | null;
  execution: string;
}

const startsMax = 5;

/** Joins the replies to `posthorn.history` into the export of one run. */
export async function exportHistory(query: (fields: object) => Promise<Page>): Promise<string> {
  let text = '';
  let starts = 0;
  for (let page = await query({}); ; page = await query({ from: page.next, execution: page.execution })) {
    if (page.from === 0 && ++starts > startsMax)
      throw new PosthornError('timeout', 'the run replaces its history faster than it can be read: try again');
    text = `${page.from === 0 ? '' : text}${JSON.stringify(page)}\n`;
    if (page.next === null) return `${text}{"exported":1}\n`;
  }
}
