// Who is connected, and who is slow?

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
  /** Only Kafka clients, MQTT clients and some STOMP clients have one. */
  client_id?: string;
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
    one.client_id || one.client_properties?.connection_name || one.client_properties?.product || addressOf(one),
  );
}
const addressOf = (one: Connection) => `${one.peer_host}:${one.peer_port}`;

const isAmqp = (one: Connection) => one.protocol.startsWith('AMQP');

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
            <p>Clients connect with AMQP 0-9-1, Kafka, MQTT or STOMP. To generate some traffic:</p>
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
            {connection.user} from {addressOf(connection)}
            {connection.vhost === '/' ? '' : ` in ${shortened(connection.vhost, 40)}`}
            {onNode(connection.node)}, since <When at={connection.connected_at} />
            {`, ${connection.protocol}`}
            {connection.ssl ? `, ${connection.ssl_protocol || 'TLS'}` : ''}
          </p>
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
      {connection.protocol !== 'Kafka' && (
        <>
          <h2 class="above">{isAmqp(connection) ? 'Consumers' : 'Subscriptions'}</h2>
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

function Channels({ connection }: { connection: Connection }) {
  const { answer } = usePath<Channel[]>(apiPath('connections', connection.name, 'channels'));
  return (
    <Answer of={answer.value}>
      {all =>
        all.length === 0 ? (
          <p class="muted">No open channels.</p>
        ) : (
          <div class="wide-table">
            <table class="plain">
              <thead>
                <tr>
                  <th>Number</th>
                  <th>Mode</th>
                  <th class="number">Consumers</th>
                  <th class="number">Prefetch</th>
                  <th class="number">Unacknowledged</th>
                  <th class="number">Unconfirmed</th>
                  <th class="number">Published</th>
                  <th class="number">Delivered</th>
                </tr>
              </thead>
              <tbody>
                {all.map(one => (
                  <tr key={one.number}>
                    <td>{one.number}</td>
                    <td class="muted">{one.confirm ? 'confirms' : one.transactional ? 'transactions' : ''}</td>
                    <td class="number">{figure(one.consumer_count)}</td>
                    <td class="number">{prefetchOf(one.global_prefetch_count || one.prefetch_count)}</td>
                    <td class="number">
                      {figure(one.messages_unacknowledged)}
                      {one.prefetch_count > 0 &&
                        one.messages_unacknowledged >= one.prefetch_count * Math.max(1, one.consumer_count) && (
                          <span class="tag">at prefetch limit</span>
                        )}
                    </td>
                    <td class="number">{figure(one.messages_unconfirmed)}</td>
                    <td class="number">{figure(one.message_stats.publish)}</td>
                    <td class="number">{figure(one.message_stats.deliver_get)}</td>
                  </tr>
                ))}
              </tbody>
            </table>
          </div>
        )
      }
    </Answer>
  );
}

function Consumers({ connection }: { connection: Connection }) {
  const { answer } = usePath<Consumer[]>(apiPath('consumers', connection.vhost), 3000);
  return (
    <Answer of={answer.value}>
      {all => {
        const own = all.filter(one => one.channel_details.connection_name === connection.name);
        if (own.length === 0) return <p class="muted">No consumers.</p>;
        return (
          <div class="wide-table">
            <table class="plain" aria-label="Consumers">
              <thead>
                <tr>
                  <th>Queue</th>
                  <th>Tag</th>
                  <th class="number">Channel</th>
                  <th class="number">Prefetch</th>
                  <th class="number">Unacknowledged</th>
                </tr>
              </thead>
              <tbody>
                {own.map(one => (
                  <tr key={`${one.channel_details.number} ${one.consumer_tag}`}>
                    <td>
                      <QueueLink vhost={one.queue.vhost} name={one.queue.name} />
                    </td>
                    <td class="muted">{shortened(one.consumer_tag, 40)}</td>
                    <td class="number">{one.channel_details.number}</td>
                    <td class="number">{prefetchOf(one.prefetch_count)}</td>
                    <td class="number">{figure(one.messages_unacknowledged)}</td>
                  </tr>
                ))}
              </tbody>
            </table>
          </div>
        );
      }}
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
