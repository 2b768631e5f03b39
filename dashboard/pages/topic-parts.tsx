// The lists and tables that the pages of Kafka's topics and consumer groups share.

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { ask } from '../app/api';
import { address, link, setQuery } from '../app/router';
import { useWhole } from '../live/lists';
import { type Polled, usePoll } from '../live/polled';
import { Filter, filterOf } from '../parts/filter';
import { Incomplete } from '../parts/node';
import { type Column, type PhoneRow, Table } from '../parts/table';
import { listPath, useVhostColumn, VhostChoice } from '../parts/vhost';
import { count, shortened } from '../parts/words';

export interface Named {
  name: string;
  vhost: string;
}

export const known = (value: number | null, show = count): string => (value === null ? '–' : show(value));

export const textColumn = <Row,>(title: string, sort: string, cell: Column<Row>['cell']): Column<Row> => ({
  title,
  sort,
  width: 'minmax(60px, 1fr)',
  cell,
});

interface Rows<Row> {
  label: string;
  columns: Column<Row>[];
  hrefOf(row: Row): string;
  phone(row: Row): PhoneRow;
  empty: ComponentChildren;
}

export function SortedTable<Row extends object>(props: Rows<Row> & { of: Polled<Row[]>; textOf(row: Row): string }) {
  const sort = address.value.query.get('sort') ?? '';
  const name = filterOf();
  return (
    <div class="alone">
      <Table
        {...props}
        list={useWhole(props.of, { sort, name, textOf: props.textOf })}
        keyOf={row => props.hrefOf(row).split('?')[0]!}
        sort={sort}
        onSort={to => setQuery({ sort: to })}
        filter={name}
        onClear={() => setQuery({ name: null })}
      />
    </div>
  );
}

/** `what` is the list's name in the API, and in the dashboard's addresses. */
export function ListPage<Row extends Named>(props: Omit<Rows<Row>, 'hrefOf'> & { what: string }) {
  const [warnings, onWarnings] = useState<string[]>([]);
  const path = listPath(props.what);
  const { answer } = usePoll(signal => ask<Row[]>('GET', path, undefined, { signal, onWarnings }), path, 2000);
  const hrefOf = (row: Row) => link(props.what, row.vhost, row.name);
  const name: Column<Row> = {
    title: 'Name',
    sort: 'name',
    width: 'minmax(110px, 2fr)',
    cell: row => <a href={hrefOf(row)}>{shortened(row.name, 90)}</a>,
  };
  return (
    <>
      <div class="bar">
        <h1>{props.label}</h1>
        <Filter label="Filter by name" />
        <VhostChoice />
      </div>
      <Incomplete warnings={warnings} />
      <SortedTable
        {...props}
        of={answer.value}
        columns={[name, ...useVhostColumn<Row>(), ...props.columns]}
        hrefOf={hrefOf}
        textOf={row => row.name}
      />
    </>
  );
}

/** A short table whose last column is a number. It is absent without rows. */
export function Summary({ titles, rows }: { titles: string[]; rows: ComponentChildren[][] }) {
  const classOf = (index: number) => (index === titles.length - 1 ? 'number' : '');
  if (rows.length === 0) return null;
  return (
    <table class="plain readers" aria-label={titles[0]}>
      <thead>
        <tr>
          {titles.map((title, index) => (
            <th key={index} class={classOf(index)}>
              {title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row, at) => (
          <tr key={at}>
            {row.map((cell, index) => (
              <td key={index} class={classOf(index)}>
                {cell}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}
