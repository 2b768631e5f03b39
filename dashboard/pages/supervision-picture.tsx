// The canvas of the tree, and what lies upon it: the labels of new failures, and what the pointer is at.

import type { ComponentChildren } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { useKey } from '../app/keys';
import { setQuery } from '../app/router';
import { isNarrow, theme } from '../app/settings';
import { Shape } from '../parts/shapes';
import { count, counted, printable } from '../parts/words';
import { type Filter, matchesActor, matchesOctet } from '../picture/filter';
import type { Followed } from '../picture/follow';
import { type Area, areaOf, type Layout, layOut, neighbourOf, type Spot, spotAt, type Way } from '../picture/layout';
import { type Mark, markAt, marksOf } from '../picture/marks';
import { coloursOf, Painter, type Ring, ringMs, type Scene } from '../picture/painter';
import {
  isListing,
  kindText,
  lastName,
  localPath,
  octet,
  parentOf,
  readable,
  type Supervisor,
  type TreeActor,
  totalOf,
} from '../picture/tree';
import { gist, nameOf, placesOf, restartsAreLow, type Trouble } from '../picture/troubles';
import { choose, levelOf } from './supervision-address';
import { LaneHeads, laneHeadHeight, Outages } from './supervision-lanes';

interface Props {
  top: Supervisor;
  followed: Followed;
  version: number;
  filter: Filter | null;
  chosen: string | null;
  troubles: readonly Trouble[];
  worst: ReadonlyMap<Supervisor, 'bad' | 'trying'>;
  isPast: boolean;
}

interface Label {
  path: string;
  reason: string;
  severity: 'bad' | 'trying';
  until: number;
}

const labelMs = 10_000;
const labelsMax = 4;
const calmMotion = matchMedia('(prefers-reduced-motion: reduce)');

/** The picture keeps this between two drawings. */
interface Held {
  painter: Painter;
  allotted: Map<string, number>;
  layout: Layout | null;
  key: string;
  scene: Scene | null;
  rings: Ring[];
  /** Null: the first picture has not come, so nothing is new. */
  known: Set<string> | null;
  frame: number;
}

export function Picture(props: Props) {
  const { top, followed, chosen, troubles } = props;
  const place = useRef<HTMLDivElement>(null);
  const base = useRef<HTMLCanvasElement>(null);
  const above = useRef<HTMLCanvasElement>(null);
  const held = useRef<Held | null>(null);
  const [room, setRoom] = useState({ width: 0, height: 0, density: 1 });
  const [hovered, setHovered] = useState<{ spot: Spot | null; mark: Mark | null; x: number; y: number } | null>(null);
  const [labels, setLabels] = useState<Label[]>([]);

  useLayoutEffect(() => {
    const element = place.current;
    const contexts = [base, above].map(canvas => canvas.current?.getContext('2d'));
    if (!element || !contexts[0] || !contexts[1]) return;
    held.current = {
      painter: new Painter(contexts[0], contexts[1]),
      allotted: new Map(),
      layout: null,
      key: '',
      scene: null,
      rings: [],
      known: null,
      frame: 0,
    };
    const measure = () => {
      // The width is that without a scroll bar, or its coming and going would change the layout for ever.
      const width = element.offsetWidth;
      // A phone's page scrolls, so the picture may be higher than the screen.
      const height = isNarrow.value ? innerHeight : element.offsetHeight;
      const density = devicePixelRatio;
      setRoom(before =>
        before.width === width && before.height === height && before.density === density
          ? before
          : { width, height, density },
      );
    };
    measure();
    const observer = new ResizeObserver(measure);
    observer.observe(element);
    return () => {
      observer.disconnect();
      cancelAnimationFrame(held.current?.frame ?? 0);
    };
  }, []);

  // What is new since the last picture gets a ring and a label.
  useEffect(() => {
    const now = held.current;
    if (!now || room.width === 0) return;
    const fresh = troubles.filter(one => one.path !== null && now.known !== null && !now.known.has(one.path));
    now.known = new Set(troubles.flatMap(one => one.path ?? []));
    if (fresh.length > 0 && now.layout) announce(now, fresh);
  }, [troubles, room.width > 0]);

  function announce(now: Held, fresh: Trouble[]) {
    const beganAt = performance.now();
    for (const one of fresh.slice(0, 50)) {
      // Where one failure concerns all, all of them are ringed.
      const family = one.group.facts.strategy === 'one_for_all';
      const box = family ? now.layout?.boxes.find(each => each.group.parts.includes(one.group)) : null;
      const area = box ?? areaOf(now.layout as Layout, one.group, one.slot);
      if (area && !calmMotion.matches) now.rings.push({ area, severity: one.severity, beganAt });
    }
    const until = Date.now() + labelMs;
    setLabels(before => {
      const all = new Map(before.filter(one => one.until > Date.now()).map(one => [gist(one.reason), one]));
      for (const { path, failure, severity } of fresh) {
        if (path && failure && !all.has(gist(failure.reason)))
          all.set(gist(failure.reason), { path, reason: failure.reason, severity, until });
      }
      return [...all.values()].slice(-labelsMax);
    });
  }
  useEffect(() => {
    if (labels.length === 0) return;
    const next = Math.min(...labels.map(one => one.until)) - Date.now();
    const timer = setTimeout(() => setLabels(all => all.filter(one => one.until > Date.now())), Math.max(0, next) + 10);
    return () => clearTimeout(timer);
  }, [labels]);

  // The layout changes only with who is there and with the window.
  const now = held.current;
  const key = `${top.path} ${followed.tree.shape} ${room.width} ${room.height} ${room.density}`;
  if (now && room.width > 0 && (now.key !== key || !now.layout)) {
    const lanes = followed.tree.lanes.map(tree => tree.node);
    const left = room.height - (lanes.length > 1 ? laneHeadHeight : 0);
    now.layout = layOut(top, { ...room, height: left, lanes }, now.allotted);
    now.key = key;
  }
  const layout = now?.layout ?? null;
  const height = layout ? Math.max(layout.height, 1) : 0;

  useLayoutEffect(() => {
    if (now && layout) now.painter.resize(room.width, height, room.density);
  }, [room, height, layout]);

  const colours = useMemo(() => coloursOf(document.documentElement), [theme.value]);
  useLayoutEffect(() => {
    if (!now || !layout) return;
    const { filter } = props;
    const reasons = followed.failures;
    now.scene = {
      layout,
      density: room.density,
      colours,
      look: `${theme.value} ${JSON.stringify(filter)} ${props.isPast}`,
      marks: marksOf(layout, troubles),
      troubles,
      worst: props.worst,
      isPast: props.isPast,
      matchesTrouble:
        filter &&
        (({ path, group, slot, failure, severity }) => {
          const state = severity === 'bad' ? 'failed' : 'backing_off';
          if (!path) return octetsThat(filter, group)(group.cells[slot] ?? octet.free);
          const known = group.singles.get(slot)?.actor ?? { kind: kindIn(group) };
          return matchesActor(filter, { ...known, path, state }, Date.now(), failure?.reason);
        }),
      matches: filter && (group => octetsThat(filter, group)),
      matchesRow:
        filter &&
        (row => {
          const actor = row.group.singles.get(row.slot)?.actor;
          return !!actor && matchesActor(filter, actor, Date.now(), reasons.get(actor.path)?.reason);
        }),
    };
    now.painter.drawAll(now.scene);
    if (base.current) base.current.dataset.drawn = String(now.painter.drawn);
  }, [props.version, layout, room, troubles, props.filter, theme.value, props.isPast]);

  const selected = layout && chosen ? (areaOfMark(now?.scene, chosen) ?? areaOfPath(layout, followed, chosen)) : null;
  useLayoutEffect(() => {
    if (!now?.scene) return;
    cancelAnimationFrame(now.frame);
    const draw = () => {
      if (!now.scene) return;
      const time = performance.now();
      now.rings = now.rings.filter(ring => time - ring.beganAt < ringMs);
      const hover = hovered?.spot?.kind === 'child' ? hovered.spot.area : null;
      const goesOn = now.painter.drawAbove(now.scene, selected, hover, now.rings, time);
      if (goesOn) now.frame = requestAnimationFrame(draw);
    };
    draw();
  }, [selected?.x, selected?.y, hovered?.spot, labels, layout, room, theme.value]);

  function under(event: MouseEvent): { spot: Spot | null; mark: Mark | null; x: number; y: number } {
    const box = (base.current as HTMLCanvasElement).getBoundingClientRect();
    const x = event.clientX - box.left;
    const y = event.clientY - box.top;
    const isTouch = (event as PointerEvent).pointerType === 'touch';
    const mark = markAt(now?.scene?.marks ?? [], x, y, isTouch ? 22 : 3);
    return { spot: layout && spotAt(layout, x, y), mark, x, y };
  }

  function press(event: MouseEvent) {
    const { spot, mark } = under(event);
    const first = mark?.troubles[0];
    if (first) pick(first.group, first.slot, first.path);
    else if (spot?.kind === 'group') {
      const { path, facts } = spot.group;
      setQuery({ at: localPath(path), actor: facts.children === 0 ? path : null }, 'push');
    } else if (spot?.kind === 'child') pick(spot.group, spot.slot, null);
  }

  function pick(group: Supervisor, slot: number, path: string | null) {
    const known = path ?? group.singles.get(slot)?.actor.path ?? null;
    if (known) choose(known);
    else void followed.find(group, slot).then(found => found && choose(found.path));
  }

  const arrow = (way: Way) => {
    const [first] = troubles;
    const group = chosen && followed.tree.byPath.get(parentOf(chosen));
    if (!layout) return;
    if (!chosen || !group) {
      if (first) pick(first.group, first.slot, first.path);
      else if (layout.rows[0]) pick(layout.rows[0].group, layout.rows[0].slot, null);
      return;
    }
    const slot = slotOfPath(followed, chosen);
    const next = slot === undefined ? null : neighbourOf(layout, group, slot, way);
    if (next) pick(next.group, next.slot, null);
    else if (way === 'ArrowLeft') choose(group.path);
  };
  useKey('ArrowUp', 'to the neighbour above', () => arrow('ArrowUp'));
  useKey('ArrowDown', 'to the neighbour below', () => arrow('ArrowDown'));
  useKey('ArrowRight', 'to the next one', () => arrow('ArrowRight'));
  useKey('ArrowLeft', 'to the previous one, or the supervisor', () => arrow('ArrowLeft'));

  const sentence = `${counted(totalOf(top), 'actor')} in ${top.path}; ${count(troubles.length)} failing in total`;
  return (
    <div class="picture" ref={place}>
      {layout && <LaneHeads trees={followed.tree.lanes} top={top} layout={layout} />}
      <div style={{ width: `${room.width}px`, height: `${height}px` }}>
        <canvas
          ref={base}
          role="img"
          aria-label={sentence}
          onClick={press}
          onPointerMove={event => {
            if (event.pointerType !== 'touch') setHovered(under(event));
          }}
          onPointerLeave={() => setHovered(null)}
        />
        <canvas ref={above} aria-hidden="true" />
        {layout && <Outages trees={followed.tree.lanes} layout={layout} />}
        {layout &&
          labels.map((label, index) => (
            <Tip
              key={label.path}
              label={label}
              area={areaOfPath(layout, followed, label.path)}
              index={index}
              width={room.width}
              height={height}
            />
          ))}
        {hovered && <Hint at={hovered} width={room.width} followed={followed} />}
      </div>
    </div>
  );
}

function octetsThat(filter: Filter, group: Supervisor): (octet: number) => boolean {
  const kind = group.singles.values().next().value?.actor.kind ?? kindIn(group);
  const isMeant = matchesActor(
    { ...filter, state: null, waitingAbove: null, restartsAbove: null, sinceBelow: null },
    { path: group.path, kind },
    0,
  );
  return value => isMeant && matchesOctet(filter, value);
}

/** Names the many in a group. The node tells the kinds of those that it names. */
function kindIn(group: Supervisor): string {
  const { path } = group.facts;
  if (/^\/vhosts\/[^/]+\/queues$/.test(path)) return 'queue';
  if (/^\/vhosts\/[^/]+\/exchanges$/.test(path)) return 'exchange';
  if (path === '/amqp/connections') return 'connection';
  if (isListing(group) || path === '/workers') return lastName(path).slice(0, -1);
  if (path === '/processes') return 'process';
  return lastName(group.path);
}

/** Several marks may be one; then that one is selected. */
function areaOfMark(scene: Scene | null | undefined, path: string): Area | null {
  const mark = scene?.marks.find(one => one.troubles.some(trouble => trouble.path === path));
  if (!mark) return null;
  const side = 2 * mark.radius + 6;
  return { x: mark.x - side / 2, y: mark.y - side / 2, width: side, height: side };
}

function slotOfPath({ tree, failures, slots }: Followed, path: string): number | undefined {
  const own = tree.byPath.get(path);
  if (own) return own.slot;
  const singles = tree.byPath.get(parentOf(path))?.singles ?? [];
  return (
    failures.get(path)?.slot ?? [...singles].find(([, single]) => single.actor.path === path)?.[0] ?? slots.get(path)
  );
}

function areaOfPath(layout: Layout, followed: Followed, path: string): Area | null {
  const { tree } = followed;
  const own = tree.byPath.get(path);
  if (own) return layout.boxes.find(box => box.group.parts.includes(own)) ?? null;
  const group = tree.byPath.get(parentOf(path));
  if (!group) return null;
  const slot = slotOfPath(followed, path);
  return slot === undefined ? null : areaOf(layout, group, slot);
}

const hasNames = (group: Supervisor): boolean => group.singles.size > 0 || group.groups.some(hasNames);

/** The name of a new failure and its reason, beside its mark and never upon it. */
function Tip(props: { label: Label; area: Area | null; index: number; width: number; height: number }) {
  const { label, area, index, width, height } = props;
  if (!area) return null;
  const room = 300;
  const x = Math.max(4, Math.min(width - room, area.x + area.width / 2 + 14));
  const isAbove = area.y > height - 40;
  const y = isAbove ? area.y - 34 - 28 * (index % 2) : area.y + area.height + 8;
  return (
    <>
      <i
        class="new-mark"
        style={{
          left: `${area.x - 6}px`,
          top: `${area.y - 6}px`,
          width: `${area.width + 12}px`,
          height: `${area.height + 12}px`,
        }}
      />
      <button
        type="button"
        class={`tip ${label.severity}`}
        style={{ left: `${x}px`, top: `${y}px` }}
        onClick={() => choose(label.path)}
      >
        <Shape kind={label.severity} />
        <b>{nameOf(label.path)}</b> {printable(label.reason)}
      </button>
    </>
  );
}

/** Says in a line what the pointer is at. */
function Hint(props: {
  at: { spot: Spot | null; mark: Mark | null; x: number; y: number };
  width: number;
  followed: Followed;
}) {
  const { at, width, followed } = props;
  const [found, setFound] = useState<{ key: string; text: string } | null>(null);
  const cell = at.mark === null && at.spot?.kind === 'child' ? at.spot : null;
  const key = cell ? `${cell.group.path} ${cell.slot}` : '';
  // Its name is asked for when the pointer rests.
  useEffect(() => {
    if (!cell || !hintOf(cell, null)) return;
    const timer = setTimeout(async () => {
      const actor = await followed.find(cell.group, cell.slot);
      if (actor) setFound({ key, text: textOf(actor) });
    }, 120);
    return () => clearTimeout(timer);
  }, [key]);
  const text = found && found.key === key ? found.text : hintOf(at.spot, at.mark);
  if (!text) return null;
  const isRight = at.x > width - 320;
  return (
    <p
      class="hover"
      style={{ top: `${at.y + 18}px`, ...(isRight ? { right: `${width - at.x}px` } : { left: `${at.x + 12}px` }) }}
    >
      {printable(text)}
    </p>
  );
}

const withNode = (path: string, name = nameOf(path)): string => `${name} ${placesOf([path])}`.trimEnd();

function textOf(actor: TreeActor): string {
  const depth = actor.mailbox_depth ?? 0;
  const waits = depth ? `${count(depth)} waiting` : 'mailbox empty';
  return `${withNode(actor.path)}, ${actor.consumer ? `${kindText(actor)}, ${count(depth)} unacknowledged` : waits}`;
}

const classes = ['mailbox empty', '1 or more', '10 or more', '100 or more', '1,000 or more'];

function hintOf(spot: Spot | null, mark: Mark | null): string | null {
  const first = mark?.troubles[0];
  if (first) {
    const who = first.path ? withNode(first.path) : `one of ${readable(lastName(first.group.path))}`;
    const others = (mark as Mark).troubles.length - 1;
    return `${who}: ${first.failure?.reason ?? 'it fails'}${others > 0 ? `, and ${count(others)} beside it` : ''}`;
  }
  if (spot?.kind !== 'child' || spot.group.singles.has(spot.slot)) return null;
  const value = spot.group.cells[spot.slot];
  if (value === undefined || value & 128) return null;
  return `one of ${withNode(spot.group.path, spot.group.name)}, ${classes[(value >> 3) & 7]}`;
}

/** Where one is: the way from the root, and what the supervisor there has left. */
export function Level(props: { top: Supervisor; isPast: boolean; children: ComponentChildren }) {
  const { top, isPast, children } = props;
  const isJoined = top.parts[0] !== top;
  const way: Supervisor[] = [];
  for (let group: Supervisor | null = top; group; group = group.parent) way.unshift(group);
  const low = restartsAreLow(top);
  return (
    <div class="level">
      <nav aria-label="Path from the root">
        {way.map((group, index) => (
          <a key={group.path} href={levelOf(group)} aria-current={group === top ? 'location' : undefined}>
            {index > 0 ? group.name : isJoined ? 'cluster' : group.node || 'node'}
          </a>
        ))}
      </nav>
      <span>{counted(totalOf(top), 'actor')}</span>
      {!isPast && low && (
        <span class="low">
          {count(low.left)} of {counted(low.of, 'restart')} left
        </span>
      )}
      {children}
      {hasNames(top) && !isPast && !isJoined && (
        <p class="captions" aria-hidden="true">
          <span>waiting</span>
          <span>handled</span>
          <span>takes</span>
        </p>
      )}
    </div>
  );
}
