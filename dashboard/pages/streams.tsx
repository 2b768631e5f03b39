// How far behind are the readers?

import { address, link, setQuery } from '../app/router';
import { useLiveTable } from '../live/table';
import { figureColumn, rateColumn } from '../parts/figures';
import { Filter, filterOf } from '../parts/filter';
import { NodeIsDown, nodeFirst, onChosenNode, withNode } from '../parts/node';
import { Command, Empty } from '../parts/states';
import { type Column, Table } from '../parts/table';
import { useVhostColumn, VhostChoice, vhostOf } from '../parts/vhost';
import { bytes, count, counted, duration, shortened } from '../parts/words';
import { historyColumn, unlessDown } from './queues';

export interface Stream {
  name: string;
  vhost: string;
  first_offset: number;
  next_offset: number;
  bytes: number;
  segments: number;
  /** Only a partition has a topic, and its times are null. */
  topic?: string;
  age_ms: number | null;
  publish_rate: number;
  reader_count: number;
  /** The slowest reader has so many messages to go, and the next of them has waited so long. */
  lag: number;
  lag_ms: number | null;
}

interface StreamRow extends Omit<Stream, 'publish_rate' | 'reader_count'> {
  node: string;
  state: string;
  group?: number;
  in: number;
  consumers: number;
}

const hrefOf = (row: StreamRow) => link('streams', row.vhost, row.name);
const keyOf = (row: StreamRow) => `${row.vhost}\n${row.name}`;

export function lagOf(readers: number, { lag, lag_ms }: Pick<Stream, 'lag' | 'lag_ms'>): string {
  if (readers === 0) return 'no reader';
  const behind = `${readers > 1 ? 'the slowest ' : ''}${counted(lag, 'message')} and ${duration(lag_ms ?? 0)} behind`;
  return `${counted(readers, 'reader')}, ${lag > 0 ? behind : 'up to date'}`;
}

const columns: Column<StreamRow>[] = [
  {
    title: 'Name',
    sort: 'name',
    width: 'minmax(110px, 3fr)',
    cell: row => <a href={hrefOf(row)}>{shortened(row.name, 90)}</a>,
  },
  figureColumn('First offset', 'first_offset', 76, count, 960),
  figureColumn('Next offset', 'next_offset', 76),
  { ...rateColumn('In/s', 'in', 50), from: 700 },
  historyColumn(780),
  figureColumn('Size', 'bytes', 60, bytes, 640),
  figureColumn('Segments', 'segments', 64, count, 1100),
  figureColumn('Age', 'age_ms', 76, duration, 870),
  figureColumn('Readers', 'consumers', 56),
  figureColumn('Lag, messages', 'lag', 116),
  figureColumn('Lag, time', 'lag_ms', 76, duration),
];

export function Streams() {
  const vhostColumn = useVhostColumn<StreamRow>();
  const sort = address.value.query.get('sort') ?? '-lag';
  const name = filterOf();
  const list = useLiveTable<StreamRow>({ what: 'streams', vhost: vhostOf(), sort, filter: name }, keyOf);
  const slice = list.answer.value.value;
  const furthest = sort === '-lag' && !name ? slice?.rows.get(0) : undefined;
  return (
    <>
      <div class="bar">
        <h1>Streams</h1>
        <Filter label="Filter by name" matching={slice?.matching} total={slice?.total} />
        <VhostChoice />
        <span class="muted">
          {slice && !name && counted(slice.total, 'stream') + onChosenNode()}
          {furthest?.lag ? `; ${shortened(furthest.name, 30)} has ${lagOf(furthest.consumers, furthest)}` : ''}
        </span>
      </div>
      <Table
        label="Streams"
        columns={[columns[0]!, ...vhostColumn, ...withNode(columns.slice(1).map(unlessDown))]}
        list={list}
        keyOf={keyOf}
        hrefOf={hrefOf}
        sort={sort}
        onSort={to => setQuery({ sort: to })}
        filter={name}
        onClear={() => setQuery({ name: null })}
        phone={row => ({
          title: shortened(row.name, 34),
          figure: row.state !== 'down' && count(row.next_offset),
          detail:
            row.state === 'down' ? <NodeIsDown node={row.node} /> : nodeFirst(row.node) + lagOf(row.consumers, row),
        })}
        empty={
          <Empty title={`No stream${onChosenNode()} yet`}>
            <p>A stream is a queue that retains its messages for any number of readers.</p>
            <Command text="posthorn queues declare audit --type stream" />
          </Empty>
        }
      />
    </>
  );
}
