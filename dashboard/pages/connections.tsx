// Who is connected, and who is slow?

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { apiPath, ask } from '../app/api';
import { useOrder } from '../app/orders';
import { address, go, link, names, setQuery } from '../app/router';
import { isAdministrator, isMonitoring, me } from '../app/session';
import { usePath } from '../live/polled';
import type { Rate } from '../live/queue';
import { useLiveTable } from '../live/table';
import { Open } from '../parts/act';
import { figure, figureColumn, rateColumn, Strip } from '../parts/figures';
import { Filter, filterOf } from '../parts/filter';
import { onChosenNode, onNode, withNode } from '../parts/node';
import { QueueLink } from '../parts/queue-link';
import { Shape } from '../parts/shapes';
import { openSheet, Sheet } from '../parts/sheet';
import { Answer, Command, Empty, When } from '../parts/states';
import { type Column, Table } from '../parts/table';
import { useVhostColumn, VhostChoice, vhostOf } from '../parts/vhost';
import { bytes, count, counted, duration, printable, rate, shortened } from '../parts/words';
import { Listeners } from './listeners';

interface Connection {
  name: string;
  node: string;
  user: string;
  vhost: string;
  protocol: string;
  /** AMQP 0-9-1 clients have none. */
  client_id?: string;
  /** Only ZeroMQ peers have these three. */
  socket_type?: string;
  exchange?: string | null;
  queue?: string | null;
  /** Empty: nothing keeps it from going faster. */
  waits_for: string;
  publish_rate: number;
  deliver_rate: number;
  messages_unacknowledged: number;
  channels: number;
  connected_at: number;
  peer_host: string;
  peer_port: number;
  ssl: boolean;
  ssl_protocol: string;
  timeout: number;
  auth_mechanism: string;
  auth_backend?: string;
  recv_oct_details: Rate;
  send_oct_details: Rate;
  client_properties: Record<string, unknown>;
}

interface ConnectionRow extends Pick<Connection, 'name' | 'node' | 'user' | 'vhost' | 'protocol' | 'waits_for'> {
  /** Its address. */
  client: string;
  /** Its client id, `connection_name` or `product`; empty if it sent none of them. */
  client_name: string;
  tls: string | null;
  since: number;
}

const keyOf = (one: ConnectionRow) => `${one.node} ${one.name}`;
const nameOf = (one: ConnectionRow) => one.client_name || one.client;

/** A client calls itself so. */
function clientName(one: Connection): string {
  return String(
    one.client_properties?.connection_name || one.client_id || one.client_properties?.product || addressOf(one),
  );
}
const addressOf = (one: Connection) => `${one.peer_host}:${one.peer_port}`;

const isAmqp = (one: Connection) => one.protocol === 'AMQP 0-9-1';
const hasSessions = (one: Connection) => one.protocol.endsWith('AMQP 1-0');

const hindrances: Record<string, string> = {
  memory: 'The node is low on memory, and has blocked publishers.',
  'disk space': 'The node is low on disk, and has blocked publishers.',
  disk: 'It publishes faster than its queues can store.',
  'its own reading': 'The client or its network cannot keep up with what the node sends.',
};
const prefetchHindrance =
  'A consumer has reached its prefetch limit. It gets the next message when it acknowledges one.';

const columns: Column<ConnectionRow>[] = [
  {
    title: 'Client',
    sort: 'client_name',
    width: 'minmax(90px, 2fr)',
    cell: one => <a href={link('connections', one.name)}>{shortened(nameOf(one), 50)}</a>,
  },
  {
    title: 'Protocol',
    sort: 'protocol',
    width: '112px',
    from: 760,
    cell: one => <span class="muted">{one.protocol}</span>,
  },
  { title: 'User', sort: 'user', width: 'minmax(50px, 1fr)', cell: one => shortened(one.user, 30) },
  {
    title: 'Address',
    sort: 'client',
    width: 'minmax(116px, 1fr)',
    from: 920,
    cell: one => <span class="muted">{one.client}</span>,
  },
  { title: 'TLS', sort: 'tls', width: '28px', from: 1160, cell: one => <span class="muted">{one.tls && 'yes'}</span> },
  {
    title: 'Since',
    sort: 'since',
    width: 'minmax(64px, 1fr)',
    from: 960,
    cell: one => (
      <span class="muted">
        <When at={one.since} />
      </span>
    ),
  },
  figureColumn('Channels', 'channels', 62, count, 1160),
  rateColumn('In/s', 'in'),
  rateColumn('Out/s', 'out'),
  figureColumn('Unacked', 'unacknowledged', 64, count, 640),
  {
    title: 'Waits for',
    sort: 'waits_for',
    width: 'minmax(120px, 1fr)',
    cell: one =>
      one.waits_for && (
        <>
          <Shape kind="trying" word="" /> {one.waits_for}
        </>
      ),
  },
];

export function Connections() {
  const vhostColumn = useVhostColumn<ConnectionRow>();
  const sort = address.value.query.get('sort') ?? '-waits_for';
  const name = filterOf();
  const list = useLiveTable<ConnectionRow>({ what: 'connections', vhost: vhostOf(), sort, filter: name }, keyOf);
  const slice = list.answer.value.value;
  const slowest = sort === '-waits_for' && !name && slice?.rows.get(0);
  return (
    <>
      <div class="bar">
        <h1>Connections</h1>
        <Filter label="Filter by name, user or protocol" matching={slice?.matching} total={slice?.total} />
        <VhostChoice />
        <span class="muted">
          {slice && !name && counted(slice.total, 'client') + onChosenNode()}
          {slowest &&
            (slowest.waits_for
              ? `; ${shortened(nameOf(slowest), 30)} waits for ${slowest.waits_for}`
              : '; none is blocked')}
        </span>
        {isMonitoring.value && (
          <span class="end">
            <Open run={() => openSheet(<Listeners />)}>Listeners…</Open>
          </span>
        )}
      </div>
      <Table
        label="Connections"
        columns={[columns[0]!, ...vhostColumn, ...withNode(columns.slice(1))]}
        list={list}
        keyOf={keyOf}
        hrefOf={one => link('connections', one.name)}
        sort={sort}
        onSort={to => setQuery({ sort: to })}
        filter={name}
        onClear={() => setQuery({ name: null })}
        phone={one => ({
          title: shortened(nameOf(one), 30),
          figure: <span class="muted">{duration(Date.now() - one.since)}</span>,
          detail: one.waits_for ? `waits for ${one.waits_for}` : `${one.user}, from ${one.client}${onNode(one.node)}`,
        })}
        empty={
          <Empty title={`No connections${onChosenNode()}`}>
            <p>Clients connect with AMQP, Kafka, MQTT, STOMP or ZeroMQ. To generate some traffic:</p>
            <Command text="posthorn bench" />
          </Empty>
        }
      />
    </>
  );
}

interface Channel {
  name: string;
  number: number;
  consumer_count: number;
  prefetch_count: number;
  global_prefetch_count: number;
  confirm: boolean;
  transactional: boolean;
  messages_unacknowledged: number;
  messages_unconfirmed: number;
  message_stats: { publish: number; deliver_get: number; ack: number };
}

interface Consumer {
  consumer_tag: string;
  messages_unacknowledged: number;
  queue: { name: string; vhost: string };
  prefetch_count: number;
  channel_details: { connection_name: string; number: number };
}

interface SessionLink {
  link_name: string;
  credit: number;
  /** The client's senders have these two. */
  target_address?: string | null;
  unconfirmed_messages?: number;
  /** Its receivers have these four. */
  source_address?: string | null;
  queue_name?: string;
  messages_unacknowledged?: number;
  filter?: { name: string; value: string }[];
}

interface Session {
  channel_number: number;
  incoming_window: number;
  remote_incoming_window: number;
  outgoing_unsettled_deliveries: number;
  incoming_links: SessionLink[];
  outgoing_links: SessionLink[];
}

export function ConnectionPage() {
  const [, name = ''] = names.value;
  const { answer } = usePath<Connection>(apiPath('connections', name));
  if (answer.value.value === undefined && answer.value.error?.status === 404) {
    return (
      <Empty title="This connection is closed">
        <p>
          <a href="/connections">Open connections</a>
        </p>
      </Empty>
    );
  }
  return (
    <Answer of={answer.value}>{one => <Shown connection={one} isGone={answer.value.error?.status === 404} />}</Answer>
  );
}

function Shown({ connection, isGone }: { connection: Connection; isGone: boolean }) {
  const properties = Object.entries(connection.client_properties).filter(([, value]) => typeof value !== 'object');
  useOrder({ close: !isGone && isAdministrator.value && (() => openSheet(<Close connection={connection} />)) });
  return (
    <>
      <div class="title">
        <div>
          <h1>{shortened(clientName(connection), 100)}</h1>
          <p class="muted">
            {connection.user}
            {connection.auth_backend && ` (${connection.auth_backend})`} from {addressOf(connection)}
            {connection.vhost === '/' ? '' : ` in ${shortened(connection.vhost, 40)}`}
            {onNode(connection.node)}, since <When at={connection.connected_at} />
            {`, ${connection.protocol}`}
            {connection.ssl ? `, ${connection.ssl_protocol || 'TLS'}` : ''}
          </p>
          {connection.socket_type && (
            <p class="muted">
              {connection.socket_type} socket
              {connection.exchange && `, exchange ${shortened(connection.exchange, 40)}`}
              {connection.queue && (
                <>
                  , queue <QueueLink vhost={connection.vhost} name={connection.queue} />
                </>
              )}
            </p>
          )}
        </div>
        {!isGone && (isAdministrator.value || me.value?.name === connection.user) && (
          <div class="acts">
            <Open kind="no" run={() => openSheet(<Close connection={connection} />)}>
              Close…
            </Open>
          </div>
        )}
      </div>
      {connection.waits_for && (
        <p class="why waits">
          <b>It waits for {connection.waits_for}.</b> {hindrances[connection.waits_for] ?? prefetchHindrance}
        </p>
      )}
      <Strip
        figures={{
          'messages in/s': rate(connection.publish_rate),
          'messages out/s': rate(connection.deliver_rate),
          unacknowledged: count(connection.messages_unacknowledged),
          'received/s': bytes(connection.recv_oct_details.rate),
          'sent/s': bytes(connection.send_oct_details.rate),
          heartbeat: connection.timeout > 0 ? `${connection.timeout} s` : 'off',
        }}
      />
      {isAmqp(connection) && (
        <>
          <h2 class="above">Channels</h2>
          <Channels connection={connection} />
        </>
      )}
      {hasSessions(connection) && <Sessions connection={connection} />}
      {connection.protocol !== 'Kafka' && !hasSessions(connection) && (
        <>
          <h2 class="above">{isAmqp(connection) || connection.socket_type ? 'Consumers' : 'Subscriptions'}</h2>
          <Consumers connection={connection} />
        </>
      )}
      {properties.length > 0 && <h2 class="above">Client properties</h2>}
      <dl class="facts narrow">
        {properties.map(([key, value]) => (
          <div key={key}>
            <dt>{shortened(key, 40)}</dt>
            <dd>{printable(String(value))}</dd>
          </div>
        ))}
      </dl>
    </>
  );
}

const prefetchOf = (limit: number) => (limit > 0 ? count(limit) : <span class="muted">no limit</span>);

type Cells<Row> = Record<string, (row: Row) => ComponentChildren>;

/** A short table, with the columns of `texts` and then those of `numbers`. */
function Rows<Row>(given: { label: string; rows: Row[]; texts: Cells<Row>; numbers: Cells<Row> }) {
  const { label, rows, texts, numbers } = given;
  if (rows.length === 0) return <p class="muted">No {label.toLowerCase()}.</p>;
  const cells = Object.entries({ ...texts, ...numbers });
  const classOf = (title: string) => (title in numbers ? 'number' : undefined);
  return (
    <div class="wide-table">
      <table class="plain" aria-label={label}>
        <thead>
          <tr>
            {cells.map(([title]) => (
              <th key={title} class={classOf(title)}>
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row, index) => (
            <tr key={index}>
              {cells.map(([title, cell]) => (
                <td key={title} class={classOf(title)}>
                  {cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

function Channels({ connection }: { connection: Connection }) {
  const { answer } = usePath<Channel[]>(apiPath('connections', connection.name, 'channels'));
  return (
    <Answer of={answer.value}>
      {all => (
        <Rows
          label="Open channels"
          rows={all}
          texts={{
            Number: one => one.number,
            Mode: one => (
              <span class="muted">{one.confirm ? 'confirms' : one.transactional ? 'transactions' : ''}</span>
            ),
          }}
          numbers={{
            Consumers: one => figure(one.consumer_count),
            Prefetch: one => prefetchOf(one.global_prefetch_count || one.prefetch_count),
            Unacknowledged: one => (
              <>
                {figure(one.messages_unacknowledged)}
                {one.prefetch_count > 0 &&
                  one.messages_unacknowledged >= one.prefetch_count * Math.max(1, one.consumer_count) && (
                    <span class="tag">at prefetch limit</span>
                  )}
              </>
            ),
            Unconfirmed: one => figure(one.messages_unconfirmed),
            Published: one => figure(one.message_stats.publish),
            Delivered: one => figure(one.message_stats.deliver_get),
          }}
        />
      )}
    </Answer>
  );
}

function Consumers({ connection }: { connection: Connection }) {
  const { answer } = usePath<Consumer[]>(apiPath('consumers', connection.vhost), 3000);
  return (
    <Answer of={answer.value}>
      {all => (
        <Rows
          label="Consumers"
          rows={all.filter(one => one.channel_details.connection_name === connection.name)}
          texts={{
            Queue: one => <QueueLink vhost={one.queue.vhost} name={one.queue.name} />,
            Tag: one => <span class="muted">{shortened(one.consumer_tag, 40)}</span>,
          }}
          numbers={{
            Channel: one => one.channel_details.number,
            Prefetch: one => prefetchOf(one.prefetch_count),
            Unacknowledged: one => figure(one.messages_unacknowledged),
          }}
        />
      )}
    </Answer>
  );
}

function Sessions({ connection }: { connection: Connection }) {
  const { answer } = usePath<Session[]>(apiPath('connections', connection.name, 'sessions'));
  return (
    <Answer of={answer.value}>
      {all => (
        <>
          <h2 class="above">Sessions</h2>
          <Rows
            label="Sessions"
            rows={all}
            texts={{ Number: one => one.channel_number }}
            numbers={{
              'Node’s window': one => figure(one.incoming_window),
              'Client’s window': one => figure(one.remote_incoming_window),
              Unacknowledged: one => figure(one.outgoing_unsettled_deliveries),
            }}
          />
          <h2 class="above">Senders and receivers</h2>
          <Rows
            label="Senders and receivers"
            rows={all.flatMap(session =>
              [...session.incoming_links, ...session.outgoing_links].map(one => ({ ...one, session })),
            )}
            texts={{
              Link: one => shortened(one.link_name, 30),
              Role: one => (one.filter ? 'receiver' : 'sender'),
              Address: one => shortened(one.target_address ?? one.source_address ?? '–', 40),
              Queue: one => one.queue_name && <QueueLink vhost={connection.vhost} name={one.queue_name} />,
              Filter: one => one.filter?.map(each => shortened(each.value || each.name, 40)).join(', '),
            }}
            numbers={{
              Session: one => one.session.channel_number,
              Credit: one => figure(one.credit),
              Unsettled: one => figure(one.unconfirmed_messages ?? one.messages_unacknowledged ?? 0),
            }}
          />
        </>
      )}
    </Answer>
  );
}

function Close({ connection }: { connection: Connection }) {
  const [reason, setReason] = useState('');
  return (
    <Sheet
      title={`Close the connection of ${shortened(clientName(connection), 50)}`}
      verb="Close it"
      isDangerous
      typed={addressOf(connection)}
      isReady={reason.trim() !== ''}
      run={async () => {
        await ask('DELETE', apiPath('connections', connection.name), undefined, {
          headers: { 'X-Reason': encodeReason(reason) },
        });
        go('/connections');
        return `${shortened(clientName(connection), 50)} is closed: ${reason}`;
      }}
    >
      <p>
        It has {counted(connection.messages_unacknowledged, 'unacknowledged message')}, which will be requeued. Most
        clients reconnect automatically.
      </p>
      <label class="field">
        <span>Reason, sent to the client</span>
        <input
          value={reason}
          maxLength={200}
          autocomplete="off"
          onInput={event => setReason(event.currentTarget.value)}
        />
      </label>
    </Sheet>
  );
}

/** Headers take no letters beyond those of Latin-1. */
const encodeReason = (reason: string): string => reason.replace(/[^\x20-\xff]/g, '?');
