// Where everything stands: an icicle of supervisors, the root's children first, whose last column is a field of cells. Lengths are
// pixels of CSS. Nothing here depends on what an actor does, only on who is there, so no number moves anything. In a cluster,
// the nodes share the boxes, and each has a lane for its rows and cells.

import { childrenOf, eachGroup, isNamed, lastName, type Supervisor } from './tree';

export interface Room {
  width: number;
  height: number;
  /** Pixels of the screen in one of CSS: cells begin and end with one of them. */
  density: number;
  /** The nodes of a joined tree, from left to right. */
  lanes?: readonly string[];
}

export interface Area {
  x: number;
  y: number;
  width: number;
  height: number;
}

export interface Box extends Area {
  group: Supervisor;
  /** Nobody is in it yet. */
  isEmpty: boolean;
  /** Only this much of it is free for its own words; its children cover the rest. */
  label: Area;
}

export interface Row extends Area {
  group: Supervisor;
  slot: number;
  /** Its name is in a caption to the left of the lanes. */
  isCaptioned?: boolean;
}

export interface Lane {
  x: number;
  width: number;
}

/** A grid of cells of one size, by slots, line after line. */
export interface Field extends Area {
  group: Supervisor;
  columns: number;
  pitch: number;
  /** How many siblings one cell stands for. */
  share: number;
  slots: number;
  /** Each cell is one of the group's supervisors, with all that is in it. */
  isFolded: boolean;
}

export interface Layout {
  boxes: Box[];
  rows: Row[];
  fields: Field[];
  /** The names of actors that every node has, such as `journal`. */
  captions: (Area & { name: string })[];
  /** Empty unless the tree is joined. */
  lanes: Lane[];
  height: number;
  /** Where fields begin. */
  contentX: number;
  /** Where the words behind the names of rows begin. */
  wordsX: number;
  pitch: number;
  /** Boxes stand above what is in them, for there is no room beside it. */
  isStacked: boolean;
}

const pitchMax = 14;
const pitchMin = 2;
/** Children with names are shown by name as long as the cells beside them can have this size. */
const pitchWanted = 7;
const rowMin = 21;
const rowMax = 28;
const rowStacked = 44;
const gap = 2;
const laneGap = 8;
const stackedBelow = 620;
const stackedMax = 6000;

/** Room for `slots` children that lasts for a while: some may come, and half may go, before anything moves. */
export function allot(before: number | undefined, slots: number): number {
  if (before !== undefined && slots <= before && slots * 2 > before) return before;
  const step = Math.max(8, 2 ** Math.floor(Math.log2(Math.max(1, slots)) - 5));
  return Math.ceil((slots * 1.02) / step) * step;
}

type Mode = 'rows' | 'cells' | 'folded' | 'hidden';
interface Style {
  row: number;
  pitch: number;
  share: number;
  modes: Map<Supervisor, Mode>;
}

/** Lays out what is in `top`. `allotted` remembers the room of each field from one time to the next. */
export function layOut(top: Supervisor, room: Room, allotted: Map<string, number>): Layout {
  const isStacked = room.width < stackedBelow;
  const modes = new Map<Supervisor, Mode>();
  eachGroup(top, group => {
    modes.set(group, isNamed(group) ? 'rows' : 'cells');
  });
  const style: Style = { row: isStacked ? rowStacked : rowMin, pitch: pitchWanted, share: 1, modes };
  const slotsOf = (field: Supervisor) => allot(allotted.get(field.path), field.cells.length);
  const heightWith = (changes: Partial<Style>) => place(top, room, { ...style, ...changes }, isStacked, slotsOf).height;
  let heightMax = room.height;
  const fits = (changes: Partial<Style>) => heightWith(changes) <= heightMax;

  // What is empty gives way first. Then names do: to cells, where many are alike. Then cells get smaller, and stand for several. Groups are folded last.
  if (!fits({})) {
    for (const group of modes.keys()) if (group !== top && group.facts.children === 0) modes.set(group, 'hidden');
  }
  for (const least of [4, 1]) {
    const pitch = least === 4 ? pitchWanted : pitchMin;
    for (const group of byNumberOfNames(modes, least)) {
      if (fits({ pitch })) break;
      modes.set(group, 'cells');
    }
  }
  const mostShared = { pitch: pitchMin, share: Number.MAX_SAFE_INTEGER };
  // What is stacked is scrolled: a screen more for the cells than the words take.
  if (isStacked) heightMax = Math.min(heightWith(mostShared), stackedMax) + room.height;
  while (!fits(mostShared)) {
    const widest = widestFamily(top, modes);
    if (!widest) break;
    modes.set(widest, 'folded');
  }
  const canFit = fits(mostShared);
  const step = 1 / Math.max(1, Math.round(room.density));
  style.pitch = pitchMax;
  while (style.pitch > pitchMin && !fits({})) style.pitch = Math.max(pitchMin, style.pitch - step);
  while (canFit && !fits({})) style.share = style.share < 8 ? style.share + 1 : Math.ceil(style.share * 1.2);
  while (!isStacked && style.row < rowMax && fits({ row: style.row + 1 })) style.row++;

  const layout = place(top, room, style, isStacked, slotsOf);
  for (const field of layout.fields) allotted.set(field.group.path, slotsOf(field.group));
  return layout;
}

const namesIn = (group: Supervisor): number => Math.max(...group.parts.map(part => part.singles.size));

function byNumberOfNames(modes: Map<Supervisor, Mode>, least: number): Supervisor[] {
  return [...modes.keys()]
    .filter(group => modes.get(group) === 'rows' && group.facts.strategy === 'dynamic' && namesIn(group) >= least)
    .sort((a, b) => namesIn(b) - namesIn(a));
}

/** The supervisor with the most supervisors directly below it, if they can be folded. */
function widestFamily(top: Supervisor, modes: Map<Supervisor, Mode>): Supervisor | null {
  let widest: Supervisor | null = null;
  const look = (group: Supervisor) => {
    if (modes.get(group) === 'folded') return;
    if (group.groups.length > 3 && group.groups.length > (widest?.groups.length ?? 0)) widest = group;
    group.groups.forEach(look);
  };
  look(top);
  return widest;
}

function place(
  top: Supervisor,
  room: Room,
  style: Style,
  isStacked: boolean,
  slotsOf: (group: Supervisor) => number,
): Layout {
  const nodes = room.lanes ?? [];
  const isJoined = nodes.length > 1;
  const indent = 10;
  const depths = isStacked && !isJoined ? 0 : depthBelow(top, style.modes);
  const forBoxes = room.width * (isJoined ? 0.34 : 0.42);
  const column = isStacked ? indent : Math.min(104, Math.floor(forBoxes / Math.max(1, depths)));
  const contentX = depths * column;
  const step = Math.floor((room.width - contentX + laneGap) / nodes.length);
  const layout: Layout = {
    boxes: [],
    rows: [],
    fields: [],
    captions: [],
    lanes: isJoined ? nodes.map((_, index) => ({ x: contentX + index * step, width: step - laneGap })) : [],
    height: 0,
    contentX,
    wordsX: contentX,
    pitch: style.pitch,
    isStacked,
  };
  const leftAt = (depth: number) => depth * column;
  const laneOf = (part: Supervisor, x: number): Lane =>
    layout.lanes[nodes.indexOf(part.node)] ?? { x, width: room.width - x };
  let y = 0;

  const fill = (group: Supervisor, depth: number): void => {
    const mode = style.modes.get(group);
    const x = leftAt(depth);
    if (mode === 'cells' || mode === 'folded') {
      const parts = group.parts.filter(part => mode === 'folded' || childrenOf(part) > 0);
      y += Math.max(0, ...parts.map(part => addField(part, isStacked ? x : contentX, mode === 'folded') + gap));
      if (mode !== 'folded') for (const child of group.groups) addGroup(child, depth);
      return;
    }
    for (const { child, members, name } of linesIn(group, isJoined)) {
      if (child) {
        addGroup(child, depth);
        continue;
      }
      const isCaptioned = !!name && !isStacked && contentX - x > 50;
      if (isCaptioned) layout.captions.push({ name, x, y, width: contentX - x - gap, height: style.row });
      for (const [part, slot] of members) {
        layout.rows.push({ group: part, slot, ...laneOf(part, x), y, height: style.row, isCaptioned });
        if (!isJoined) layout.wordsX = Math.max(layout.wordsX, x + column);
      }
      y += style.row + gap;
    }
  };

  /** Returns the field's height. */
  const addField = (group: Supervisor, left: number, isFolded: boolean): number => {
    const { pitch, share } = style;
    const { x, width: free } = laneOf(group, left);
    const slots = slotsOf(group);
    const columns = Math.max(1, Math.floor(free / pitch));
    const cells = Math.ceil(slots / share);
    const width = Math.min(columns, cells) * pitch;
    const height = Math.ceil(cells / columns) * pitch;
    layout.fields.push({ group, x, y, width, height, columns, pitch, share, slots, isFolded });
    return height;
  };

  const addGroup = (group: Supervisor, depth: number): void => {
    if (style.modes.get(group) === 'hidden') return;
    const x = leftAt(depth);
    const first = y;
    const isEmpty = group.facts.children === 0;
    const hasOnlyCells =
      style.modes.get(group) === 'folded' || (style.modes.get(group) === 'cells' && group.groups.length === 0);
    const isWide = hasOnlyCells || (isJoined && group.groups.length === 0 && group.facts.strategy === 'dynamic');
    const firstField = layout.fields.length;
    if (isStacked) y += style.row + gap;
    if (!isEmpty) fill(group, depth + 1);
    const least = isStacked ? 0 : style.row + gap;
    y = Math.max(y, first + least);
    const height = y - first - gap;
    const own = hasOnlyCells && !isStacked ? layout.fields.slice(firstField) : [];
    const free = height - Math.max(...own.map(field => field.height));
    for (const field of own) field.y += Math.round(free / 2);
    const width = isStacked ? room.width - x : (isEmpty || isWide ? contentX - x : column) - gap;
    const label = isStacked ? { x, y: first, width, height: style.row } : { x, y: first, width, height };
    layout.boxes.push({ group, isEmpty, x, y: first, width, height, label });
    if (!isEmpty && !hasOnlyCells) y += gap;
  };

  fill(top, 0);
  layout.height = Math.max(0, y - gap);
  // Parents stand first, so that their children are drawn upon them.
  layout.boxes.reverse();
  return layout;
}

interface Line {
  slot: number;
  child?: Supervisor;
  /** The parts that have a row in this line, each with the slot of its child. */
  members: [Supervisor, number][];
  /** Set if these children have the same name. */
  name?: string;
}

/** In a joined group, the fixed children of the nodes share a line by name, and dynamic ones by their order. */
function linesIn(group: Supervisor, isJoined: boolean): Line[] {
  const lines = new Map<string | number, Line>();
  const byName = isJoined && group.facts.strategy !== 'dynamic';
  for (const part of group.parts) {
    slotsInRows(part).forEach((slot, index) => {
      const path = part.singles.get(slot)?.actor.path;
      const name = byName ? lastName(path ?? '') : '';
      const line = lines.get(name || index) ?? { slot, name, members: [] };
      if (path) line.members.push([part, slot]);
      lines.set(name || index, line);
    });
  }
  const groups = group.groups.map(child => ({ slot: child.slot, child, members: [] }));
  return [...groups, ...lines.values()].sort((a, b) => a.slot - b.slot);
}

/** Children of a dynamic group keep their rows while others go; when most have gone, the rest moves together. */
function slotsInRows(group: Supervisor): number[] {
  const taken = [...group.singles.keys()].sort((a, b) => a - b);
  const last = taken.at(-1) ?? -1;
  if (group.facts.strategy !== 'dynamic' || taken.length * 2 <= last + 1) return taken;
  const groups = new Set(group.groups.map(child => child.slot));
  return Array.from({ length: last + 1 }, (_, slot) => slot).filter(slot => !groups.has(slot));
}

function depthBelow(group: Supervisor, modes: Map<Supervisor, Mode>): number {
  if (modes.get(group) === 'folded') return 0;
  const seen = group.groups.filter(child => modes.get(child) !== 'hidden');
  return Math.max(0, ...seen.map(child => 1 + depthBelow(child, modes)));
}

/** The cell of a slot, or null if the field has none for it. */
export function cellOf(field: Field, slot: number): Area | null {
  if (slot < 0 || slot >= field.slots) return null;
  const index = Math.floor(slot / field.share);
  return {
    x: field.x + (index % field.columns) * field.pitch,
    y: field.y + Math.floor(index / field.columns) * field.pitch,
    width: field.pitch,
    height: field.pitch,
  };
}

/** Where an actor is seen: its row, its cell, the corner of its box, or the cell of the supervisor it is folded into. */
export function areaOf(layout: Layout, group: Supervisor, slot: number): Area | null {
  const row = layout.rows.find(r => r.group === group && r.slot === slot);
  if (row) return row;
  const own = layout.boxes.find(box => box.group.parts.some(part => part.parent === group && part.slot === slot));
  if (own) return { x: own.x + own.width - 19, y: own.y + rowMin / 2 - 7, width: 14, height: 14 };
  const field = layout.fields.find(f => f.group === group);
  if (field) return cellOf(field, Math.floor(slot / group.inCell));
  return group.parent ? areaOf(layout, group.parent, group.slot) : null;
}

export type Spot =
  { kind: 'group'; group: Supervisor } | { kind: 'child'; group: Supervisor; slot: number; area: Area };

const holds = (area: Area, x: number, y: number) =>
  x >= area.x && y >= area.y && x < area.x + area.width && y < area.y + area.height;

/** This stands at a point of the picture. */
export function spotAt(layout: Layout, x: number, y: number): Spot | null {
  for (const row of layout.rows) {
    if (holds(row, x, y)) return { kind: 'child', group: row.group, slot: row.slot, area: row };
  }
  for (const field of layout.fields) {
    if (!holds(field, x, y)) continue;
    const column = Math.floor((x - field.x) / field.pitch);
    const index = Math.floor((y - field.y) / field.pitch) * field.columns + column;
    const slot = index * field.share;
    const area = cellOf(field, slot);
    if (!area) return null;
    const folded = field.isFolded ? field.group.groups.find(child => child.slot === slot) : undefined;
    return folded ? { kind: 'group', group: folded } : { kind: 'child', group: field.group, slot, area };
  }
  for (let i = layout.boxes.length - 1; i >= 0; i--) {
    const box = layout.boxes[i] as Box;
    if (holds(box, x, y)) return { kind: 'group', group: box.group };
  }
  return null;
}

export type Way = 'ArrowUp' | 'ArrowDown' | 'ArrowLeft' | 'ArrowRight';

/** Who stands beside a child, for the arrow keys. Null: nobody there; to the left of the first is the supervisor. */
export function neighbourOf(
  layout: Layout,
  group: Supervisor,
  slot: number,
  way: Way,
): { group: Supervisor; slot: number } | null {
  const field = layout.fields.find(one => one.group === group);
  const isUpright = way === 'ArrowUp' || way === 'ArrowDown';
  const by = way === 'ArrowUp' || way === 'ArrowLeft' ? -1 : 1;
  if (field) {
    const columns = field.columns * field.share;
    const isAtEdge = !isUpright && by < 0 && slot % columns === 0;
    const next = slot + by * (isUpright ? columns : field.share);
    if (!isAtEdge && next >= 0 && next < group.cells.length) return { group, slot: next };
  }
  // Rows, from one supervisor to the next, or from one lane to the next.
  const from = areaOf(layout, group, slot);
  if (!from) return null;
  const axis = isUpright ? 'y' : 'x';
  const rows = layout.rows.filter(
    row => (row[axis] - from[axis]) * by > 0 && (isUpright ? row.group.node === group.node : row.y === from.y),
  );
  rows.sort((a, b) => (a[axis] - b[axis]) * by);
  return rows[0] ? { group: rows[0].group, slot: rows[0].slot } : null;
}
