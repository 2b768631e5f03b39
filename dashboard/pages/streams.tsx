// How far behind are the readers?

import { address, link, setQuery } from '../app/router';
import { useList } from '../live/lists';
import { figureColumn, rateColumn } from '../parts/figures';
import { Filter, filterOf } from '../parts/filter';
import { Command, Empty } from '../parts/states';
import { type Column, Table } from '../parts/table';
import { listPath, useVhostColumn, VhostChoice } from '../parts/vhost';
import { bytes, count, counted, duration, shortened } from '../parts/words';

export interface Stream {
  name: string;
  vhost: string;
  first_offset: number;
  next_offset: number;
  bytes: number;
  segments: number;
  age_ms: number;
  publish_rate: number;
  reader_count: number;
  /** The slowest reader has so many messages to go, and the next of them has waited so long. */
  lag: number;
  lag_ms: number;
}

const hrefOf = (row: Stream) => link('streams', row.vhost, row.name);
const keyOf = (row: Stream) => `${row.vhost}\n${row.name}`;

export function lagOf({ reader_count, lag, lag_ms }: Stream): string {
  if (reader_count === 0) return 'no reader';
  const behind = `${reader_count > 1 ? 'the slowest ' : ''}${counted(lag, 'message')} and ${duration(lag_ms)} behind`;
  return `${counted(reader_count, 'reader')}, ${lag > 0 ? behind : 'up to date'}`;
}

const columns: Column<Stream>[] = [
  {
    title: 'Name',
    sort: 'name',
    width: 'minmax(110px, 3fr)',
    cell: row => <a href={hrefOf(row)}>{shortened(row.name, 90)}</a>,
  },
  { ...figureColumn('First offset', 'first_offset', 84, count, 900), cell: row => count(row.first_offset) },
  figureColumn('Next offset', 'next_offset', 84),
  { ...rateColumn('In/s', 'publish_rate'), from: 1150 },
  figureColumn('Size', 'bytes', 64, bytes, 680),
  figureColumn('Segments', 'segments', 68, count, 1000),
  figureColumn('Age', 'age_ms', 84, duration, 780),
  figureColumn('Readers', 'reader_count', 60),
  figureColumn('Lag, messages', 'lag', 116),
  figureColumn('Lag, time', 'lag_ms', 84, duration),
];
const fields = ['vhost', ...columns.map(column => column.sort!)];

export function Streams() {
  const vhostColumn = useVhostColumn<Stream>();
  const sort = address.value.query.get('sort') ?? '-lag';
  const name = filterOf();
  const list = useList<Stream>({ path: listPath('streams'), sort, name, columns: fields }, keyOf);
  const slice = list.answer.value.value;
  const furthest = sort === '-lag' && !name ? slice?.rows.get(0) : undefined;
  return (
    <>
      <div class="bar">
        <h1>Streams</h1>
        <Filter label="Filter by name" matching={slice?.matching} total={slice?.total} />
        <VhostChoice />
        <span class="muted">
          {slice && !name && counted(slice.total, 'stream')}
          {furthest?.lag ? `; ${shortened(furthest.name, 30)} has ${lagOf(furthest)}` : ''}
        </span>
      </div>
      <Table
        label="Streams"
        columns={[columns[0]!, ...vhostColumn, ...columns.slice(1)]}
        list={list}
        keyOf={keyOf}
        hrefOf={hrefOf}
        sort={sort}
        onSort={to => setQuery({ sort: to })}
        filter={name}
        onClear={() => setQuery({ name: null })}
        phone={row => ({
          title: shortened(row.name, 34),
          figure: count(row.next_offset),
          detail: lagOf(row),
        })}
        empty={
          <Empty title="No stream yet">
            <p>A stream is a queue that retains its messages for any number of readers.</p>
            <Command text="posthorn queues declare audit --type stream" />
          </Empty>
        }
      />
    </>
  );
}
