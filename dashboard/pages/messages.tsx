// This list shows the messages of a queue. Looking changes nothing: no delivery, no mark, no order.

import { useEffect, useState } from 'preact/hooks';
import { apiPath } from '../app/api';
import { useKey } from '../app/keys';
import { address, setQuery } from '../app/router';
import { isAdministrator, may } from '../app/session';
import { isNarrow } from '../app/settings';
import { useWhole } from '../live/lists';
import { bodyOf, type DeathGroup, deathWord, type Message, neverArrived, stateWord } from '../live/message';
import { actorLabel } from '../live/names';
import { type Polled, refreshCount, usePath } from '../live/polled';
import type { QueueRow } from '../live/queue';
import { useScan } from '../live/scan';
import { Open } from '../parts/act';
import { Filter, filterOf } from '../parts/filter';
import { openSheet, Sheet } from '../parts/sheet';
import { Empty } from '../parts/states';
import { type Column, Table } from '../parts/table';
import { bytes, count, counted, duration, printable, shortened, summaryOf } from '../parts/words';
import { MessageFacts } from './message-details';
import { MoveSheet } from './move-sheet';

const pageSize = 50;

/** Taking messages out needs more than looking at them, and sending them on more than that. */
export const mayTake = ({ vhost, name, exclusive, arguments: given }: QueueRow): boolean =>
  !exclusive &&
  given?.['x-queue-mode'] !== 'partition' &&
  (isAdministrator.value || (may('read', vhost, name) && may('configure', vhost, name)));
export const mayMove = (queue: QueueRow): boolean =>
  queue.type !== 'stream' && mayTake(queue) && (isAdministrator.value || may('write', queue.vhost, 'amq.default'));

const origin = (message: Message): string =>
  actorLabel(message.death?.queue ?? '') || message.exchange || 'default exchange';

function columnsOf(isStream: boolean, hasDeaths: boolean, last: number): Column<Message>[] {
  return [
    {
      title: isStream ? 'Offset' : 'Position',
      // As wide as the greatest.
      width: `${Math.max(5, count(last).length)}ch`,
      isNumber: true,
      cell: one => <span class="muted">{count(isStream ? one.place - 1 : one.place)}</span>,
    },
    {
      title: 'Age',
      width: '76px',
      isNumber: true,
      from: 620,
      cell: one => one.age_ms !== undefined && duration(one.age_ms),
    },
    {
      title: hasDeaths ? 'Source queue' : 'Exchange',
      width: 'minmax(90px, 1fr)',
      cell: one => shortened(origin(one), 40),
    },
    ...(hasDeaths
      ? [
          {
            title: 'Why',
            width: 'minmax(130px, 1.3fr)',
            from: 900,
            cell: (one: Message) =>
              one.death && shortened(summaryOf(one.death.text) || deathWord(one.death.reason), 80),
          },
        ]
      : []),
    { title: 'Key', width: 'minmax(90px, 1fr)', cell: one => shortened(actorLabel(one.routing_key), 50) },
    {
      title: 'Body',
      width: 'minmax(140px, 3fr)',
      cell: one => (
        <>
          {stateWord(one) && <span class="tag">{stateWord(one)}</span>}{' '}
          <span class="muted mono">{bodyOf(one).line}</span>
        </>
      ),
    },
    { title: 'Size', width: '66px', isNumber: true, cell: one => bytes(one.payload_bytes) },
  ];
}

export function Messages({ queue }: { queue: QueueRow }) {
  const filter = filterOf();
  const isStream = queue.type === 'stream';
  const from = Number(address.value.query.get('from') ?? 0) || 0;
  const page = usePage(queue, filter ? null : from, isStream);
  const found = useFound(queue, filter);
  const { answer, tools } = filter ? found : page;
  return (
    <>
      {!isStream && (filter || answer.value?.some(one => one.death)) && <Reasons queue={queue} filter={filter} />}
      <div class="bar wide-filter">
        <Filter label="Words, key:order.*, /amount<0" />
        <span class="muted quiet-text">Browsing does not affect messages.</span>
        <span class="end">{tools}</span>
      </div>
      <List queue={queue} answer={answer} isStream={isStream} />
    </>
  );
}

interface Census {
  groups: DeathGroup[];
  read: number;
  complete: boolean;
}

// Dead letters stand grouped by why they died. Counting reads the whole queue, so a long one is counted seldom.
function Reasons({ queue, filter }: { queue: QueueRow; filter: string }) {
  const path = apiPath('queues', queue.vhost, queue.name, 'reasons');
  const census = usePath<Census>(path, queue.messages > 10_000 ? 120_000 : 5000).answer.value.value;
  if (!census?.groups.length) return null;
  return (
    <div class="deaths">
      {census.groups.slice(0, isNarrow.value ? 2 : 4).map(group => (
        <button
          key={group.filter}
          type="button"
          aria-pressed={filter === group.filter}
          onClick={() => setQuery({ name: filter === group.filter ? null : group.filter, from: null }, 'push')}
        >
          <b>{printable(summaryOf(group.text) || deathWord(group.reason))}</b>
          <em>{count(group.count)}</em>
          <span>
            {neverArrived(group.reason) ? 'meant for' : 'from'} {shortened(group.queue, 40)}
            {group.handled > 0 && `, ${count(group.handled)} already handled`}
            {!census.complete && `, among the first ${count(census.read)}`}
          </span>
        </button>
      ))}
      {mayMove(queue) && (!census.complete || census.groups.some(group => group.handled !== group.count)) && (
        <Open
          kind="go"
          run={() => openSheet(<MoveSheet vhost={queue.vhost} queue={queue.name} way="back" filter={filter} />)}
        >
          Send back…
        </Open>
      )}
    </div>
  );
}

const pathOf = (queue: QueueRow) => apiPath('queues', queue.vhost, queue.name, 'messages');

interface Shown {
  answer: Polled<Message[]>;
  tools: preact.ComponentChildren;
}

// Follows a page of the queue as it is now; null: none.
function usePage(queue: QueueRow, wanted: number | null, isStream: boolean): Shown {
  const from = wanted ?? 0;
  const { answer } = usePath<Message[]>(
    wanted === null ? null : `${pathOf(queue)}?from=${from}&count=${pageSize}`,
    2000,
  );
  const messages = answer.value.value ?? [];
  const last = messages.at(-1);
  const hasMore = messages.length === pageSize && last !== undefined;
  return {
    answer: answer.value,
    tools: (
      <>
        {isStream && <FromOffset from={from} />}
        {from > 0 && (
          <button type="button" onClick={() => setQuery({ from: null })}>
            {isStream ? 'From the first' : 'The oldest'}
          </button>
        )}
        {hasMore && (
          <button type="button" onClick={() => setQuery({ from: `${last.place + 1}` }, 'push')}>
            Next {pageSize}
          </button>
        )}
      </>
    ),
  };
}

// A stream is read from where one likes.
function FromOffset({ from }: { from: number }) {
  return (
    <form
      class="inline"
      onSubmit={event => {
        event.preventDefault();
        const offset = Number(new FormData(event.currentTarget).get('offset'));
        setQuery({ from: offset > 0 ? `${offset + 1}` : null }, 'push');
      }}
    >
      <label>
        From offset <input name="offset" type="number" min="0" defaultValue={`${Math.max(0, from - 1)}`} />
      </label>
    </form>
  );
}

// Follows what a filter finds.
function useFound(queue: QueueRow, filter: string): Shown {
  const scanner = useScan(pathOf(queue), filter);
  const { found, read, isRunning, isDone, error } = scanner.state.value;
  const value = isRunning && found.length === 0 ? undefined : found;
  const answer: Polled<Message[]> = { value, at: read, error: error && { ...error, since: Date.now() } };
  return {
    answer,
    tools: (
      <>
        <span class="muted" role="status">
          {counted(found.length, 'match', 'matches')}
          {isDone ? ` in ${counted(read, 'message')}` : `; read ${count(read)} of ${count(queue.messages)}`}
        </span>
        {isRunning ? (
          <button type="button" onClick={scanner.stop}>
            Stop
          </button>
        ) : (
          !isDone && (
            <button type="button" onClick={scanner.goOn}>
              Search further
            </button>
          )
        )}
      </>
    ),
  };
}

interface ListProps {
  queue: QueueRow;
  answer: Polled<Message[]>;
  isStream: boolean;
}

function List({ queue, answer, isStream }: ListProps) {
  const [chosen, setChosen] = useState<Message | null>(null);
  const messages = answer.value ?? [];
  const list = useWhole<Message>(answer, { sort: '', name: '', textOf: () => '' });
  const filter = filterOf();
  useKey('Escape', 'close the message, or go back', () => {
    if (chosen) setChosen(null);
    else if (filter) setQuery({ name: null });
    else history.back();
  });
  const facts = (message: Message) => (
    <MessageFacts
      key={message.place}
      vhost={queue.vhost}
      queue={queue.name}
      message={message}
      mayMove={mayMove(queue)}
    />
  );
  useEffect(() => setChosen(null), [refreshCount.value]);
  const open = (message: Message) => {
    if (isNarrow.value) openSheet(<Sheet title={titleOf(message, isStream)}>{facts(message)}</Sheet>);
    else setChosen(message);
  };
  return (
    <div class={chosen ? 'beside' : 'alone'}>
      <Table
        label="Messages"
        columns={columnsOf(
          isStream,
          messages.some(one => one.death),
          messages.at(-1)?.place ?? 0,
        )}
        list={list}
        keyOf={one => `${one.place}`}
        open={open}
        isChosen={one => one.place === chosen?.place}
        sort=""
        onSort={() => {}}
        phone={one => ({
          title: shortened(actorLabel(one.death?.queue || one.routing_key) || origin(one), 34),
          figure: <span class="muted">{bytes(one.payload_bytes)}</span>,
          detail: <span class="mono">{bodyOf(one).line}</span>,
        })}
        empty={
          filter ? (
            <Empty title="Nothing matches">
              <button type="button" onClick={() => setQuery({ name: null, from: null })}>
                Clear the filter
              </button>
            </Empty>
          ) : (
            <Empty title={queue.messages > 0 ? 'No messages from this position on' : 'It is empty'}>
              <p>Messages that are published to it appear here.</p>
            </Empty>
          )
        }
      />
      {chosen && (
        <aside class="panel">
          <header>
            <h2>{titleOf(chosen, isStream)}</h2>
            <button type="button" class="quiet" aria-label="Close" onClick={() => setChosen(null)}>
              ×
            </button>
          </header>
          {facts(chosen)}
        </aside>
      )}
    </div>
  );
}

const titleOf = (message: Message, isStream: boolean) =>
  isStream ? `Offset ${count(message.place - 1)}` : `Message ${count(message.place)}`;
