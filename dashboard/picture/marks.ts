// Marks stand upon the cells and are never smaller than 9 pixels: whoever looks for one red actor among 50,000 finds it. Marks that
// would cover each other are one, and say how many they are.

import { areaOf, type Layout } from './layout';
import { worse } from './tree';
import type { Trouble } from './troubles';

export interface Mark {
  x: number;
  y: number;
  /** Half of its width. */
  radius: number;
  severity: 'bad' | 'trying';
  /** The worst of them first. */
  troubles: Trouble[];
}

export const radiusMin = 4.75;
const radiusMax = 6;
const digitWidth = 6.5;

/** Room for the number beside a mark that stands for several. */
export const widthOfCount = (count: number): number =>
  count > 1 ? 3 + digitWidth * (Math.floor(Math.log10(count)) + 1) : 0;

export function marksOf(layout: Layout, troubles: readonly Trouble[]): Mark[] {
  const radius = Math.min(radiusMax, Math.max(radiusMin, layout.pitch / 2 - 1));
  const rows = new Set(layout.rows.map(row => `${row.group.path} ${row.slot}`));
  let marks: Mark[] = [];
  for (const trouble of troubles) {
    const area = areaOf(layout, trouble.group, trouble.slot);
    if (!area || rows.has(`${trouble.group.path} ${trouble.slot}`)) continue;
    const { severity } = trouble;
    marks.push({ x: area.x + area.width / 2, y: area.y + area.height / 2, radius, severity, troubles: [trouble] });
  }
  // A mark that takes in others gets a number, and may then touch the next one.
  for (let before = -1; before !== marks.length; ) {
    before = marks.length;
    marks = merged(marks);
  }
  return marks;
}

const bucket = 64;

function merged(marks: Mark[]): Mark[] {
  marks.sort((a, b) => a.y - b.y || a.x - b.x);
  const out: Mark[] = [];
  const byPlace = new Map<string, Mark[]>();
  for (const mark of marks) {
    const column = Math.floor(mark.x / bucket);
    const line = Math.floor(mark.y / bucket);
    const near = [-1, 0, 1].flatMap(dx => [-1, 0].flatMap(dy => byPlace.get(`${column + dx} ${line + dy}`) ?? []));
    const into = near.find(one => touch(one, mark));
    if (into) {
      if (mark.severity === 'bad' && into.severity === 'trying') into.troubles.unshift(...mark.troubles);
      else into.troubles.push(...mark.troubles);
      into.severity = worse(into.severity, mark.severity) as 'bad' | 'trying';
      continue;
    }
    out.push(mark);
    const key = `${column} ${line}`;
    const there = byPlace.get(key);
    if (there) there.push(mark);
    else byPlace.set(key, [mark]);
  }
  return out;
}

const rightOf = (mark: Mark): number => mark.x + mark.radius + widthOfCount(mark.troubles.length);

function touch(a: Mark, b: Mark): boolean {
  const apart = 1;
  return (
    Math.abs(a.y - b.y) < a.radius + b.radius + apart &&
    a.x - a.radius < rightOf(b) + apart &&
    b.x - b.radius < rightOf(a) + apart
  );
}

/** The mark at a point, or the nearest one within `reach`. */
export function markAt(marks: readonly Mark[], x: number, y: number, reach: number): Mark | null {
  let nearest: Mark | null = null;
  let least = reach;
  for (const mark of marks) {
    const away = Math.max(0, mark.x - mark.radius - x, x - rightOf(mark), Math.abs(y - mark.y) - mark.radius);
    if (away > least) continue;
    nearest = mark;
    least = away;
  }
  return nearest;
}
