// A table whose rows have one height, so that only those on the screen exist. On a phone, a row is two lines.

import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { useKey } from '../app/keys';
import { go } from '../app/router';
import { isNarrow } from '../app/settings';
import type { List } from '../live/lists';
import { Answer } from './states';
import { count } from './words';

export interface Column<Row> {
  title: string;
  /** The list is sorted by this when the head is pressed. */
  sort?: string;
  /** One of the tracks of the grid: "minmax(160px, 2fr)". */
  width: string;
  isNumber?: boolean;
  /** It is left out where the table is narrower, in px. */
  from?: number;
  cell(row: Row): ComponentChildren;
}

export interface PhoneRow {
  title: ComponentChildren;
  figure?: ComponentChildren;
  detail?: ComponentChildren;
}

export interface TableProps<Row> {
  /** Screen readers call the table so. */
  label: string;
  columns: Column<Row>[];
  list: List<Row>;
  keyOf(row: Row): string;
  /** Where a row leads to; or what happens when it is pressed. */
  hrefOf?(row: Row): string;
  open?(row: Row): void;
  isChosen?(row: Row): boolean;
  phone(row: Row): PhoneRow;
  sort: string;
  onSort(sort: string): void;
  /** Why there is nothing, and the next step. */
  empty: ComponentChildren;
  /** The filter, and how to take it away. */
  filter?: string;
  onClear?(): void;
}

export function Table<Row>(props: TableProps<Row>) {
  return <Answer of={props.list.answer.value}>{slice => <Rows {...props} slice={slice} />}</Answer>;
}

type Slice<Row> = NonNullable<List<Row>['answer']['value']['value']>;

function Rows<Row>(props: TableProps<Row> & { slice: Slice<Row> }) {
  const { slice, list, keyOf, hrefOf, open, sort, onSort } = props;
  const rowHeight = isNarrow.value ? 56 : 28;
  const box = useRef<HTMLDivElement>(null);
  const [view, setView] = useState({ top: 0, height: 600, width: 1000 });
  const [active, setActive] = useState(0);
  const isFocusWanted = useRef(false);

  useLayoutEffect(() => {
    const element = box.current;
    if (!element) return;
    const measure = () => setView({ top: element.scrollTop, height: element.clientHeight, width: element.clientWidth });
    measure();
    const observer = new ResizeObserver(measure);
    observer.observe(element);
    return () => observer.disconnect();
  }, [slice.matching === 0]);

  const from = Math.max(0, Math.floor(view.top / rowHeight) - 4);
  const shownCount = Math.min(slice.matching - from, Math.ceil(view.height / rowHeight) + 8);
  useLayoutEffect(() => list.look(from, shownCount), [from, shownCount]);
  useLayoutEffect(() => {
    if (!isFocusWanted.current) return;
    isFocusWanted.current = false;
    box.current?.querySelector<HTMLElement>(`[data-at="${active}"]`)?.focus({ preventScroll: true });
  });

  function move(to: number) {
    const next = Math.max(0, Math.min(slice.matching - 1, to));
    isFocusWanted.current = next !== active;
    setActive(next);
    const element = box.current;
    if (!element) return;
    if (next === active) element.querySelector<HTMLElement>(`[data-at="${next}"]`)?.focus({ preventScroll: true });
    const head = isNarrow.value ? 0 : 28;
    const top = next * rowHeight;
    if (top < element.scrollTop) element.scrollTop = top;
    else if (top + rowHeight + head > element.scrollTop + element.clientHeight) {
      element.scrollTop = top + rowHeight + head - element.clientHeight;
    }
  }
  const hasFocus = () => box.current?.contains(document.activeElement) ?? false;
  useKey('j', 'next row', () => move(hasFocus() ? active + 1 : active));
  useKey('k', 'previous row', () => move(hasFocus() ? active - 1 : active));

  useKey('x', 'select the row', () => {
    const row = slice.rows.get(active);
    if (row && props.isChosen) open?.(row);
  });

  function press(row: Row, event: Event) {
    if ((event.target as Element).closest('a, button, input') || getSelection()?.toString()) return;
    if (open) open(row);
    else if (hrefOf) go(hrefOf(row));
  }

  function onKeyDown(event: KeyboardEvent) {
    const page = Math.max(1, Math.floor(view.height / rowHeight) - 2);
    const to = {
      ArrowDown: active + 1,
      ArrowUp: active - 1,
      PageDown: active + page,
      PageUp: active - page,
      Home: 0,
      End: slice.matching - 1,
    }[event.key];
    if (to !== undefined) {
      event.preventDefault();
      move(to);
    } else if (event.key === 'Enter' && (event.target as Element).matches('[data-at]')) {
      const row = slice.rows.get(active);
      if (row) press(row, event);
    }
  }

  if (slice.matching === 0) {
    if (!props.filter) return <>{props.empty}</>;
    return (
      <div class="empty">
        <h2>
          0 of {count(slice.total)} match “{props.filter}”
        </h2>
        <button type="button" onClick={props.onClear}>
          Clear the filter
        </button>
      </div>
    );
  }

  const columns = props.columns.filter(column => view.width >= (column.from ?? 0));
  const tracks = { gridTemplateColumns: columns.map(column => column.width).join(' ') };
  const visible = Array.from({ length: Math.max(0, shownCount) }, (_, index) => from + index);
  const tabbed = visible.includes(active) ? active : Math.ceil(view.top / rowHeight);
  return (
    <div
      ref={box}
      class="table"
      role="grid"
      aria-label={props.label}
      aria-rowcount={slice.matching + 1}
      onScroll={event => {
        const element = event.currentTarget;
        setView({ top: element.scrollTop, height: element.clientHeight, width: element.clientWidth });
      }}
      onKeyDown={onKeyDown}
      onPointerOver={event => event.pointerType === 'mouse' && list.hold(true)}
      onPointerLeave={() => list.hold(false)}
    >
      {!isNarrow.value && (
        <div class="head" role="row" style={tracks}>
          {columns.map(column => (
            <Head key={column.title} column={column} sort={sort} onSort={onSort} />
          ))}
        </div>
      )}
      <div class="body" role="rowgroup" style={{ height: `${slice.matching * rowHeight}px` }}>
        {visible.map(at => {
          const row = slice.rows.get(at);
          const place = { top: `${at * rowHeight}px`, ...(isNarrow.value ? {} : tracks) };
          if (row === undefined) return <div key={`at ${at}`} class="row" style={place} />;
          const phone = isNarrow.value && props.phone(row);
          return (
            // biome-ignore lint/a11y/useKeyWithClickEvents: the table takes the keys
            <div
              key={keyOf(row)}
              role="row"
              aria-rowindex={at + 2}
              aria-selected={props.isChosen?.(row)}
              class={`row${props.isChosen?.(row) ? ' chosen' : ''}${hrefOf || open ? ' opens' : ''}`}
              data-at={at}
              tabIndex={at === tabbed ? 0 : -1}
              style={place}
              onFocus={() => at !== active && setActive(at)}
              onClick={event => press(row, event)}
            >
              {phone ? (
                <>
                  <span role="gridcell">{phone.title}</span>
                  <span role="gridcell" class="number">
                    {phone.figure}
                  </span>
                  <span role="gridcell" class="detail">
                    {phone.detail}
                  </span>
                </>
              ) : (
                columns.map(column => (
                  <span key={column.title} role="gridcell" class={column.isNumber ? 'number' : ''}>
                    {column.cell(row)}
                  </span>
                ))
              )}
            </div>
          );
        })}
      </div>
    </div>
  );
}

function Head<Row>({ column, sort, onSort }: { column: Column<Row>; sort: string; onSort: (sort: string) => void }) {
  const own = column.sort;
  const isUp = sort === own;
  const isDown = sort === `-${own}`;
  // The first press shows the greatest number, or the first name.
  const next = column.isNumber ? (isDown ? own : `-${own}`) : isUp ? `-${own}` : own;
  return (
    <span
      role="columnheader"
      class={column.isNumber ? 'number' : ''}
      {...(own ? { 'aria-sort': isUp ? 'ascending' : isDown ? 'descending' : 'none' } : {})}
    >
      {own && next ? (
        <button type="button" onClick={() => onSort(next)}>
          {(isUp || isDown) && <i aria-hidden="true">{isUp ? '↑' : '↓'}</i>}
          {column.title}
        </button>
      ) : (
        column.title
      )}
    </span>
  );
}
