// What is in it?

import { apiPath } from '../app/api';
import { useOrder } from '../app/orders';
import { address, link, names, setQuery } from '../app/router';
import { isAdministrator, isMonitoring, may } from '../app/session';
import { usePath } from '../live/polled';
import { type Consumer, type QueueDetail, uncounted } from '../live/queue';
import { settingsOf } from '../live/settings-of';
import { Open } from '../parts/act';
import { figure } from '../parts/figures';
import { filterOf } from '../parts/filter';
import { HistoryCharts } from '../parts/history';
import { onNode } from '../parts/node';
import { openSheet } from '../parts/sheet';
import { Answer, Empty } from '../parts/states';
import { bytes, count, counted, rate, shortened, trend } from '../parts/words';
import { useRunningMoves } from './bin';
import { DeleteQueue, EmptyQueue } from './bin-sheets';
import { Messages, mayMove, mayTake } from './messages';
import { MoveSheet } from './move-sheet';
import { Publish, TakeOne } from './queue-sheets';

const parts = ['messages', 'consumers', 'bindings', 'settings'] as const;
type Part = (typeof parts)[number];

export function Queue() {
  const [, vhost = '', name = ''] = names.value;
  const { answer } = usePath<QueueDetail>(apiPath('queues', vhost, name));
  return (
    <Answer of={answer.value}>
      {queue => {
        if (queue.state === 'damaged') return <Damaged queue={queue} />;
        return queue.state === 'down' ? <Down queue={queue} /> : <Shown queue={queue} />;
      }}
    </Answer>
  );
}

function Damaged({ queue }: { queue: QueueDetail }) {
  return (
    <>
      <h1 class="name">{shortened(queue.name, 120)}</h1>
      <Empty title="It is damaged, and has stopped">
        <p>
          The store has lost one of its messages. Restore a backup, or discard all its messages by deleting it with{' '}
          <code>posthorn delete_queue</code>.
        </p>
      </Empty>
    </>
  );
}

function Down({ queue }: { queue: QueueDetail }) {
  return (
    <>
      <h1 class="name">{shortened(queue.name, 120)}</h1>
      <Empty title={queue.group ? 'It has no leader' : `Its node ${shortened(queue.node, 40)} is down`}>
        <p>
          {queue.group
            ? `The queue is unavailable until a majority of its replicas is up: ${replicasOf(queue)}.`
            : 'The queue is stored there, and is unavailable until that node returns.'}
        </p>
        {isMonitoring.value && (
          <a class="button" href="/cluster">
            See the cluster
          </a>
        )}
      </Empty>
    </>
  );
}

function Shown({ queue }: { queue: QueueDetail }) {
  const wanted = address.value.query.get('see') as Part;
  const part = parts.includes(wanted) ? wanted : 'messages';
  const { vhost, name } = queue;
  useRunningMoves();
  useOrder({
    publish: () => openSheet(<Publish vhost={vhost} exchange="" routingKey={name} />),
    empty: mayTake(queue) && (() => openSheet(<EmptyQueue queue={queue} />)),
    delete: mayTake(queue) && (() => openSheet(<DeleteQueue queue={queue} />)),
    move: mayMove(queue) && (() => openSheet(<MoveSheet vhost={vhost} queue={name} way="queue" />)),
    'send-back': mayMove(queue) && (() => openSheet(<MoveSheet vhost={vhost} queue={name} way="back" />)),
  });
  return (
    <>
      <div class="title">
        <div>
          <h1>{shortened(name, 120)}</h1>
          <p class="muted">{about(queue)}</p>
          {queue.group && (
            <p class="muted">
              Led by {shortened(queue.node, 30)}, with replicas on {replicasOf(queue)}
            </p>
          )}
        </div>
        <Actions queue={queue} />
      </div>
      <Figures queue={queue} />
      {/* The mailbox of a durable actor counts in the history of its kind. */}
      {queue.type !== 'actor' && <HistoryCharts of="queue" vhost={vhost} name={name} />}
      <div class="parts" role="tablist">
        {parts.map(one => (
          <button
            key={one}
            type="button"
            role="tab"
            aria-selected={one === part}
            onClick={() => setQuery({ see: one === 'messages' ? null : one, name: null, from: null })}
          >
            {one === 'consumers' && queue.consumers > 0 ? counted(queue.consumers, 'consumer') : one}
          </button>
        ))}
      </div>
      {part === 'messages' &&
        (may('read', vhost, name) || isAdministrator.value ? (
          <Messages queue={queue} />
        ) : (
          <Empty title="You may not read this queue">
            <p>You need read permission to see its messages.</p>
          </Empty>
        ))}
      {part === 'consumers' && <Consumers queue={queue} />}
      {part === 'bindings' && <Bindings queue={queue} />}
      {part === 'settings' && <Settings queue={queue} />}
    </>
  );
}

const replicasOf = ({ members = [], online = [] }: QueueDetail): string =>
  members.map(one => shortened(one, 30) + (online.includes(one) ? '' : ' (down)')).join(', ');

function about(queue: QueueDetail): string {
  const kinds = [
    queue.durable ? '' : 'transient',
    queue.exclusive ? 'exclusive' : '',
    queue.type,
    queue.type === 'stream' ? '' : 'queue',
  ];
  const kind = kinds.filter(Boolean).join(' ');
  const consumers = queue.consumers === 0 ? 'no consumers' : counted(queue.consumers, 'consumer');
  return `${kind[0]?.toUpperCase()}${kind.slice(1)}${queue.vhost === '/' ? '' : ` in ${shortened(queue.vhost, 40)}`}${queue.group ? '' : onNode(queue.node)}, ${consumers}`;
}

function Actions({ queue }: { queue: QueueDetail }) {
  const { vhost, name } = queue;
  const filter = filterOf();
  const isStream = queue.type === 'stream';
  return (
    <div class="acts">
      {may('write', vhost, 'amq.default') && (
        <Open run={() => openSheet(<Publish vhost={vhost} exchange="" routingKey={name} />)}>Publish…</Open>
      )}
      {mayTake(queue) && !isStream && queue.messages_ready + queue.messages_delayed > 0 && (
        <>
          {may('read', vhost, name) && <Open run={() => openSheet(<TakeOne queue={queue} />)}>Take one…</Open>}
          {mayMove(queue) && (
            <Open run={() => openSheet(<MoveSheet vhost={vhost} queue={name} way="queue" filter={filter} />)}>
              Move…
            </Open>
          )}
          <Open kind="no" run={() => openSheet(<EmptyQueue queue={queue} filter={filter} />)}>
            Empty…
          </Open>
        </>
      )}
      {mayTake(queue) && (
        <Open kind="no" run={() => openSheet(<DeleteQueue queue={queue} />)}>
          Delete…
        </Open>
      )}
    </div>
  );
}

function Figures({ queue }: { queue: QueueDetail }) {
  const { message_stats: stats } = queue;
  const { stream } = queue;
  const held: [string, number][] = [
    ['awaiting retry', queue.messages_delayed],
    ['awaiting dead-lettering', queue.messages_dead_waiting],
  ];
  const figures: [string, string][] = [
    [stream ? 'retained' : 'ready', uncounted(queue) ?? count(queue.messages_ready)],
    ...(stream
      ? ([
          ['first offset', count(stream.first_offset)],
          ['next offset', count(stream.next_offset)],
          ...(queue.consumers > 0 ? [['maximum lag', count(stream.reader_lag_max)]] : []),
        ] as [string, string][])
      : ([['unacknowledged', count(queue.messages_unacknowledged)]] as [string, string][])),
    ...held.filter(([, n]) => n > 0).map(([name, n]): [string, string] => [name, count(n)]),
    ['in per second', rate(stats.publish_details.rate)],
    ['out per second', rate(stats.deliver_get_details.rate)],
    ['size', bytes(queue.message_bytes)],
  ];
  const future = trend(queue.messages_ready, queue.messages_ready_details.rate);
  return (
    <dl class="strip">
      {figures.map(([name, value]) => (
        <div key={name}>
          <dd>{value}</dd>
          <dt>{name}</dt>
        </div>
      ))}
      {future && !stream && (
        <div>
          <dd>{future}</dd>
          <dt>at the current rate</dt>
        </div>
      )}
    </dl>
  );
}

function Consumers({ queue }: { queue: QueueDetail }) {
  const { answer } = usePath<Consumer[]>(apiPath('consumers', queue.vhost), 2000);
  return (
    <Answer of={answer.value}>
      {all => {
        const own = all.filter(one => one.queue.name === queue.name);
        if (own.length === 0) {
          return (
            <Empty title="No consumers">
              <p>
                {queue.messages > 0
                  ? `${counted(queue.messages, 'message')} waiting for a consumer.`
                  : 'Messages will wait here.'}
              </p>
            </Empty>
          );
        }
        return (
          <table class="plain">
            <thead>
              <tr>
                <th>Client</th>
                <th>User</th>
                <th>Tag</th>
                <th class="number">Unacked</th>
                <th class="number">Prefetch</th>
                <th>Acknowledges</th>
              </tr>
            </thead>
            <tbody>
              {own.map(one => (
                <tr key={`${one.channel_details.name} ${one.consumer_tag}`}>
                  <td>
                    <a href={link('connections', one.channel_details.connection_name)}>
                      {shortened(
                        one.channel_details.user_provided_name ||
                          `${one.channel_details.peer_host}:${one.channel_details.peer_port}`,
                        40,
                      )}
                    </a>
                    {!one.active && <span class="tag">inactive</span>}
                    {one.exclusive && <span class="tag">exclusive</span>}
                  </td>
                  <td>{shortened(one.channel_details.user, 30)}</td>
                  <td class="mono muted">{shortened(one.consumer_tag, 40)}</td>
                  <td class="number">{figure(one.messages_unacknowledged)}</td>
                  <td class="number">{one.prefetch_count === 0 ? 'no limit' : count(one.prefetch_count)}</td>
                  <td>{one.ack_required ? 'yes' : 'no'}</td>
                </tr>
              ))}
            </tbody>
          </table>
        );
      }}
    </Answer>
  );
}

interface Binding {
  source: string;
  routing_key: string;
  arguments: Record<string, unknown>;
  properties_key: string;
}

function Bindings({ queue }: { queue: QueueDetail }) {
  const { answer } = usePath<Binding[]>(apiPath('queues', queue.vhost, queue.name, 'bindings'), 5000);
  return (
    <Answer of={answer.value}>
      {all => (
        <table class="plain">
          <thead>
            <tr>
              <th>From exchange</th>
              <th>With the key</th>
              <th>Arguments</th>
            </tr>
          </thead>
          <tbody>
            {all.map(one => (
              <tr key={`${one.source} ${one.properties_key}`}>
                <td>
                  {one.source === '' ? (
                    <span class="muted">default, which every queue has</span>
                  ) : (
                    <a href={link('exchanges', queue.vhost, one.source)}>{shortened(one.source, 60)}</a>
                  )}
                </td>
                <td>{shortened(one.routing_key, 80)}</td>
                <td class="mono muted">
                  {Object.keys(one.arguments).length > 0 && shortened(JSON.stringify(one.arguments), 120)}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </Answer>
  );
}

interface Policy {
  name: string;
  definition: Record<string, unknown>;
}

// Arguments and policies, merged; each value with where it is from.
function Settings({ queue }: { queue: QueueDetail }) {
  const usePolicy = (what: string, name: string | null) => {
    const { value } = usePath<Policy[]>(name === null ? null : apiPath(what, queue.vhost), 10_000).answer.value;
    return value?.find(one => one.name === name);
  };
  const policy = usePolicy('policies', queue.policy);
  const operators = usePolicy('operator-policies', queue.operator_policy);
  const all = settingsOf(queue, name =>
    [
      policy && name in policy.definition && `policy ${policy.name}`,
      operators && name in operators.definition && `operator policy ${operators.name}`,
    ]
      .filter(Boolean)
      .join(' and '),
  );
  if (all.length === 0) {
    return (
      <Empty title="It has no settings">
        <p>
          It was declared without arguments, and no <a href="/policies">policy</a> matches its name.
        </p>
      </Empty>
    );
  }
  return (
    <table class="plain">
      <thead>
        <tr>
          <th>Setting</th>
          <th>Value</th>
          <th>From</th>
        </tr>
      </thead>
      <tbody>
        {all.map(one => (
          <tr key={one.name}>
            <td>{shortened(one.name, 60)}</td>
            <td class="mono">
              {shortened(typeof one.value === 'string' ? one.value : JSON.stringify(one.value), 120)}
            </td>
            <td>
              {shortened(one.from, 80)}
              {one.other && <span class="muted">; {shortened(one.other, 80)}</span>}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}
