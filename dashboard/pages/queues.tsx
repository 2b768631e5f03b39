// What piles up, and who should take it?

import { address, link, setQuery } from '../app/router';
import { openVhosts } from '../app/session';
import { useList } from '../live/lists';
import { type QueueRow, queueColumns, uncounted } from '../live/queue';
import { Open } from '../parts/act';
import { Filter, filterOf } from '../parts/filter';
import { NodeIsDown, withNode } from '../parts/node';
import { openSheet } from '../parts/sheet';
import { Command, Empty } from '../parts/states';
import { type Column, Table } from '../parts/table';
import { listPath, useVhostColumn, VhostChoice, vhostOf } from '../parts/vhost';
import { bytes, count, counted, duration, rate, shortened, trend } from '../parts/words';
import { NewQueue } from './queue-sheets';

const figure = (n: number, format: (n: number) => string = count) => (n > 0 ? format(n) : '');
const shownRate = (n: number) => (n >= 0.05 ? rate(n) : '');

const columns: Column<QueueRow>[] = [
  {
    title: 'Name',
    sort: 'name',
    width: 'minmax(140px, 3fr)',
    cell: row => <a href={hrefOf(row)}>{shortened(row.name, 90)}</a>,
  },
  { title: 'Type', sort: 'type', width: '62px', from: 700, cell: row => <span class="muted">{row.type}</span> },
  {
    title: 'Ready',
    sort: 'messages_ready',
    width: '74px',
    isNumber: true,
    cell: row => uncounted(row) ?? figure(row.messages_ready),
  },
  {
    title: 'Unacked',
    sort: 'messages_unacknowledged',
    width: '70px',
    isNumber: true,
    cell: row => figure(row.messages_unacknowledged),
  },
  {
    title: 'In/s',
    sort: 'message_stats.publish_details.rate',
    width: '60px',
    isNumber: true,
    cell: row => shownRate(row.message_stats.publish_details.rate),
  },
  {
    title: 'Out/s',
    sort: 'message_stats.deliver_get_details.rate',
    width: '60px',
    isNumber: true,
    cell: row => shownRate(row.message_stats.deliver_get_details.rate),
  },
  {
    title: 'Trend',
    sort: 'messages_ready_details.rate',
    width: '120px',
    from: 820,
    cell: row => <span class="muted">{trend(row.messages_ready, row.messages_ready_details.rate)}</span>,
  },
  {
    title: 'Oldest',
    sort: 'oldest_message_since',
    width: '84px',
    isNumber: true,
    from: 920,
    cell: row => row.oldest_message_since && duration(Math.max(0, Date.now() - row.oldest_message_since)),
  },
  { title: 'Consumers', sort: 'consumers', width: '76px', isNumber: true, cell: row => figure(row.consumers) },
  {
    title: 'Size',
    sort: 'message_bytes',
    width: '74px',
    isNumber: true,
    from: 760,
    cell: row => figure(row.message_bytes, bytes),
  },
  {
    title: 'Policy',
    sort: 'policy',
    width: 'minmax(60px, 1fr)',
    from: 1040,
    cell: row => <span class="muted">{shortened(row.policy ?? '', 40)}</span>,
  },
];

function hrefOf(row: QueueRow): string {
  return row.type === 'actor' ? `/actors?actor=${encodeURIComponent(row.name)}` : link('queues', row.vhost, row.name);
}
const keyOf = (row: QueueRow) => `${row.vhost}\n${row.name}`;

export function Queues() {
  const vhostColumn = useVhostColumn<QueueRow>();
  const sort = address.value.query.get('sort') ?? '-messages_ready';
  const name = filterOf();
  const vhost = vhostOf();
  const list = useList<QueueRow>({ path: listPath('queues'), sort, name, columns: queueColumns }, keyOf);
  const slice = list.answer.value.value;
  return (
    <>
      <div class="bar">
        <h1>Queues</h1>
        <Filter label="Filter by name" matching={slice?.matching} total={slice?.total} />
        <VhostChoice />
        <span class="muted">{slice && !name && counted(slice.total, 'queue')}</span>
        <span class="end">
          {openVhosts.value.length > 0 && <Open run={() => openSheet(<NewQueue vhost={vhost} />)}>New queue…</Open>}
        </span>
      </div>
      <Table
        label="Queues"
        columns={[columns[0]!, ...vhostColumn, ...withNode(columns.slice(1))]}
        list={list}
        keyOf={keyOf}
        hrefOf={hrefOf}
        sort={sort}
        onSort={to => setQuery({ sort: to })}
        filter={name}
        onClear={() => setQuery({ name: null })}
        phone={row => ({
          title: shortened(row.name, 36),
          figure: row.state !== 'down' && (uncounted(row) ?? count(row.messages)),
          detail:
            row.state === 'down' ? (
              <NodeIsDown node={row.node} />
            ) : (
              [
                row.consumers === 0 ? 'no consumers' : counted(row.consumers, 'consumer'),
                trend(row.messages_ready, row.messages_ready_details.rate),
              ]
                .filter(Boolean)
                .join(', ')
            ),
        })}
        empty={
          <Empty title={`No queue${vhost === null ? '' : ` in ${vhost}`} yet`}>
            <p>Declare a queue from a client, create one here, or generate some traffic:</p>
            <Command text="posthorn bench" />
          </Empty>
        }
      />
    </>
  );
}
