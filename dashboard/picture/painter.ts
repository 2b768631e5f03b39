// Draws a scene upon two canvases: what stands still, and above it the ring and the selection. It decides nothing.

import type { ChildState } from '../live/protocol';
import { count, micros, rate } from '../parts/words';
import { colourTable, paint, pixelOf, shared, type Tones } from './cells';
import type { Area, Box, Field, Layout, Row } from './layout';
import { type Mark, radiusMin, widthOfCount } from './marks';
import { kindText, ownName, readable, type Severity, type Supervisor, worse } from './tree';
import { restartsAreLow, type Trouble } from './troubles';

const names = [
  'ground',
  'panel',
  'raised',
  'line',
  'text',
  'muted',
  'accent',
  'bad',
  'trying-mark',
  'calm',
  'asleep',
  'ember',
  'w1',
  'w2',
  'w3',
  'w4',
] as const;
export type Colours = Record<(typeof names)[number], string>;

export function coloursOf(element: Element): Colours {
  const style = getComputedStyle(element);
  return Object.fromEntries(names.map(name => [name, style.getPropertyValue(`--${name}`).trim()])) as Colours;
}

const tonesOf = (colours: Colours): Tones => ({
  nobody: 0,
  asleep: pixelOf(colours.asleep),
  ember: pixelOf(colours.ember),
  figures: [colours.calm, colours.w1, colours.w2, colours.w3, colours.w4].map(colour => pixelOf(colour)),
});

export interface Scene {
  layout: Layout;
  density: number;
  colours: Colours;
  /** Another text when colours or filter have changed. */
  look: string;
  marks: Mark[];
  troubles: readonly Trouble[];
  worst: ReadonlyMap<Supervisor, 'bad' | 'trying'>;
  /** Which octets of a group the filter means; null: all. */
  matches: ((group: Supervisor) => (octet: number) => boolean) | null;
  /** Whether the filter means a child that has a name. */
  matchesRow: ((row: Row) => boolean) | null;
  matchesTrouble: ((trouble: Trouble) => boolean) | null;
  /** It shows a moment of the past. Nobody knows how much waited then. */
  isPast: boolean;
}

/** A circle that runs out from where something failed. */
export interface Ring {
  area: Area;
  severity: 'bad' | 'trying';
  beganAt: number;
}
export const ringMs = 600;

const shapeColour = (colours: Colours, severity: 'bad' | 'trying') =>
  severity === 'bad' ? colours.bad : colours['trying-mark'];
const font = 'system-ui, sans-serif';

export class Painter {
  /** How often something was drawn; nobody may draw while nothing changes. */
  drawn = 0;
  private readonly images = new Map<string, { image: ImageData; shows: string }>();
  private readonly widths = new Map<string, string>();

  constructor(
    private readonly base: CanvasRenderingContext2D,
    private readonly above: CanvasRenderingContext2D,
  ) {}

  resize(width: number, height: number, density: number): void {
    this.images.clear();
    this.widths.clear();
    for (const { canvas } of [this.base, this.above]) {
      canvas.width = Math.round(width * density);
      canvas.height = Math.round(height * density);
    }
  }

  drawAll(scene: Scene): void {
    const { base: g } = this;
    const { layout, density } = scene;
    this.drawn++;
    g.setTransform(density, 0, 0, density, 0, 0);
    g.clearRect(0, 0, g.canvas.width, g.canvas.height);
    g.textBaseline = 'middle';
    for (const box of layout.boxes) this.drawBox(scene, box);
    for (const caption of layout.captions) {
      g.fillStyle = scene.colours.panel;
      rounded(g, caption, 3);
      g.fill();
      const { name, x, y, width, height } = caption;
      this.write(readable(name), x + 8, y + height / 2, width - 12, `12px ${font}`, scene.colours.text);
    }
    for (const row of layout.rows) this.drawRow(scene, row);
    for (const field of layout.fields) this.drawField(scene, field);
    for (const mark of scene.marks) this.drawMark(scene, mark);
  }

  private drawBox(scene: Scene, box: Box): void {
    const { base: g } = this;
    const { colours, layout } = scene;
    const { group, label } = box;
    const worst = group.parts.reduce<Severity>((most, part) => worse(most, scene.worst.get(part) ?? null), null);
    g.fillStyle = colours.raised;
    rounded(g, label, 3);
    g.fill();
    // On a phone, a line beside what is in it says how far it goes.
    if (layout.isStacked) g.fillRect(box.x, box.y, 3, box.height);
    if (worst) {
      g.strokeStyle = shapeColour(colours, worst);
      g.lineWidth = 1.5;
      rounded(g, { x: label.x + 0.75, y: label.y + 0.75, width: label.width - 1.5, height: label.height - 1.5 }, 3);
      g.stroke();
    }
    const isTall = !layout.isStacked && label.height >= 40;
    const line = layout.isStacked ? label.height / 2 : Math.min(label.height / 2, 13);
    const isMarked = scene.troubles.some(one =>
      group.parts.some(part => one.group === part.parent && one.slot === part.slot),
    );
    const right = label.x + label.width - (isMarked ? 24 : 8);
    const inside = group.facts.children === 0 ? 'empty' : count(group.facts.children);
    const hasFigure = layout.fields.some(field => group.parts.includes(field.group)) || group.facts.children === 0;
    let room = right - label.x - 8;
    g.font = `600 12px ${font}`;
    const nameWidth = g.measureText(group.name).width;
    g.font = `11px ${font}`;
    if (!isTall && hasFigure && group.facts.children > 0 && nameWidth + g.measureText(inside).width + 6 <= room) {
      g.textAlign = 'right';
      g.fillStyle = colours.muted;
      g.fillText(inside, right, label.y + line);
      room -= g.measureText(inside).width + 6;
    }
    g.textAlign = 'left';
    this.write(group.name, label.x + 8, label.y + line, room, `600 12px ${font}`, colours.text);
    const low = restartsAreLow(group);
    if (isTall) {
      const what = hasFigure ? inside : group.facts.strategy.replaceAll('_', ' ');
      this.write(what, label.x + 8, label.y + line + 16, right - label.x - 8, `11px ${font}`, colours.muted);
      if (label.height >= 52 && group.facts.strategy !== 'dynamic' && !scene.isPast) {
        this.drawRestarts(colours, group, label.x + 8, label.y + line + 28, label.width - 16);
      }
    } else if (low && !hasFigure && !scene.isPast) {
      this.drawRestarts(colours, group, right - 44, label.y + line - 2, 40);
    }
    if (group.facts.children === 0 && !layout.isStacked) {
      const x = layout.wordsX + 8;
      this.write(whyEmpty(group), x, box.y + line, g.canvas.width / scene.density - x, `12px ${font}`, colours.muted);
    }
  }

  /** Restarts left: a bar for each, or ten for many. */
  private drawRestarts(colours: Colours, group: Supervisor, x: number, y: number, room: number): void {
    const { restarts_left: left, restarts_of: of } = group.facts;
    if (left === null || !of) return;
    const bars = Math.min(of, 8);
    const shown = Math.ceil((left / of) * bars);
    const width = Math.min(8, Math.floor(room / bars) - 2);
    for (let i = 0; i < bars; i++) {
      const isLow = left * 2 < of;
      this.base.fillStyle = i >= shown ? colours.line : isLow ? colours['trying-mark'] : colours.muted;
      this.base.fillRect(x + i * (width + 2), y, width, 4);
    }
  }

  private drawRow(scene: Scene, row: Row): void {
    const { base: g } = this;
    const { colours, layout, isPast } = scene;
    const single = row.group.singles.get(row.slot);
    if (!single) return;
    const { actor } = single;
    const trouble = scene.troubles.find(one => one.group === row.group && one.slot === row.slot);
    g.globalAlpha = scene.matchesRow && !scene.matchesRow(row) ? 0.3 : 1;
    g.fillStyle = colours.panel;
    rounded(g, row, 3);
    g.fill();
    const middle = row.y + (layout.isStacked ? 15 : row.height / 2);
    const name = ownName(actor.path);
    if (trouble) drawShape(g, colours, trouble.severity, row.x + 13, middle, radiusMin);
    else drawState(g, colours, isPast ? 'running' : actor.state, row.x + 13, middle);
    const right = row.x + row.width - 10;
    const waiting = !isPast && actor.mailbox_depth ? count(actor.mailbox_depth) : '';
    const speed = !isPast && single.rate >= 0.05 ? `${rate(single.rate)}/s` : '';
    const reason = trouble && (trouble.failure?.reason ?? actor.last_failure?.reason);
    const kind = kindText(actor);
    if (layout.lanes.length > 0) {
      const small = `12px ${font}`;
      const figureY = layout.isStacked ? row.y + 31 : middle;
      const isNarrow = row.width < 200;
      const figuresX = right - (speed && !(isNarrow && waiting) ? 48 : 0);
      this.write(isNarrow && waiting ? '' : speed, right, figureY, 48, small, colours.muted, 'right');
      this.write(waiting, figuresX, figureY, 48, small, colours.accent, 'right');
      const end = layout.isStacked ? right + 6 : figuresX - (waiting ? 44 : 0);
      let x = row.x + 24;
      if (!row.isCaptioned) {
        const text = actor.client ? kind : name;
        this.write(text, x, middle, end - x, small, colours.text);
        x += g.measureText(text).width + 8;
      }
      const words = reason ?? (row.isCaptioned || actor.consumer || actor.kind === 'outbox' ? kind : '');
      if (end - x > 50) this.write(words, x, middle, end - x, small, reason ? colours.text : colours.muted);
    } else if (layout.isStacked) {
      const below = row.y + 31;
      this.write(name, row.x + 26, middle, right - row.x - 100, `13px ${font}`, colours.text);
      this.write(
        reason ?? kind,
        row.x + 26,
        below,
        right - row.x - 80,
        `12px ${font}`,
        reason ? colours.text : colours.muted,
      );
      this.write(waiting && `${waiting} waiting`, right, middle, 100, `12px ${font}`, colours.accent, 'right');
      this.write(speed, right, below, 60, `12px ${font}`, colours.muted, 'right');
    } else {
      const kindX = layout.wordsX + 8;
      const figures = figureColumns(right);
      this.write(name, row.x + 26, middle, kindX - row.x - 34, `12px ${font}`, colours.text);
      const mean = !isPast && actor.processing_mean_us ? micros(actor.processing_mean_us) : '';
      this.write(waiting, figures.waiting, middle, 70, `12px ${font}`, colours.accent, 'right');
      this.write(speed, figures.rate, middle, 70, `12px ${font}`, colours.muted, 'right');
      this.write(mean, figures.mean, middle, 70, `12px ${font}`, colours.muted, 'right');
      const end = figures.waiting - 60;
      this.write(reason ?? kind, kindX, middle, end - kindX, `12px ${font}`, reason ? colours.text : colours.muted);
    }
    g.globalAlpha = 1;
  }

  private drawField(scene: Scene, field: Field): void {
    const { density, colours } = scene;
    const width = Math.round(field.columns * field.pitch * density);
    const height = Math.round(field.height * density);
    if (width < 1 || height < 1) return;
    const key = `${field.group.path} ${width} ${height}`;
    let known = this.images.get(key);
    if (!known) {
      known = { image: new ImageData(width, height), shows: '' };
      this.images.set(key, known);
    }
    const { image } = known;
    const shows = `${field.group.cellsVersion} ${field.share} ${scene.look}`;
    if (field.isFolded || known.shows !== shows) {
      known.shows = shows;
      const pixels = new Uint32Array(image.data.buffer);
      pixels.fill(0);
      const cells = field.isFolded ? foldedCells(field.group, scene.worst) : withoutGroups(field.group);
      const tones = tonesOf(colours);
      const table = scene.isPast ? pastTable(tones) : colourTable(tones, scene.matches?.(field.group));
      paint(pixels, width, field, density, shared(cells.subarray(0, field.slots), field.share), table);
    }
    this.base.putImageData(image, Math.round(field.x * density), Math.round(field.y * density));
  }

  private drawMark(scene: Scene, mark: Mark): void {
    const { base: g } = this;
    const { colours } = scene;
    const r = mark.radius;
    const many = mark.troubles.length;
    g.globalAlpha = scene.matchesTrouble && !mark.troubles.some(scene.matchesTrouble) ? 0.25 : 1;
    g.fillStyle = colours.ground;
    rounded(g, { x: mark.x - r - 1, y: mark.y - r - 1, width: 2 * r + 2 + widthOfCount(many), height: 2 * r + 2 }, 2);
    g.fill();
    drawShape(g, colours, mark.severity, mark.x, mark.y, r);
    if (many > 1) {
      this.write(count(many), mark.x + r + 2, mark.y + 0.5, 60, `600 10px ${font}`, colours.text);
    }
    g.globalAlpha = 1;
  }

  /** The canvas above: what the pointer is at, what is selected, and rings. Says whether it has to be called again. */
  drawAbove(scene: Scene, selected: Area | null, hovered: Area | null, rings: readonly Ring[], now: number): boolean {
    const { above: g } = this;
    const { colours, density } = scene;
    this.drawn++;
    g.setTransform(density, 0, 0, density, 0, 0);
    g.clearRect(0, 0, g.canvas.width, g.canvas.height);
    if (hovered) outline(g, hovered, colours.text, 1);
    if (selected) outline(g, selected, colours.accent, 2);
    let goesOn = false;
    for (const ring of rings) {
      const part = (now - ring.beganAt) / ringMs;
      if (part < 0 || part >= 1) continue;
      goesOn = true;
      g.globalAlpha = 1 - part;
      g.strokeStyle = shapeColour(colours, ring.severity);
      g.lineWidth = 2.5;
      const { x, y, width, height } = ring.area;
      g.beginPath();
      if (width > 20) {
        const by = part * 8;
        g.roundRect(x - by, y - by, width + 2 * by, height + 2 * by, 4 + by);
      } else {
        g.arc(x + width / 2, y + height / 2, 8 + 30 * part, 0, 7);
      }
      g.stroke();
      g.globalAlpha = 1;
    }
    return goesOn;
  }

  /** Text that does not fit is cut in the middle. */
  private write(
    text: string,
    x: number,
    y: number,
    room: number,
    how: string,
    colour: string,
    align: CanvasTextAlign = 'left',
  ): void {
    if (!text || room < 10) return;
    const { base: g } = this;
    g.font = how;
    g.fillStyle = colour;
    g.textAlign = align;
    g.fillText(this.fitted(text, room, how), x, y);
    g.textAlign = 'left';
  }

  private fitted(text: string, room: number, how: string): string {
    const key = `${how} ${Math.floor(room)} ${text}`;
    const known = this.widths.get(key);
    if (known !== undefined) return known;
    let fits = text;
    const letters = [...text];
    for (let keep = letters.length - 1; keep > 1 && this.base.measureText(fits).width > room; keep--) {
      const head = Math.ceil(keep * 0.6);
      fits = `${letters.slice(0, head).join('').trimEnd()}…${letters
        .slice(letters.length - (keep - head))
        .join('')
        .trimStart()}`;
    }
    if (this.widths.size > 5000) this.widths.clear();
    this.widths.set(key, fits);
    return fits;
  }
}

/** Everybody who is there has one colour. */
const pastTable = ({ nobody, figures }: Tones): Uint32Array =>
  Uint32Array.from({ length: 256 }, (_, value) => (value & 128 ? nobody : (figures[0] ?? nobody)));

/** The right edges of the figures in rows; their captions stand there, too. */
export const figureColumns = (right: number) => ({ waiting: right - 150, rate: right - 72, mean: right });

function whyEmpty(group: Supervisor): string {
  const last = group.path.slice(group.path.lastIndexOf('/') + 1);
  switch (last) {
    case 'queues':
      return 'no queue has been used yet';
    case 'exchanges':
      return 'no delayed or deduplicating exchanges';
    case 'connections':
      return 'no connections';
    case 'clients':
      return 'no actor clients';
    default:
      return 'no children yet';
  }
}

/** Supervisors stand beside the field of their siblings, not in it. */
function withoutGroups(group: Supervisor): Uint8Array {
  if (group.groups.length === 0 || group.inCell > 1) return group.cells;
  const cells = group.cells.slice();
  for (const child of group.groups) if (child.slot >= 0 && child.slot < cells.length) cells[child.slot] = 128;
  return cells;
}

/** The cell of a folded supervisor shows the worst and the most that is in it. */
function foldedCells(group: Supervisor, worst: ReadonlyMap<Supervisor, 'bad' | 'trying'>): Uint8Array {
  const cells = group.cells.slice();
  for (const child of group.groups) {
    if (child.slot < 0 || child.slot >= cells.length) continue;
    const state = worst.get(child) === 'bad' ? 6 : worst.get(child) === 'trying' ? 3 : 2;
    cells[child.slot] = state | (Math.min(4, waitingClass(child)) << 3);
  }
  return cells;
}

function waitingClass(group: Supervisor): number {
  let waiting = 0;
  const add = (one: Supervisor) => {
    waiting += one.facts.waiting;
    one.groups.forEach(add);
  };
  add(group);
  return waiting < 1 ? 0 : 1 + Math.floor(Math.log10(waiting));
}

function rounded(g: CanvasRenderingContext2D, { x, y, width, height }: Area, corner: number): void {
  g.beginPath();
  g.roundRect(x, y, width, height, corner);
}

function outline(g: CanvasRenderingContext2D, area: Area, colour: string, width: number): void {
  // Small cells get an outline that can be seen.
  const more = Math.max(0, (16 - Math.min(area.width, area.height)) / 2);
  g.strokeStyle = colour;
  g.lineWidth = width;
  g.beginPath();
  g.roundRect(area.x - more, area.y - more, area.width + 2 * more, area.height + 2 * more, 3);
  g.stroke();
}

/** A triangle for what is tried again, a square with a cross for what is given up. */
export function drawShape(
  g: CanvasRenderingContext2D,
  colours: Colours,
  severity: 'bad' | 'trying',
  x: number,
  y: number,
  r: number,
): void {
  g.fillStyle = shapeColour(colours, severity);
  g.beginPath();
  if (severity === 'trying') {
    g.moveTo(x, y - r);
    g.lineTo(x + r, y + r);
    g.lineTo(x - r, y + r);
    g.fill();
    return;
  }
  g.roundRect(x - r, y - r, 2 * r, 2 * r, 1.5);
  g.fill();
  g.strokeStyle = colours.panel;
  g.lineWidth = 1.5;
  g.beginPath();
  for (const way of [1, -1]) {
    g.moveTo(x - r / 2.2, y - (way * r) / 2.2);
    g.lineTo(x + r / 2.2, y + (way * r) / 2.2);
  }
  g.stroke();
}

function drawState(g: CanvasRenderingContext2D, colours: Colours, state: ChildState, x: number, y: number): void {
  g.beginPath();
  g.arc(x, y, state === 'running' ? 2.5 : 3, 0, 7);
  if (state === 'running') {
    g.fillStyle = colours.muted;
    g.fill();
  } else {
    g.strokeStyle = state === 'asleep' ? colours.line : colours.muted;
    g.lineWidth = 1.5;
    g.stroke();
  }
}
