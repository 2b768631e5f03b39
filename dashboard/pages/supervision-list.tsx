// The same tree as a list: for who reads, who cannot see the picture, and who has a keyboard only. What is broken stands first.

import { useEffect, useRef, useState } from 'preact/hooks';
import { ask } from '../app/api';
import { address, go, setQuery } from '../app/router';
import type { Actor, ChildState } from '../live/protocol';
import { kindOf, Shape } from '../parts/shapes';
import { Empty } from '../parts/states';
import { count, micros, rate } from '../parts/words';
import { type Filter, isEmpty, matchesActor } from '../picture/filter';
import type { Followed } from '../picture/follow';
import {
  childrenOf,
  isListing,
  isNamed,
  kindText,
  localPath,
  ownName,
  pathOn,
  queryOf,
  type Supervisor,
} from '../picture/tree';
import type { Trouble } from '../picture/troubles';
import { choose } from './supervision-address';

interface Line {
  key: string;
  path: string;
  depth: number;
  name: string;
  state: ChildState;
  kind: string;
  reason?: string;
  waiting?: number | null;
  rate?: number;
  mean?: number | null;
  /** Only a group has this. */
  isOpen?: boolean;
  /** The others of a group, which have to be asked for. */
  more?: Supervisor;
}

interface Props {
  top: Supervisor;
  followed: Followed;
  filter: Filter;
  chosen: string | null;
  troubles: readonly Trouble[];
}

const rowHeight = () => (matchMedia('(max-width: 760px)').matches ? 56 : 28);
const moreMax = 1000;

export function List({ top, followed, filter, chosen, troubles }: Props) {
  const [closed, setClosed] = useState<ReadonlySet<string>>(new Set());
  const [asked, setAsked] = useState<ReadonlyMap<string, Actor[]>>(new Map());
  const [view, setView] = useState({ top: 0, height: 800 });
  const [active, setActive] = useState(0);
  const box = useRef<HTMLDivElement>(null);
  const wantsFocus = useRef(false);
  const lines = linesOf(top, { followed, filter, closed, asked, troubles });

  useEffect(() => {
    const element = box.current;
    if (!element) return;
    const observer = new ResizeObserver(() => setView({ top: element.scrollTop, height: element.clientHeight }));
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  useEffect(() => {
    if (!wantsFocus.current) return;
    wantsFocus.current = false;
    box.current?.querySelector<HTMLElement>('[tabindex="0"]')?.focus({ preventScroll: true });
  });

  const move = (to: number) => {
    const next = Math.max(0, Math.min(lines.length - 1, to));
    const element = box.current;
    wantsFocus.current = true;
    setActive(next);
    if (!element) return;
    const y = next * rowHeight();
    if (y < element.scrollTop) element.scrollTop = y;
    else if (y + rowHeight() > element.scrollTop + element.clientHeight) {
      element.scrollTop = y + rowHeight() - element.clientHeight;
    }
  };
  const toggle = (line: Line, open = !line.isOpen) => {
    const next = new Set(closed);
    if (open) next.delete(line.path);
    else next.add(line.path);
    setClosed(next);
  };
  const press = (line: Line) => {
    if (line.more) void load(line.more);
    else if (localPath(line.path) === '/topics') go('/topics');
    else choose(line.path);
  };
  const load = async (group: Supervisor) => {
    if (isListing(group)) return go(group.facts.kind === 'topics' ? '/topics' : '/connections');
    const query = `${queryOf(group.path)}&depth=1&children_max=${moreMax}`;
    const actors = await ask<Actor[]>('GET', `/api/actors?${query}`).catch(() => []);
    const children = actors.slice(1).map(actor => ({ ...actor, path: pathOn(group.node, actor.path) }));
    setAsked(before => new Map(before).set(group.path, children));
  };

  function onKeyDown(event: KeyboardEvent) {
    const line = lines[active];
    const to = { ArrowDown: active + 1, ArrowUp: active - 1, Home: 0, End: lines.length - 1 }[event.key];
    if (to !== undefined) move(to);
    else if (event.key === 'ArrowRight' && line?.isOpen === false) toggle(line, true);
    else if (event.key === 'ArrowLeft' && line?.isOpen) toggle(line, false);
    else if (event.key === 'ArrowLeft' && line) {
      const parent = lines.findLastIndex((one, index) => index < active && one.depth < line.depth);
      if (parent >= 0) move(parent);
    } else if ((event.key === 'Enter' || event.key === ' ') && line) press(line);
    else return;
    event.preventDefault();
    event.stopPropagation();
  }

  if (lines.length === 0) {
    return (
      <Empty
        title={isEmpty(filter) ? 'No children yet' : `Nothing matches “${address.value.query.get('find') ?? 'this'}”`}
      >
        {!isEmpty(filter) && (
          <button type="button" onClick={() => setQuery({ find: null, show: null })}>
            Clear the filter
          </button>
        )}
      </Empty>
    );
  }
  const height = rowHeight();
  const from = Math.max(0, Math.floor(view.top / height) - 4);
  const shown = lines.slice(from, from + Math.ceil(view.height / height) + 8);
  const tabbed = Math.min(active, lines.length - 1);
  return (
    <div
      ref={box}
      class="tree"
      role="tree"
      aria-label="Actors by supervisor"
      onKeyDown={onKeyDown}
      onScroll={event => setView({ top: event.currentTarget.scrollTop, height: event.currentTarget.clientHeight })}
    >
      <div style={{ height: `${lines.length * height}px` }}>
        {shown.map((line, index) => {
          const at = from + index;
          return (
            // biome-ignore lint/a11y/useKeyWithClickEvents: the tree takes the keys
            <div
              key={line.key}
              role="treeitem"
              aria-level={line.depth + 1}
              aria-expanded={line.isOpen}
              aria-selected={line.path === chosen && !line.more}
              tabIndex={at === tabbed ? 0 : -1}
              class="line"
              style={{ top: `${at * height}px`, '--depth': line.depth }}
              onFocus={() => at !== active && setActive(at)}
              onClick={() => press(line)}
            >
              <Row line={line} toggle={() => toggle(line)} />
            </div>
          );
        })}
      </div>
    </div>
  );
}

function Row({ line, toggle }: { line: Line; toggle(): void }) {
  if (line.more) {
    return <span class="more-of">{line.name}</span>;
  }
  return (
    <>
      <span class={line.isOpen === undefined ? 'who' : 'who group'}>
        {line.isOpen === undefined ? (
          <i class="fold" />
        ) : (
          <button
            type="button"
            class="fold quiet"
            tabIndex={-1}
            aria-label={line.isOpen ? 'Fold' : 'Unfold'}
            onClick={event => {
              event.stopPropagation();
              toggle();
            }}
          >
            {line.isOpen ? '▾' : '▸'}
          </button>
        )}
        <Shape kind={line.reason && line.state === 'running' ? 'trying' : kindOf(line.state)} />
        {line.name}
      </span>
      <span class="what">{line.reason ?? line.kind}</span>
      <span class="number waiting">{line.waiting ? count(line.waiting) : ''}</span>
      <span class="number">{line.rate && line.rate >= 0.05 ? `${rate(line.rate)}/s` : ''}</span>
      <span class="number">{line.mean ? micros(line.mean) : ''}</span>
    </>
  );
}

interface Source extends Omit<Props, 'top' | 'chosen'> {
  closed: ReadonlySet<string>;
  asked: ReadonlyMap<string, Actor[]>;
}

function linesOf(top: Supervisor, source: Source): Line[] {
  const { followed, filter, closed, asked, troubles } = source;
  const all = isEmpty(filter);
  const reasons = followed.failures;

  const lineOf = (actor: Actor, depth: number, speed = 0): Line | null => {
    const failure = reasons.get(actor.path);
    if (!all && !matchesActor(filter, actor, Date.now(), failure?.reason)) return null;
    return {
      key: actor.path,
      path: actor.path,
      depth,
      name: ownName(actor.path),
      state: actor.state,
      kind: kindText(actor),
      ...(failure ? { reason: failure.reason } : {}),
      waiting: actor.mailbox_depth,
      rate: speed,
      mean: actor.processing_mean_us,
    };
  };

  const childrenLines = (group: Supervisor, depth: number): Line[] => {
    const entries: { slot: number; lines: Line[] }[] = group.groups.map(child => ({
      slot: child.slot,
      lines: groupLines(child, depth),
    }));
    for (const [slot, single] of group.singles) {
      const line = lineOf(single.actor, depth, single.rate);
      if (line) entries.push({ slot, lines: [line] });
    }
    entries.sort((a, b) => a.slot - b.slot);
    const found = entries.flatMap(one => one.lines);
    if (isNamed(group)) return found;
    const known = asked.get(group.path);
    const down = troubles.filter(one => one.group === group && one.path);
    const broken = down.flatMap(({ path, failure }) => {
      const told = known?.find(one => one.path === path);
      const actor = told ?? ({ path: path as string, kind: '', state: failure?.state ?? 'failed' } as Actor);
      return lineOf(actor, depth) ?? [];
    });
    const others = known?.flatMap(actor =>
      down.some(one => one.path === actor.path) ? [] : (lineOf(actor, depth) ?? []),
    );
    const rest = childrenOf(group) - (known?.length ?? down.length);
    const more: Line[] =
      rest > 0 && (all || !known)
        ? [
            {
              key: `${group.path} more`,
              path: group.path,
              depth,
              name: known
                ? `and ${count(rest)} more: the filter finds them in the picture`
                : `Show ${down.length > 0 ? 'the other' : 'all'} ${count(rest)}`,
              state: 'running',
              kind: '',
              more: group,
            },
          ]
        : [];
    return [...found, ...broken, ...(others ?? []), ...more];
  };

  const groupLines = (group: Supervisor, depth: number, name = group.name): Line[] => {
    const inside = childrenLines(group, depth + 1);
    const failure = reasons.get(group.path);
    const isMeant = all || inside.some(one => !one.more) || !!failure;
    if (!isMeant) return [];
    const isOpen = !closed.has(group.path);
    const line: Line = {
      key: group.path,
      path: group.path,
      depth,
      name,
      state: group.facts.state,
      kind: `${group.facts.children === 0 ? 'empty' : count(group.facts.children)}, ${group.facts.strategy.replaceAll('_', ' ')}`,
      ...(failure ? { reason: failure.reason } : {}),
      isOpen,
    };
    return [line, ...(isOpen ? inside : [])];
  };

  if (top.parts[0] === top) return childrenLines(top, 0);
  return top.parts.flatMap(part =>
    groupLines(part, 0, followed.tree.isLive(part.node) ? part.node : `${part.node} (last known)`),
  );
}
