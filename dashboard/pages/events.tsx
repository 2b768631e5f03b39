// What happened at 03:07?

import { ask } from '../app/api';
import { useOrder } from '../app/orders';
import { address, go, setQuery } from '../app/router';
import { isAdministrator } from '../app/session';
import { isUtc } from '../app/settings';
import { type NodeEvent as Event, eventKey, eventsKept, useEvents } from '../live/events';
import { useWhole } from '../live/lists';
import { actorLabel } from '../live/names';
import { usePath } from '../live/polled';
import { hello } from '../live/socket';
import { Open } from '../parts/act';
import { saveFile } from '../parts/download';
import { Filter, filterOf } from '../parts/filter';
import { Incomplete, nodeFirst, onNode, withNode } from '../parts/node';
import { actorName, supervisionOf } from '../parts/problem';
import { type Kind, Shape } from '../parts/shapes';
import { openSheet, Sheet } from '../parts/sheet';
import { Empty, When } from '../parts/states';
import { type Column, Table } from '../parts/table';
import { count, counted, printable, shortened } from '../parts/words';

const words: Record<string, [string, Kind]> = {
  started: ['started', 'running'],
  restarted: ['restarted', 'running'],
  stopped: ['stopped', 'stopped'],
  failed: ['failed', 'trying'],
  start_failed: ['did not start', 'trying'],
  overran: ['was stuck in a handler', 'trying'],
  escalated: ['escalated', 'bad'],
  gave_up: ['failed permanently', 'bad'],
  node_started: ['node started', 'running'],
  node_stopped: ['node stopped', 'stopped'],
  node_down: ['node down', 'bad'],
  node_up: ['node back', 'running'],
  no_majority: ['no majority', 'bad'],
  majority_back: ['majority back', 'running'],
  bin_erased: ['trash erased', 'bad'],
  groups_dropped: ['consumer groups dropped', 'bad'],
  alarm_raised: ['alarm raised', 'bad'],
  alarm_cleared: ['alarm cleared', 'running'],
  login_refused: ['login refused', 'trying'],
  signed_in: ['signed in', 'running'],
  action: ['action', 'running'],
  action_refused: ['action refused', 'trying'],
  state_replaced: ['state replaced', 'running'],
  settings: ['settings', 'running'],
};
const wordOf = (kind: string): [string, Kind] => words[kind] ?? [kind, 'stopped'];

const columns: Column<Event>[] = [
  { title: 'Time', sort: 'at', width: '136px', cell: one => <When at={one.at} /> },
  {
    title: 'What',
    sort: 'kind',
    width: '140px',
    cell: one => (
      <>
        <Shape kind={wordOf(one.kind)[1]} word="" /> {wordOf(one.kind)[0]}
      </>
    ),
  },
  {
    title: 'Where',
    sort: 'path',
    width: 'minmax(140px, 2fr)',
    cell: one => <span class="mono">{shortened(actorLabel(one.path), 80)}</span>,
  },
  { title: 'Reason', width: 'minmax(140px, 2fr)', cell: one => <span class="muted">{printable(one.reason)}</span> },
  {
    title: 'Times',
    sort: 'count',
    width: '64px',
    isNumber: true,
    cell: one => <span class={(one.count ?? 1) > 1 ? '' : 'muted'}>{count(one.count ?? 1)}</span>,
  },
];

const isOfActor = (one: Event) => one.path.startsWith('/');
const momentOf = (name: string) => Math.max(0, Math.round(Number(address.value.query.get(name)))) || 0;

/** One end of the time that is shown. The address has it in milliseconds, so that it means the same in every time zone. */
function Moment({ name }: { name: 'from' | 'to' }) {
  const at = momentOf(name);
  const shown = new Date(at - (isUtc.value ? 0 : new Date(at).getTimezoneOffset() * 60_000));
  return (
    <label class="check muted moment">
      {name}
      <input
        key={`${isUtc.value}`}
        type="datetime-local"
        defaultValue={at ? shown.toJSON()?.slice(0, 16) : ''}
        onChange={event => {
          const typed = Date.parse(event.currentTarget.value + (isUtc.value ? 'Z' : ''));
          setQuery({ [name]: typed > 0 ? `${typed + (name === 'to' ? 59_999 : 0)}` : null });
        }}
      />
    </label>
  );
}

function open(one: Event): void {
  if (isOfActor(one)) go(`${supervisionOf((hello.value?.clustered ? `${one.node}:` : '') + one.path)}&time=${one.at}`);
  else
    openSheet(
      <Sheet title={`Event: ${wordOf(one.kind)[0]}`}>
        <p class="mono name">{printable(one.path)}</p>
        <p class="name">{printable(one.reason)}</p>
        <p class="muted">
          {counted(one.count ?? 1, 'time')}
          {onNode(one.node)}, last at <When at={one.at} />
        </p>
      </Sheet>,
    );
}

export function Events() {
  const sort = address.value.query.get('sort') ?? '-at';
  const name = filterOf();
  const { answer, warnings } = useEvents('/api/events', 2000, momentOf('from'), momentOf('to'));
  const list = useWhole<Event>(answer.value, {
    sort,
    name,
    textOf: one => `${one.path} ${wordOf(one.kind)[0]} ${one.reason}${onNode(one.node)}`,
  });
  useOrder({ drill: isAdministrator.value && (() => openSheet(<Drill />)) });
  const slice = list.answer.value.value;
  return (
    <>
      <div class="bar">
        <h1>Events</h1>
        <Filter label="Filter by path, word or reason" matching={slice?.matching} total={slice?.total} />
        <span class="end">
          {slice && slice.matching > 0 && (
            <button type="button" onClick={() => save([...slice.rows.values()])}>
              Save as JSON lines
            </button>
          )}
          {isAdministrator.value && <Open run={() => openSheet(<Drill />)}>Drill…</Open>}
        </span>
      </div>
      <div class="bar">
        <Moment name="from" />
        <Moment name="to" />
        <span class="muted">{answer.value.value && inShort(answer.value.value)}</span>
      </div>
      <Incomplete warnings={warnings.value} />
      <Table
        label="Events"
        columns={[columns[0]!, ...withNode(columns.slice(1), 'minmax(60px, 0.5fr)')]}
        list={list}
        keyOf={eventKey}
        open={open}
        sort={sort}
        onSort={to => setQuery({ sort: to })}
        filter={name}
        onClear={() => setQuery({ name: null })}
        phone={one => ({
          title: isOfActor(one)
            ? `${actorName(one.path)} ${wordOf(one.kind)[0]}`
            : `${wordOf(one.kind)[0]}: ${printable(one.path)}`,
          figure: (
            <span class="muted">
              <When at={one.at} />
            </span>
          ),
          detail: nodeFirst(one.node) + printable(one.reason || one.path),
        })}
        empty={
          <Empty title="No events in this period">
            <p>
              Each node keeps its last {count(eventsKept)} events. <a href="/events">Show all of them</a>
            </p>
          </Empty>
        }
      />
    </>
  );
}

function inShort(events: Event[]): string {
  const troubles = events.filter(one => ['bad', 'trying'].includes(wordOf(one.kind)[1])).length;
  return `${counted(events.length, 'event')}, ${troubles ? count(troubles) : 'none'} about problems.`;
}

function save(events: Event[]): void {
  const lines = events.map(one => `${JSON.stringify(one)}\n`);
  saveFile('events.jsonl', lines);
}

function Drill() {
  const totals = usePath<{ object_totals: { connections: number } }>('/api/overview?columns=object_totals', 5000).answer
    .value.value?.object_totals;
  return (
    <Sheet
      title="Drill: block publishers"
      verb="Start the drill"
      isDangerous
      run={async fields => {
        await ask('POST', `/api/alarms/${fields.get('resource')}/raise`);
        return 'Publishers are blocked. End the drill on the overview';
      }}
    >
      <p>
        All publishers{totals && ` among ${counted(totals.connections, 'connection')}`} are blocked until you end the
        drill on the overview. Use this to test how your programs react. No messages are lost.
      </p>
      <label class="field">
        <span>Alarm to simulate</span>
        <select name="resource">
          <option>memory</option>
          <option>disk</option>
        </select>
      </label>
    </Sheet>
  );
}
