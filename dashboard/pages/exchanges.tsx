// Where does a message go?

import { useState } from 'preact/hooks';
import { apiPath, ask } from '../app/api';
import { address, go, link, names, setQuery } from '../app/router';
import { may, openVhosts } from '../app/session';
import { isNarrow } from '../app/settings';
import { useList } from '../live/lists';
import { usePath } from '../live/polled';
import type { Rate } from '../live/queue';
import { useLiveTable } from '../live/table';
import { Open } from '../parts/act';
import { figureColumn, rateColumn, Strip } from '../parts/figures';
import { Filter, filterOf } from '../parts/filter';
import { onChosenNode } from '../parts/node';
import { openSheet, Sheet } from '../parts/sheet';
import { Answer, Empty } from '../parts/states';
import { type Column, Table } from '../parts/table';
import { useVhostColumn, VhostChoice, vhostOf } from '../parts/vhost';
import { count, counted, rate, shortened } from '../parts/words';
import { headersOf } from './headers';
import { Publish } from './queue-sheets';
import { TryRoute } from './route-form';
import { StartTrace } from './trace-start';

/** What the table and the page of one exchange both know. */
interface Declared {
  name: string;
  vhost: string;
  type: string;
  durable: boolean;
  auto_delete: boolean;
  internal: boolean;
  arguments: Record<string, unknown>;
}

interface Exchange extends Declared {
  binding_count: number;
  message_stats: Record<'publish_in_details' | 'publish_out_details' | 'unroutable_details', Rate>;
}

type ExchangeRow = Declared & Record<'bindings' | 'in' | 'out' | 'unroutable', number>;

const titleOf = (one: Declared) => (one.name === '' ? 'default exchange' : shortened(one.name, 90));
const hrefOf = (one: Declared) => link('exchanges', one.vhost, one.name || 'amq.default');
const keyOf = (one: Declared) => `${one.vhost}\n${one.name}`;

const typeWords: Record<string, string> = {
  direct: 'to the bindings that equal its routing key',
  fanout: 'to all bindings',
  topic: 'to the bindings whose pattern matches its routing key',
  headers: 'to the bindings that match its headers',
  'x-consistent-hash': 'to one binding, by a consistent hash of its key',
  'x-modulus-hash': 'to one binding, by a hash of its key',
  'x-random': 'to one random binding',
  'x-local-random': 'to one random binding',
  'x-recent-history': 'to all bindings; new bindings receive the most recent messages',
  'x-delayed-message': 'to its bindings after its delay',
  'x-message-deduplication': 'to all bindings, unless it is a duplicate',
  'x-partitioned': 'to one partition of this Kafka topic, and from there to all bindings',
  'x-federation-upstream': 'to a downstream broker, unless it has been there or has used up its hops',
};

function traits(one: Declared): string {
  return [
    one.durable ? '' : 'transient',
    one.auto_delete ? 'auto-delete' : '',
    one.internal ? 'internal' : '',
    one.arguments['alternate-exchange'] ? `alternate: ${one.arguments['alternate-exchange']}` : '',
  ]
    .filter(Boolean)
    .join(', ');
}

function trafficOf(one: ExchangeRow): string {
  if (one.in < 0.05) return '';
  return `gets ${rate(one.in)}/s${one.unroutable < 0.05 ? '' : `, ${rate(one.unroutable)}/s of them unroutable`}`;
}

const unwanted = 'unroutable';

const columns: Column<ExchangeRow>[] = [
  { title: 'Name', sort: 'name', width: 'minmax(140px, 2fr)', cell: one => <a href={hrefOf(one)}>{titleOf(one)}</a> },
  { title: 'Type', sort: 'type', width: 'minmax(70px, 150px)', cell: one => one.type },
  {
    title: 'Features',
    width: 'minmax(80px, 2fr)',
    from: 1000,
    cell: one => <span class="muted">{shortened(traits(one), 80)}</span>,
  },
  rateColumn('In/s', 'in'),
  rateColumn('Out/s', 'out'),
  figureColumn('Bindings', 'bindings', 64, count, 640),
  rateColumn('Unroutable/s', unwanted, 138),
];

export function Exchanges() {
  const vhostColumn = useVhostColumn<ExchangeRow>();
  const sort = address.value.query.get('sort') ?? `-${unwanted}`;
  const name = filterOf();
  const list = useLiveTable<ExchangeRow>({ what: 'exchanges', vhost: vhostOf(), sort, filter: name }, keyOf);
  const slice = list.answer.value.value;
  const worst = sort === `-${unwanted}` && !name && slice?.rows.get(0);
  return (
    <>
      <div class="bar">
        <h1>Exchanges</h1>
        <Filter label="Filter by name" matching={slice?.matching} total={slice?.total} />
        <VhostChoice />
        <span class="muted">
          {slice && !name && counted(slice.total, 'exchange')}
          {slice && !name && onChosenNode() && `, with the rates${onChosenNode()}`}
          {worst &&
            (worst.unroutable < 0.05 ? '; none is dropping messages' : `; ${titleOf(worst)} ${trafficOf(worst)}`)}
        </span>
        <span class="end">
          {openVhosts.value.length > 0 && (
            <Open run={() => openSheet(<NewExchange vhost={vhostOf() ?? openVhosts.value[0]!} />)}>New exchange…</Open>
          )}
        </span>
      </div>
      <Table<ExchangeRow>
        label="Exchanges"
        columns={[columns[0]!, ...vhostColumn, ...columns.slice(1)]}
        list={list}
        keyOf={keyOf}
        hrefOf={hrefOf}
        sort={sort}
        onSort={to => setQuery({ sort: to })}
        filter={name}
        onClear={() => setQuery({ name: null })}
        phone={one => ({
          title: titleOf(one),
          figure: <span class="muted">{one.type}</span>,
          detail: trafficOf(one) || typeWords[one.type],
        })}
        empty={<Empty title="You have access to no virtual host" />}
      />
      {slice && !isNarrow.value && <TryAny among={[...slice.rows.values()]} />}
    </>
  );
}

/** Tries one of the exchanges that the table shows; at first, the one with most bindings. */
function TryAny({ among }: { among: ExchangeRow[] }) {
  const [chosen, setChosen] = useState('');
  const all = [...among].sort((a, b) => b.bindings - a.bindings || keyOf(a).localeCompare(keyOf(b)));
  const exchange = all.find(one => keyOf(one) === chosen) ?? all[0];
  if (!exchange) return null;
  return (
    <TryRoute exchange={{ ...exchange, binding_count: exchange.bindings }}>
      <label class="field">
        <span>Where would a message go from</span>
        <select value={keyOf(exchange)} onChange={event => setChosen(event.currentTarget.value)}>
          {all.map(one => (
            <option key={keyOf(one)} value={keyOf(one)}>
              {titleOf(one)}
              {one.vhost !== '/' && ` in ${shortened(one.vhost, 30)}`}
            </option>
          ))}
        </select>
      </label>
    </TryRoute>
  );
}

interface Binding {
  vhost: string;
  source: string;
  destination: string;
  destination_type: 'queue' | 'exchange';
  routing_key: string;
  arguments: Record<string, unknown>;
  properties_key: string;
}

export function ExchangePage() {
  const [, vhost = '', name = ''] = names.value;
  const { answer } = usePath<Exchange>(apiPath('exchanges', vhost, name));
  return <Answer of={answer.value}>{exchange => <Shown exchange={exchange} />}</Answer>;
}

function Shown({ exchange }: { exchange: Exchange }) {
  const { vhost, name } = exchange;
  const isOwn = name === '' || name.startsWith('amq.');
  const more = traits(exchange);
  return (
    <>
      <div class="title">
        <div>
          <h1>{titleOf(exchange)}</h1>
          <p class="muted">
            {exchange.type.startsWith('x-') ? 'An' : 'A'} {exchange.type} exchange
            {vhost === '/' ? '' : ` in ${shortened(vhost, 40)}`}: a message goes{' '}
            {name === '' ? 'to the queue named by its routing key' : typeWords[exchange.type]}
            {more && `; ${more}`}
          </p>
        </div>
        <div class="acts">
          {may('write', vhost, name || 'amq.default') && !exchange.internal && (
            <Open run={() => openSheet(<Publish vhost={vhost} exchange={name} routingKey="" />)}>Publish…</Open>
          )}
          {may('read', vhost, name) && name !== '' && (
            <Open run={() => openSheet(<Bind exchange={exchange} />)}>Bind…</Open>
          )}
          <StartTrace watch={{ vhost, exchange: name || 'amq.default' }} />
          {may('configure', vhost, name) && !isOwn && (
            <Open kind="no" run={() => openSheet(<Delete exchange={exchange} />)}>
              Delete…
            </Open>
          )}
        </div>
      </div>
      <Strip
        figures={{
          'in/s': rate(exchange.message_stats.publish_in_details.rate),
          'out/s': rate(exchange.message_stats.publish_out_details.rate),
          'unroutable/s': rate(exchange.message_stats.unroutable_details.rate),
        }}
      />
      <h2 class="above">Where would a message go?</h2>
      <TryRoute exchange={exchange} />
      {name === '' ? (
        <Empty title="Every queue is bound to it by its name">
          <p>These bindings cannot be changed.</p>
        </Empty>
      ) : (
        <Bindings exchange={exchange} />
      )}
    </>
  );
}

const endOf = (one: Binding) =>
  link(one.destination_type === 'queue' ? 'queues' : 'exchanges', one.vhost, one.destination);

function Bindings({ exchange }: { exchange: Exchange }) {
  const sort = address.value.query.get('sort') ?? 'routing_key';
  const path = apiPath('exchanges', exchange.vhost, exchange.name, 'bindings', 'source');
  const list = useList<Binding>(
    {
      path,
      sort,
      name: '',
      columns: ['vhost', 'source', 'destination', 'destination_type', 'routing_key', 'arguments', 'properties_key'],
    },
    one => `${one.destination_type} ${one.destination}\n${one.properties_key}`,
  );
  const unbind = (one: Binding) =>
    may('read', one.vhost, one.source) &&
    may('write', one.vhost, one.destination) && (
      <Open kind="link" run={() => openSheet(<Unbind one={one} of={exchange.binding_count} />)}>
        Unbind…
      </Open>
    );
  const bindingColumns: Column<Binding>[] = [
    { title: 'Key', sort: 'routing_key', width: 'minmax(100px, 1fr)', cell: one => shortened(one.routing_key, 80) },
    {
      title: 'Arguments',
      width: 'minmax(80px, 1fr)',
      from: 700,
      cell: one => (
        <span class="mono muted">
          {Object.keys(one.arguments).length > 0 && shortened(JSON.stringify(one.arguments), 100)}
        </span>
      ),
    },
    {
      title: 'Destination',
      sort: 'destination',
      width: 'minmax(140px, 2fr)',
      cell: one => (
        <>
          <a href={endOf(one)}>{shortened(one.destination, 80)}</a>
          {one.destination_type === 'exchange' && <span class="muted">, an exchange</span>}
        </>
      ),
    },
    {
      title: 'Action',
      width: '66px',
      cell: unbind,
    },
  ];
  return (
    <>
      <h2 class="above">Bindings</h2>
      <Table
        label="Bindings"
        columns={bindingColumns}
        list={list}
        keyOf={one => `${one.destination_type} ${one.destination}\n${one.properties_key}`}
        hrefOf={endOf}
        sort={sort}
        onSort={to => setQuery({ sort: to })}
        phone={one => ({
          title: shortened(one.destination, 36),
          figure: unbind(one),
          detail: shortened(one.routing_key, 60) || 'without a key',
        })}
        empty={
          <Empty title="No bindings">
            <p>Messages published here go to the alternate exchange, or are dropped if there is none.</p>
          </Empty>
        }
      />
    </>
  );
}

const bindingPath = (one: Pick<Binding, 'vhost' | 'source' | 'destination' | 'destination_type'>) =>
  apiPath('bindings', one.vhost, 'e', one.source, one.destination_type === 'queue' ? 'q' : 'e', one.destination);

function Unbind({ one, of }: { one: Binding; of: number }) {
  const outcome = `${shortened(one.destination)} no longer gets messages with the key ${shortened(one.routing_key) || '(none)'}`;
  return (
    <Sheet
      title={`Unbind ${shortened(one.destination)}`}
      verb={`Unbind 1 of ${count(of)}`}
      isDangerous
      run={async () => {
        await ask('DELETE', `${bindingPath(one)}/${encodeURIComponent(one.properties_key)}`);
        return outcome;
      }}
    >
      <p>
        From then on, {outcome}. It keeps its current messages, and {shortened(one.source)} keeps{' '}
        {counted(of - 1, 'binding')}.
      </p>
    </Sheet>
  );
}

function Bind({ exchange }: { exchange: Exchange }) {
  const [destination, setDestination] = useState('');
  const [kind, setKind] = useState<Binding['destination_type']>('queue');
  return (
    <Sheet
      title={`Bind to ${titleOf(exchange)}`}
      verb="Bind"
      isReady={destination !== ''}
      run={async fields => {
        await ask(
          'POST',
          bindingPath({ vhost: exchange.vhost, source: exchange.name, destination, destination_type: kind }),
          {
            routing_key: fields.get('key'),
            arguments: headersOf(String(fields.get('arguments'))),
          },
        );
        return `${shortened(destination)} is bound`;
      }}
    >
      <div class="pair">
        <label class="field">
          <span>To a</span>
          <select value={kind} onChange={event => setKind(event.currentTarget.value as Binding['destination_type'])}>
            <option value="queue">queue</option>
            <option value="exchange">exchange</option>
          </select>
        </label>
        <label class="field">
          <span>Its name</span>
          <input
            data-first
            value={destination}
            autocomplete="off"
            spellcheck={false}
            onInput={event => setDestination(event.currentTarget.value)}
          />
        </label>
      </div>
      <label class="field">
        <span>Key{exchange.type === 'topic' && ': * stands for one word, # for any'}</span>
        <input name="key" autocomplete="off" spellcheck={false} />
      </label>
      <label class="field">
        <span>Arguments, one per line</span>
        <textarea
          name="arguments"
          rows={exchange.type === 'headers' ? 4 : 2}
          placeholder="name: value"
          spellcheck={false}
        />
      </label>
    </Sheet>
  );
}

function NewExchange({ vhost }: { vhost: string }) {
  const [name, setName] = useState('');
  const [type, setType] = useState('topic');
  const [where, setWhere] = useState(vhost);
  return (
    <Sheet
      title="New exchange"
      verb="Create"
      isReady={name !== ''}
      run={async fields => {
        const alternate = String(fields.get('alternate'));
        await ask('PUT', apiPath('exchanges', where, name), {
          type,
          durable: true,
          arguments: {
            ...(alternate && { 'alternate-exchange': alternate }),
            ...headersOf(String(fields.get('arguments'))),
          },
        });
        go(link('exchanges', where, name));
        return `${shortened(name)} was created`;
      }}
    >
      {openVhosts.value.length > 1 && (
        <label class="field">
          <span>Virtual host</span>
          <select value={where} onChange={event => setWhere(event.currentTarget.value)}>
            {openVhosts.value.map(one => (
              <option key={one}>{one}</option>
            ))}
          </select>
        </label>
      )}
      <label class="field">
        <span>Name</span>
        <input
          data-first
          value={name}
          autocomplete="off"
          spellcheck={false}
          onInput={event => setName(event.currentTarget.value)}
        />
      </label>
      <label class="field">
        <span>Type</span>
        <select value={type} onChange={event => setType(event.currentTarget.value)}>
          {Object.keys(typeWords)
            .filter(one => one !== 'x-federation-upstream')
            .map(one => (
              <option key={one}>{one}</option>
            ))}
        </select>
      </label>
      <p class="hint">A message goes {typeWords[type]}.</p>
      <label class="field">
        <span>Alternate exchange, for unroutable messages</span>
        <input name="alternate" placeholder="none: they are dropped" autocomplete="off" spellcheck={false} />
      </label>
      <label class="field">
        <span>Other arguments, one per line</span>
        <textarea name="arguments" rows={2} placeholder="name: value" spellcheck={false} />
      </label>
    </Sheet>
  );
}

const delayedMax = 500;

function Delete({ exchange }: { exchange: Exchange }) {
  const isTopic = exchange.type === 'x-partitioned';
  const { vhost, name } = exchange;
  const topic = usePath<{ records: number }>(isTopic ? apiPath('topics', vhost, name) : null).answer.value.value;
  const delays = exchange.type === 'x-delayed-message';
  const delayed = usePath<unknown[]>(delays ? `${apiPath('delayed', vhost, name)}?limit=${delayedMax}` : null).answer
    .value.value;
  // Delayed messages count as present until the list shows that there are none.
  const erases = isTopic || (delays && delayed?.length !== 0);
  return (
    <Sheet
      title={`Delete ${titleOf(exchange)}`}
      verb={isTopic ? 'Delete the topic' : `Delete it with ${counted(exchange.binding_count, 'binding')}`}
      {...(erases && { typed: name })}
      isDangerous
      run={async () => {
        await ask('DELETE', apiPath('exchanges', exchange.vhost, exchange.name));
        go(isTopic ? '/topics' : '/exchanges');
        return `${titleOf(exchange)} is deleted`;
      }}
    >
      <p>
        Its incoming rate is {rate(exchange.message_stats.publish_in_details.rate)}/s now. Publishing to it afterwards
        is an error. {isTopic ? 'All records and committed offsets are deleted.' : 'Queues and their messages stay.'}
      </p>
      {topic && (
        <p>
          This erases <b>{counted(topic.records, 'record')}</b>.
        </p>
      )}
      {delayed && delayed.length > 0 && (
        <p>
          This erases {delayed.length === delayedMax && 'at least '}
          <b>{counted(delayed.length, 'delayed message')}</b>.
        </p>
      )}
    </Sheet>
  );
}
