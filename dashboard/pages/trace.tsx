// Where did this message go?

import { useEffect, useRef, useState } from 'preact/hooks';
import { ask, reasonOf } from '../app/api';
import { address, setQuery } from '../app/router';
import { nodeQuery } from '../app/scope';
import { isNarrow, tracerAddress } from '../app/settings';
import { useWhole } from '../live/lists';
import { actorLabel } from '../live/names';
import { refresh, usePath, usePoll } from '../live/polled';
import { hello, isOnline } from '../live/socket';
import { type Station, type TraceAnswer, type Traced, traceIdOf, tracerLink } from '../live/trace';
import { Act } from '../parts/act';
import { saveFile } from '../parts/download';
import { Filter, filterOf } from '../parts/filter';
import { Incomplete, onNode, withNode } from '../parts/node';
import { Shape } from '../parts/shapes';
import { Command, Empty, Loading, When } from '../parts/states';
import { type Column, Table } from '../parts/table';
import { useVhosts } from '../parts/vhost';
import { bytes, count, counted, micros, printable, shortened } from '../parts/words';

type Row = Traced & { took: number };

const wordOf = ({ station }: Station): string =>
  ({ sent_on: 'sent on', dead_lettered: 'dead-lettered' })[station] ?? station;
const shapeOf = ({ station }: Station) =>
  /dropped|rejected|dead/.test(station) ? 'bad' : /failed|returned/.test(station) ? 'trying' : 'calm';
const chosenMessage = (): number => Math.min(1000, Math.max(0, Number(address.value.query.get('message')) | 0));
const isChosen = ({ number, node }: Traced) =>
  number === chosenMessage() && node === (address.value.query.get('on') ?? hello.value?.node);
const choose = (number: number, node: string) =>
  setQuery({ message: `${number}`, on: hello.value?.clustered ? node : null }, chosenMessage() ? 'replace' : 'push');

const lastOf = ({ last }: Row) => (
  <>
    <Shape kind={shapeOf(last)} word="" /> {wordOf(last)}{' '}
    <span class="muted">{shortened(actorLabel(last.where), 40)}</span>
  </>
);

const columns: Column<Row>[] = [
  { title: 'No.', sort: 'number', width: '40px', isNumber: true, cell: row => row.number },
  { title: 'Published', sort: 'at', width: '92px', from: 720, cell: row => <When at={row.at} /> },
  {
    title: 'Exchange',
    sort: 'exchange',
    width: 'minmax(70px, 1fr)',
    cell: row => shortened(row.exchange) || <span class="muted">default</span>,
  },
  {
    title: 'Key',
    sort: 'routing_key',
    width: 'minmax(80px, 1fr)',
    cell: row => shortened(actorLabel(row.routing_key)),
  },
  { title: 'Last stage', width: 'minmax(150px, 2fr)', cell: lastOf },
  { title: 'After', sort: 'took', width: '80px', isNumber: true, cell: row => micros(row.took) },
];

export function Trace() {
  const chosen = chosenMessage();
  const [warnings, onWarnings] = useState<string[]>([]);
  const path = `/api/trace?${nodeQuery.value}`;
  const poll = usePoll(
    signal =>
      ask<TraceAnswer>('GET', `${path}&stations=${chosenMessage() || 'none'}`, undefined, { signal, onWarnings }),
    path,
  );
  useEffect(poll.again, [chosen]);
  const trace = poll.answer.value.value;
  const sort = address.value.query.get('sort') ?? 'at';
  const list = useWhole<Row>(
    { ...poll.answer.value, value: trace?.messages.map(one => ({ ...one, took: one.last.at_us })) },
    {
      sort,
      name: filterOf(),
      textOf: row =>
        [row.exchange, row.routing_key, row.message_id, row.traceparent, wordOf(row.last), row.last.where].join(' ') +
        onNode(row.node),
    },
  );
  const message = trace?.messages.find(isChosen);
  if (message && isNarrow.value) return <Way message={message} />;
  const isRunning = trace?.state === 'watching' || trace?.state === 'following';
  const slice = list.answer.value.value;
  return (
    <>
      <div class="bar">
        <h1>Trace</h1>
        {!!slice?.total && <Filter label="Filter by key, id or stage" matching={slice.matching} total={slice.total} />}
        <span class="muted name">{trace && <Summary trace={trace} />}</span>
        <span class="end">
          {!!slice?.total && <Act run={save}>Save</Act>}
          {isRunning && <Act run={stop}>Stop</Act>}
        </span>
      </div>
      {trace && !isRunning && <Watch last={trace.watch ?? {}} />}
      <Incomplete warnings={warnings} />
      <div class={message ? 'beside' : 'whole'}>
        <div class="whole">
          <Table<Row>
            label="Traced messages"
            columns={withNode(columns, 'minmax(50px, 0.5fr)')}
            list={list}
            keyOf={row => `${row.node} ${row.number}`}
            open={row => choose(row.number, row.node)}
            isChosen={isChosen}
            sort={sort}
            onSort={to => setQuery({ sort: to })}
            filter={filterOf()}
            onClear={() => setQuery({ name: null })}
            phone={row => ({
              title: shortened(actorLabel(row.routing_key), 30) || 'without a key',
              figure: micros(row.took),
              detail: (
                <>
                  {lastOf(row)}
                  {onNode(row.node)}
                </>
              ),
            })}
            empty={
              trace?.state === 'none' ? (
                <Empty title="No trace yet">
                  <p>Choose above which messages to trace, or use the command line:</p>
                  <Command text="posthorn trace start --queue orders" />
                </Empty>
              ) : (
                <Empty title={isRunning ? 'No matching message yet' : 'No message matched'}>
                  <p>A trace follows messages that are published while it runs, not those already queued.</p>
                </Empty>
              )
            }
          />
        </div>
        {message && <Way message={message} />}
      </div>
    </>
  );
}

async function stop(): Promise<string> {
  await ask('DELETE', '/api/trace?node=*');
  return 'The trace is stopped, and stays until the next one starts';
}

async function save(): Promise<string> {
  const trace = await ask<TraceAnswer>('GET', `/api/trace?${nodeQuery.value}`);
  saveFile('trace.json', [JSON.stringify(trace)]);
  return `trace.json has ${counted(trace.messages.length, 'message')}`;
}

const conditions = [
  ['exchange', 'Exchange', 'any', 'through'],
  ['key', 'Key', 'any, or order.*', 'with the key'],
  ['queue', 'Queue or actor', 'any', 'to'],
  ['header', 'Header', 'name=value', 'with the header'],
] as const;

function Summary({ trace: { state, watch, messages, ends_at, stations_lost } }: { trace: TraceAnswer }) {
  if (!watch) return <>No trace is running.</>;
  const own = messages.filter(one => !one.cause).length;
  return (
    <>
      {counted(own, 'message')}
      {conditions.map(([name, , , word]) => name in watch && ` ${word} ${shortened(`${watch[name]}`, 30)}`)}
      {watch.vhost !== '/' && ` in ${shortened(`${watch.vhost}`, 30)}`}
      {own < messages.length && `, and ${count(messages.length - own)} sent on`}.{' '}
      {state === 'ended' ? (
        'It has ended.'
      ) : (
        <>
          It {state === 'watching' ? 'watches' : 'follows these'} until <When at={ends_at!} />.
        </>
      )}
      {stations_lost > 0 && ` It has discarded ${counted(stations_lost, 'old stage')}.`}
    </>
  );
}

/** The address may say what to watch; else the form begins as the last trace did. */
function Watch({ last }: { last: Record<string, string | number> }) {
  const { query } = address.value;
  const isGiven = conditions.some(([name]) => query.has(name));
  const first = (name: string) => `${(isGiven ? query.get(name) : last[name]) ?? ''}`;
  const vhosts = useVhosts();
  const [vhost, setVhost] = useState(first('vhost') || '/');
  const where = vhosts.includes(vhost) ? vhost : (vhosts[0] ?? vhost);
  const [fault, setFault] = useState('');
  const form = useRef<HTMLFormElement>(null);
  async function start(event: Event) {
    event.preventDefault();
    const given = [...new FormData(form.current!)].filter(([, value]) => value !== '');
    try {
      await ask('POST', '/api/trace?node=*', { ...Object.fromEntries(given), vhost: where });
      setQuery(Object.fromEntries([...query.keys()].map(name => [name, null])));
      refresh();
    } catch (error) {
      setFault(reasonOf(error));
    }
  }
  return (
    <form ref={form} class="asks" aria-label="What to watch" onSubmit={start}>
      {vhosts.length > 1 && (
        <label class="field">
          <span>Virtual host</span>
          <select value={where} onChange={event => setVhost(event.currentTarget.value)}>
            {vhosts.map(one => (
              <option key={one} value={one}>
                {shortened(one, 30)}
              </option>
            ))}
          </select>
        </label>
      )}
      {conditions.map(([name, title, example]) => (
        <label key={name} class="field">
          <span>{title}</span>
          <input name={name} defaultValue={first(name)} placeholder={example} autocomplete="off" spellcheck={false} />
        </label>
      ))}
      <label class="field short">
        <span>Messages</span>
        <input name="count" type="number" min={1} max={1000} defaultValue="1000" />
      </label>
      <label class="field short">
        <span>For</span>
        <select name="seconds">
          <option value="600">10 min</option>
          <option value="60">1 min</option>
          <option value="10">10 s</option>
        </select>
      </label>
      <button type="submit" class="go" disabled={!isOnline.value}>
        Start
      </button>
      {fault && (
        <p class="fault" role="alert">
          {fault}
        </p>
      )}
    </form>
  );
}

const stationsShown = 200;

interface Client {
  peer_host: string;
  peer_port: number;
  user_provided_name?: string;
}

/** Stages record the address of a client. This puts its name in front, while it is connected. */
function withClientName(detail: string, clients: Client[] = []): string {
  return detail.replace(/\[?([\da-f.:]+)\]?:(\d+)/, (whole, host, port) => {
    const name = clients.find(one => one.peer_host === host && `${one.peer_port}` === port)?.user_provided_name;
    return name ? `${name} (${whole})` : whole;
  });
}

function Way({ message }: { message: Traced }) {
  const { stations, cause } = message;
  const clients = usePath<Client[]>('/api/connections?columns=peer_host,peer_port,user_provided_name', 30_000).answer
    .value.value;
  const longest = stations?.reduce((most, one) => Math.max(most, one.after_us), 1) ?? 1;
  const other = (number: number) => (
    <button type="button" class="link" onClick={() => choose(number, message.node)}>
      message {number}
    </button>
  );
  return (
    <section class="panel" aria-label="Message path">
      <header>
        <h2>
          Message {message.number}
          {onNode(message.node)}
        </h2>
        <button type="button" class="quiet" aria-label="Close" onClick={() => setQuery({ message: null, on: null })}>
          ×
        </button>
      </header>
      <p class="muted name">
        {bytes(message.payload_bytes)} at <When at={message.at} />
        {message.routing_key && `, key ${printable(actorLabel(message.routing_key))}`}
        {message.message_id && `, id ${printable(message.message_id)}`}
        {cause && <>, because of {other(cause)}</>}
      </p>
      {!stations && <Loading />}
      <ol class="stations" aria-label="Stages">
        {stations?.slice(0, stationsShown).map((one, index) => (
          <li key={index}>
            <Shape kind={shapeOf(one)} word="" />
            <div class="name">
              <b>{wordOf(one)}</b> {shortened(actorLabel(one.where))}
              <p class="hint">
                {one.message ? <>as {other(one.message)}</> : printable(withClientName(one.detail, clients))}
              </p>
            </div>
            {index > 0 && (
              <span>
                +{one.after_us < 1e6 ? `${count(one.after_us)} µs` : micros(one.after_us)}
                <i style={{ width: `${(100 * one.after_us) / longest}%` }} />
              </span>
            )}
          </li>
        ))}
      </ol>
      {stations && stations.length > stationsShown && (
        <p class="hint">The saved file has {count(stations.length - stationsShown)} more.</p>
      )}
      {traceIdOf(message.traceparent) && <Tracer traceparent={message.traceparent} />}
    </section>
  );
}

function Tracer({ traceparent }: { traceparent: string }) {
  const link = tracerLink(tracerAddress.value, traceparent);
  return (
    <section class="field">
      <h3>
        <span>It is part of the trace</span>
        {link && (
          <a href={link} target="_blank" rel="noreferrer">
            Open in your tracer
          </a>
        )}
      </h3>
      <code>{traceIdOf(traceparent)}</code>
      <label class="field">
        <span>Your tracer’s address, with {'{id}'} for the trace</span>
        <input
          value={tracerAddress.value}
          placeholder="http://localhost:16686/trace/{id}"
          spellcheck={false}
          onInput={event => {
            tracerAddress.value = event.currentTarget.value;
          }}
        />
      </label>
    </section>
  );
}
