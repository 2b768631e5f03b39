// What piles up, and who should take it?

import { address, link, setQuery } from '../app/router';
import { openVhosts } from '../app/session';
import { uncounted } from '../live/queue';
import { useLiveTable } from '../live/table';
import { Open } from '../parts/act';
import { figure, figureColumn, rateColumn } from '../parts/figures';
import { Filter, filterOf } from '../parts/filter';
import { Sparkline } from '../parts/history';
import { NodeIsDown, nodeFirst, onChosenNode, withNode } from '../parts/node';
import { openSheet } from '../parts/sheet';
import { Command, Empty } from '../parts/states';
import { type Column, Table } from '../parts/table';
import { useVhostColumn, VhostChoice, vhostOf } from '../parts/vhost';
import { bytes, count, counted, duration, shortened, trend } from '../parts/words';
import { NewQueue } from './queue-sheets';

interface QueueRow {
  name: string;
  vhost: string;
  type: string;
  node: string;
  state: string;
  group?: number;
  /** Of a stream, these are the messages that it retains. */
  ready: number;
  unacknowledged: number;
  delayed: number;
  in: number;
  out: number;
  /** The change of `ready` per second. */
  grows: number;
  oldest_since: number | null;
  consumers: number;
  bytes: number;
  policy: string | null;
}

const isStream = (row: QueueRow) => row.type === 'stream';
const trendOf = (row: QueueRow) => (isStream(row) ? `retains ${count(row.ready)}` : trend(row.ready, row.grows));
const none = <span class="muted">–</span>;

/** The counts of a queue are unknown while its node is down. */
export const unlessDown = <Row extends { state: string }>(column: Column<Row>): Column<Row> =>
  column.isNumber ? { ...column, cell: row => (row.state === 'down' ? none : column.cell(row)) } : column;

export const historyColumn = (from: number): Column<{ name: string; vhost: string }> => ({
  title: 'In, 15 min',
  width: '80px',
  from,
  cell: row => <Sparkline of="queue" name={row.name} vhost={row.vhost} />,
});

const columns: Column<QueueRow>[] = [
  {
    title: 'Name',
    sort: 'name',
    width: 'minmax(120px, 3fr)',
    cell: row => <a href={hrefOf(row)}>{shortened(row.name, 90)}</a>,
  },
  { title: 'Type', sort: 'type', width: '52px', from: 700, cell: row => <span class="muted">{row.type}</span> },
  {
    title: 'Ready',
    sort: 'waiting',
    width: '70px',
    isNumber: true,
    cell: row => uncounted(row) ?? (isStream(row) ? none : figure(row.ready)),
  },
  figureColumn('Unacked', 'unacknowledged', 60),
  rateColumn('In/s', 'in', 50),
  rateColumn('Out/s', 'out', 50),
  historyColumn(740),
  { title: 'Trend', sort: 'grows', width: '108px', from: 830, cell: row => <span class="muted">{trendOf(row)}</span> },
  {
    title: 'Oldest',
    sort: 'oldest_since',
    width: '76px',
    isNumber: true,
    from: 970,
    cell: row => (row.oldest_since && !isStream(row) ? duration(Date.now() - row.oldest_since) : none),
  },
  figureColumn('Consumers', 'consumers', 76),
  figureColumn('Size', 'bytes', 60, bytes, 900),
  {
    title: 'Policy',
    sort: 'policy',
    width: 'minmax(50px, 1fr)',
    from: 1050,
    cell: row => <span class="muted">{shortened(row.policy ?? '', 40)}</span>,
  },
];

const hrefOf = (row: QueueRow) => link('queues', row.vhost, row.name);
const keyOf = (row: QueueRow) => `${row.vhost}\n${row.name}`;

export function Queues() {
  const vhostColumn = useVhostColumn<QueueRow>();
  const sort = address.value.query.get('sort') ?? '-waiting';
  const name = filterOf();
  const vhost = vhostOf();
  const list = useLiveTable<QueueRow>({ what: 'queues', vhost, sort, filter: name }, keyOf);
  // The optional columns give way to that of the virtual host.
  const others = columns
    .slice(1)
    .map(one => unlessDown({ ...one, from: one.from ? one.from + 70 * vhostColumn.length : 0 }));
  const slice = list.answer.value.value;
  return (
    <>
      <div class="bar">
        <h1>Queues</h1>
        <Filter label="Filter by name" matching={slice?.matching} total={slice?.total} />
        <VhostChoice />
        <span class="muted">{slice && !name && counted(slice.total, 'queue') + onChosenNode()}</span>
        <span class="end">
          {openVhosts.value.length > 0 && <Open run={() => openSheet(<NewQueue vhost={vhost} />)}>New queue…</Open>}
        </span>
      </div>
      <Table
        label="Queues"
        columns={[columns[0]!, ...vhostColumn, ...withNode(others)]}
        list={list}
        keyOf={keyOf}
        hrefOf={hrefOf}
        sort={sort}
        onSort={to => setQuery({ sort: to })}
        filter={name}
        onClear={() => setQuery({ name: null })}
        phone={row => ({
          title: shortened(row.name, 36),
          figure:
            row.state !== 'down' &&
            (uncounted(row) ?? (isStream(row) ? none : figure(row.ready + row.unacknowledged + row.delayed))),
          detail:
            row.state === 'down' ? (
              <NodeIsDown node={row.node} />
            ) : (
              nodeFirst(row.node) +
              [row.consumers === 0 ? 'no consumers' : counted(row.consumers, 'consumer'), trendOf(row)]
                .filter(Boolean)
                .join(', ')
            ),
        })}
        empty={
          <Empty title={`No queue${vhost === null ? '' : ` in ${vhost}`}${onChosenNode()} yet`}>
            <p>Declare a queue from a client, create one here, or generate some traffic:</p>
            <Command text="posthorn bench" />
          </Empty>
        }
      />
    </>
  );
}
