// One stream: how far behind each reader is, and its messages from an offset or a time on.

import { apiPath } from '../app/api';
import { address, link, names, setQuery } from '../app/router';
import { isAdministrator, isMonitoring, may, me } from '../app/session';
import { isUtc } from '../app/settings';
import { useWhole } from '../live/lists';
import { bodyOf, type Message } from '../live/message';
import { usePath } from '../live/polled';
import type { QueueRow } from '../live/queue';
import { Open } from '../parts/act';
import { figure, Strip } from '../parts/figures';
import { HistoryCharts } from '../parts/history';
import { openSheet, Sheet } from '../parts/sheet';
import { Answer, Empty, When } from '../parts/states';
import { type Column, Table } from '../parts/table';
import { bytes, count, duration, printableText, rate, shortened } from '../parts/words';
import { DeleteQueue } from './bin-sheets';
import { mayTake } from './messages';
import { Publish } from './queue-sheets';
import { lagOf, type Stream } from './streams';

interface Reader {
  offset: number;
  lag: number;
  lag_ms: number;
  /** A reader inside of the node's own program has none of these. */
  consumer_tag?: string;
  user?: string;
  connection?: string;
  user_provided_name?: string;
}

export function StreamPage() {
  const [, vhost = '', name = ''] = names.value;
  const { answer } = usePath<Stream & { readers: Reader[] }>(apiPath('streams', vhost, name));
  const mayRead = isAdministrator.value || may('read', vhost, name);
  return (
    <Answer of={answer.value}>
      {stream => (
        <>
          <div class="title">
            <div>
              <h1>{shortened(name, 100)}</h1>
              <p class="muted">
                {stream.topic ? (
                  <>
                    A partition of <a href={link('topics', vhost, stream.topic)}>{shortened(stream.topic, 40)}</a>
                  </>
                ) : (
                  'A stream'
                )}
                {vhost !== '/' && ` in ${shortened(vhost, 40)}`}
                {!stream.topic && ` with ${lagOf(stream.reader_count, stream)}`}.{' '}
                <a href={link('queues', vhost, name)}>Filter and settings</a>
              </p>
            </div>
            <div class="acts">
              {may('write', vhost, 'amq.default') && (
                <Open run={() => openSheet(<Publish vhost={vhost} exchange="" routingKey={name} />)}>Publish…</Open>
              )}
              {may('configure', vhost, name) && <Delete stream={stream} />}
            </div>
          </div>
          <Strip
            figures={{
              'first offset': count(stream.first_offset),
              'next offset': count(stream.next_offset),
              'in per second': rate(stream.publish_rate),
              size: bytes(stream.bytes),
              [stream.segments === 1 ? 'segment' : 'segments']: count(stream.segments),
              ...(stream.age_ms !== null && { age: duration(stream.age_ms) }),
            }}
          />
          <HistoryCharts of="queue" name={name} vhost={vhost} />
          {!stream.topic && stream.readers.length > 0 && (
            <Readers all={stream.readers} of={stream.reader_count} mayRead={mayRead} />
          )}
          {mayRead ? (
            <Reading stream={stream} />
          ) : (
            <p class="muted">To see its messages, you need the permission to read it.</p>
          )}
        </>
      )}
    </Answer>
  );
}

function Delete({ stream }: { stream: Stream }) {
  const queue = usePath<QueueRow>(apiPath('queues', stream.vhost, stream.name), 2000).answer.value.value;
  return queue && mayTake(queue) ? (
    <Open kind="no" run={() => openSheet(<DeleteQueue queue={queue} />)}>
      Delete…
    </Open>
  ) : null;
}

const readFrom = (offset: number | string) => setQuery({ offset: `${offset}`, time: null });

function Readers({ all, of, mayRead }: { all: Reader[]; of: number; mayRead: boolean }) {
  return (
    <table class="plain readers" aria-label="Readers">
      <thead>
        <tr>
          <th>Reader{all.length < of && `: the slowest ${all.length} of ${count(of)}`}</th>
          <th class="number">Offset</th>
          <th class="number">Lag, messages</th>
          <th class="number">Lag, time</th>
        </tr>
      </thead>
      <tbody>
        {all.map((one, index) => {
          const tag = shortened(one.user_provided_name ?? one.consumer_tag ?? 'the node’s program', 40);
          return (
            <tr key={index}>
              <td>
                {one.connection && (isMonitoring.value || one.user === me.value?.name) ? (
                  <a href={link('connections', one.connection)}>{tag}</a>
                ) : (
                  tag
                )}
                {one.user_provided_name && one.user_provided_name !== one.consumer_tag && (
                  <span class="muted"> {shortened(one.consumer_tag ?? '', 40)}</span>
                )}
              </td>
              <td class="number">
                {mayRead ? (
                  <button type="button" class="link" title="Read from here" onClick={() => readFrom(one.offset)}>
                    {count(one.offset)}
                  </button>
                ) : (
                  count(one.offset)
                )}
              </td>
              <td class="number">{figure(one.lag)}</td>
              <td class="number">{figure(one.lag_ms, duration)}</td>
            </tr>
          );
        })}
      </tbody>
    </table>
  );
}

type Entry = Message & { offset: number; at: number };

const atOnce = 50;

const columns: Column<Entry>[] = [
  { title: 'Offset', width: '80px', isNumber: true, cell: one => count(one.offset) },
  { title: 'Received', width: '140px', cell: one => <When at={one.at} /> },
  { title: 'Key', width: 'minmax(80px, 1fr)', cell: one => shortened(one.routing_key) },
  { title: 'Body', width: 'minmax(120px, 4fr)', cell: one => <code>{shortened(bodyOf(one).line, 400)}</code> },
  { title: 'Size', width: '64px', isNumber: true, cell: one => bytes(one.payload_bytes) },
];

/** A field for times knows no zones, so it gets the clock of the chosen one. */
function asClock(at: number): string {
  const date = new Date(isUtc.value ? at : at - new Date(at).getTimezoneOffset() * 60_000);
  return at > 0 ? (date.toJSON()?.slice(0, 19) ?? '') : '';
}

function Reading({ stream }: { stream: Stream }) {
  const { query } = address.value;
  const time = Number(query.get('time'));
  const offset = query.get('offset') ?? '';
  const from = time > 0 ? `time=${time}` : `offset=${encodeURIComponent(offset || 0)}`;
  const read = usePath<Entry[]>(
    `${apiPath('streams', stream.vhost, stream.name, 'messages')}?${from}&count=${atOnce}`,
    2000,
  ).answer.value;
  const list = useWhole(read, { sort: '', name: '', textOf: () => '' });
  const next = (read.value?.at(-1)?.offset ?? stream.next_offset) + 1;
  function readSince(event: Event) {
    event.preventDefault();
    const clock = new FormData(event.currentTarget as HTMLFormElement).get('time');
    setQuery({ time: clock && `${Date.parse(`${clock}${isUtc.value ? 'Z' : ''}`)}`, offset: null });
  }
  return (
    <>
      <form class="asks" aria-label="Where to read from" onSubmit={readSince}>
        <label class="field short">
          <span>From the offset</span>
          <input
            inputMode="numeric"
            value={offset}
            placeholder={`${read.value?.[0]?.offset ?? ''}`}
            onKeyDown={event => event.key === 'Enter' && event.preventDefault()}
            onInput={event => readFrom(event.currentTarget.value.replace(/\D/g, ''))}
          />
        </label>
        <label class="field date">
          <span>Or from the time{isUtc.value && ', UTC'}</span>
          <input key={asClock(time)} name="time" type="datetime-local" step={1} required defaultValue={asClock(time)} />
        </label>
        <button type="submit">Read from then</button>
        <span class="acts">
          <button type="button" disabled={next >= stream.next_offset} onClick={() => readFrom(next)}>
            Next {atOnce}
          </button>
          <button type="button" onClick={() => readFrom(Math.max(stream.first_offset, stream.next_offset - atOnce))}>
            The newest
          </button>
        </span>
      </form>
      <div class="alone">
        <Table
          label="Messages"
          columns={columns}
          list={list}
          keyOf={one => `${one.offset}`}
          open={one => openSheet(<Body entry={one} />)}
          sort=""
          onSort={() => {}}
          phone={one => ({
            title: count(one.offset),
            figure: <When at={one.at} />,
            detail: shortened(bodyOf(one).line, 200),
          })}
          empty={
            <Empty title={stream.next_offset > 0 ? 'No messages from there on' : 'Nothing was published to it yet'}>
              <p>The next one gets the offset {count(stream.next_offset)}.</p>
            </Empty>
          }
        />
      </div>
    </>
  );
}

function Body({ entry }: { entry: Entry }) {
  const body = bodyOf(entry);
  return (
    <Sheet title={`The message at offset ${count(entry.offset)}`} isWide>
      <pre>{printableText(body.text)}</pre>
      {body.cutAt > 0 && (
        <p class="hint">
          These are the first {bytes(body.cutAt)} of {bytes(entry.payload_bytes)}.
        </p>
      )}
    </Sheet>
  );
}
