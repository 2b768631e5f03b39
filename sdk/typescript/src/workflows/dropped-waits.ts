// Only the source tells a forgotten `await` from a deadline that the code has kept in a variable and has not needed.
// Likewise, only the source shows whether the code has kept the loser of a race.

import { commentOrString, sourceAt } from './sources.js';

const verdicts = new Map<string, boolean>();
const verdictsMax = 1000;
const call = /[\w$.]+\.(?:sleep|sleepUntil|signal|update)\b/g;
/** The second form is the end of a statement without a semicolon. */
const endOfStatement = /(?:[;{})]|\belse)\s*$|(?<!\b(?:await|void|return|yield))(?<=[\w'"`\]])[ \t\r]*\n\s*$/;
const startOfRace = /\bPromise\.(?:race|any)\b(?:<[^()]*>)?\(/g;
const startOfTest = /(?:\b(?:if|while)\s*\(|!)\s*$/;

/** Returns true if each wait on the line at `file:line:column` is a statement of its own, or is used as a truth value. */
export function dropsWait(place: string | undefined): boolean {
  if (place === undefined) return false;
  const verdict = verdicts.get(place) ?? isStatement(place);
  if (verdicts.size < verdictsMax) verdicts.set(place, verdict);
  return verdict;
}

/** Returns true if the race at `file:line:column` has a list whose element at `index` is a call of `w.signal` or `w.update`. */
export function isWaitInRace(place: string | undefined, index: number): boolean {
  if (place === undefined) return false;
  const key = `${place} ${index}`;
  const verdict = verdicts.get(key) ?? /^\s*[\w$.]+\.(?:signal|update)\s*$/.test(entrantsAt(place)[index] ?? '');
  if (verdicts.size < verdictsMax) verdicts.set(key, verdict);
  return verdict;
}

/** Returns the elements of a race's list up to the first spread, without the text in their brackets. */
function entrantsAt(place: string): string[] {
  // A loader that removes types keeps the lines, but not the columns.
  const { lines = [], number = 1 } = sourceAt(place) ?? {};
  const [start, another] = (lines[number - 1] ?? '').matchAll(startOfRace);
  if (!start || another) return [];
  const rest = lines
    .slice(number - 1, number + 50)
    .join('\n')
    .slice(start.index + start[0].length);
  const text = rest.slice(0, 5000).replace(commentOrString, '').trimStart();
  let [depth, outer] = [0, ''];
  for (const character of text.startsWith('[') ? text.slice(1) : '') {
    if ('([{'.includes(character)) depth++;
    else if (')]}'.includes(character)) depth--;
    else if (depth === 0) outer += character;
    if (depth < 0) return outer.split('...', 1)[0]!.split(',');
  }
  return [];
}

function isStatement(place: string): boolean {
  const source = sourceAt(place);
  if (!source) return false;
  const [line = '', ...earlier] = source.lines
    .slice(0, source.number)
    .slice(-20)
    .map(one => one.replace(/(^|\s)\/\/.*/, ''))
    .reverse();
  const before = earlier.reverse().join('\n');
  const calls = line.length > 1000 ? [] : [...line.matchAll(call)];
  const textBefore = (index: number) => `${before}\n${line.slice(0, index)}`.slice(-500);
  const isDropped = (text: string) => endOfStatement.test(text) || startOfTest.test(text);
  return calls.length > 0 && calls.every(({ index }) => isDropped(textBefore(index)));
}
