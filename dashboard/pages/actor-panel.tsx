// The inside of one durable actor: its state, its mailbox, its journal, its reminders and its timers.

import type { ComponentChildren } from 'preact';
import { useRef } from 'preact/hooks';
import { apiPath, askExact } from '../app/api';
import { link, setQuery } from '../app/router';
import { isAdministrator, may } from '../app/session';
import type { DurableActor } from '../live/durable';
import { isInternal } from '../live/durable';
import { bodyOf, type Message } from '../live/message';
import { activityOf, actorLabel } from '../live/names';
import { usePath, usePoll } from '../live/polled';
import type { Failure } from '../live/protocol';
import { Act, Open } from '../parts/act';
import { LastFailure } from '../parts/failure';
import { Fields } from '../parts/fields';
import { supervisionOf } from '../parts/problem';
import { openSheet } from '../parts/sheet';
import { Answer, When } from '../parts/states';
import { bytes, count, counted, duration, printable, shortened } from '../parts/words';
import { ForgetActors, mayForget } from './actor-forget';
import { ActorMessage } from './actor-message';
import { StateActions } from './state-edit';
import { giveOrder } from './supervision-orders';
import { StartTrace } from './trace-start';

interface Timer {
  name: string;
  type: string;
  body: unknown;
  due_at: number;
  period_ms: number;
}

interface Inside extends DurableActor {
  schema_version: number;
  state: unknown;
  state_event: number;
  last_event: number;
  /** Null: its kind keeps no journal. */
  events: { number: number; type: string; body: unknown }[] | null;
  reminders: Timer[];
  timers: Timer[];
}

/** The name of a durable actor has no character that a path would escape. */
export const actorPath = (name: string): string => `/actors/${name}`;
export const maySend = (): boolean => may('write', '/', 'amq.default');

/** The spaces let a long line break between its fields. */
export const lineOf = (body: unknown): string => JSON.stringify(body, null, 1).replace(/\n */g, ' ');

const eventsAtOnce = 20;

interface Props {
  name: string;
  failure: Failure | undefined;
  isRun: boolean;
}

export function ActorPanel({ name, failure, isRun }: Props) {
  const mayRead = isAdministrator.value || may('read', '/', name);
  const before = useRef(0);
  const poll = usePoll(
    mayRead
      ? signal =>
          askExact<Inside>(
            'GET',
            `/api/actors/inside?name=${encodeURIComponent(name)}${before.current ? `&events_before=${before.current}` : ''}`,
            undefined,
            { signal },
          )
      : null,
    name,
  );
  const turnTo = (number: number, words: string) => (
    <button
      type="button"
      class="link"
      onClick={() => {
        before.current = number;
        poll.again();
      }}
    >
      {words}
    </button>
  );
  return (
    <section class="panel" aria-label="The actor">
      <header>
        <h2>{shortened(actorLabel(name), 80)}</h2>
        <button type="button" class="quiet" aria-label="Close" onClick={() => setQuery({ actor: null })}>
          ×
        </button>
      </header>
      {failure && (
        <div class="why">
          <b>{printable(failure.reason)}</b>
          <p>
            {counted(failure.count, 'time')} since <When at={failure.first_at} />
          </p>
          <LastFailure name={name} />
        </div>
      )}
      {isRun && <a href={link('workflows', ...name.split('/'))}>See the steps of this run</a>}
      <Orders name={name} mayRead={mayRead} isAwake={!!poll.answer.value.value?.awake} />
      {mayRead ? (
        <Answer of={poll.answer.value}>
          {inside => (
            <>
              {!activityOf(name) && (
                <Part
                  title="Stored state"
                  aside={`version ${inside.schema_version}, ${bytes(inside.state_bytes ?? 0)}`}
                >
                  {inside.state === null ? (
                    <p class="muted">This program lacks its schema, or it is larger than 1 MiB.</p>
                  ) : (
                    <Fields value={inside.state} />
                  )}
                  {inside.state_event < inside.last_event && (
                    <p class="hint">
                      This is the state after event {count(inside.state_event)} of {count(inside.last_event)}.
                    </p>
                  )}
                  {!isRun && !inside.events && !isInternal(name) && <StateActions name={name} />}
                </Part>
              )}
              <Mailbox name={name} waiting={inside.waiting} />
              <Timers title="Reminders" all={inside.reminders} />
              <Timers title="Timers" all={inside.timers} />
              <Part
                title="Event journal"
                aside={inside.events ? counted(inside.last_event, 'event') : 'not kept for this kind'}
              >
                {inside.events?.map(one => (
                  <Entry key={one.number} title={one.type} aside={count(one.number)} body={lineOf(one.body)} />
                ))}
                {inside.events &&
                  inside.events.length < eventsAtOnce &&
                  (inside.events.at(-1)?.number ?? inside.last_event + 1) > 1 && (
                    <p class="hint">Older events were applied to the state and removed from the journal.</p>
                  )}
                <div class="acts">
                  {before.current > 0 && turnTo(0, 'The newest')}
                  {(inside.events?.[eventsAtOnce - 1]?.number ?? 0) > 1 &&
                    turnTo(inside.events!.at(-1)!.number, 'Older ones')}
                </div>
              </Part>
            </>
          )}
        </Answer>
      ) : (
        <p class="muted">To see its state, you need the permission to read its name in the virtual host /.</p>
      )}
    </section>
  );
}

function Orders({ name, mayRead, isAwake }: { name: string; mayRead: boolean; isAwake: boolean }) {
  const path = actorPath(name);
  const order = (what: 'restart' | 'kill', word: string, kind = '') =>
    isAwake ? (
      <Act kind={kind} run={() => giveOrder(what, path, async () => null)}>
        {word}
      </Act>
    ) : (
      <button type="button" class={kind} disabled>
        {word}
      </button>
    );
  return (
    <>
      <div class="acts">
        {maySend() && !isInternal(name) && <Open run={() => openSheet(<ActorMessage to={name} />)}>Send…</Open>}
        {maySend() && !isInternal(name) && mayRead && (
          <Open run={() => openSheet(<ActorMessage to={name} asks />)}>Ask…</Open>
        )}
        <StartTrace watch={{ vhost: '/', queue: name }} />
        {isAdministrator.value && order('restart', 'Restart')}
        {isAdministrator.value && order('kill', 'Kill', 'no')}
        {mayForget(name) && (
          <Open kind="no" run={() => openSheet(<ForgetActors name={name} />)}>
            Forget…
          </Open>
        )}
      </div>
      {mayRead && (
        <p class="hint">
          {isAwake ? (
            <>
              It is awake; see it in <a href={supervisionOf(path)}>Supervision</a>.
            </>
          ) : (
            'It is asleep, and wakes when it has a message that can run.'
          )}
        </p>
      )}
    </>
  );
}

function Part({ title, aside, children }: { title: string; aside: ComponentChildren; children: ComponentChildren }) {
  return (
    <section aria-label={title}>
      <h3>
        <span>{title}</span>
        <span>{aside}</span>
      </h3>
      {children}
    </section>
  );
}

function Entry({ title, aside, body }: { title: string; aside: ComponentChildren; body: string }) {
  return (
    <div class="entry">
      <span class="name">{shortened(title)}</span>
      <span class="muted">{aside}</span>
      <code class="muted name">{shortened(body, 400)}</code>
    </div>
  );
}

function Mailbox({ name, waiting }: { name: string; waiting: number }) {
  const first = usePath<Message[]>(waiting > 0 ? `${apiPath('queues', '/', name, 'messages')}?count=5` : null, 2000);
  return (
    <Part
      title="Mailbox"
      aside={waiting > 0 ? <a href={link('queues', '/', name)}>{count(waiting)} waiting</a> : 'empty'}
    >
      {first.answer.value.value?.map(one => (
        <Entry
          key={one.place}
          title={one.type_name ?? one.type}
          aside={`position ${count(one.place)}`}
          body={bodyOf(one).line}
        />
      ))}
    </Part>
  );
}

const timersAtOnce = 100;

function Timers({ title, all }: { title: string; all: Timer[] }) {
  return (
    <Part title={title} aside={all.length === timersAtOnce ? `the first ${timersAtOnce}` : all.length || 'none'}>
      {all.map(one => (
        <Entry
          key={one.name}
          title={one.name}
          aside={
            <>
              <When at={one.due_at} />
              {one.period_ms > 0 && `, every ${one.period_ms < 1000 ? `${one.period_ms} ms` : duration(one.period_ms)}`}
            </>
          }
          body={`${one.type} ${lineOf(one.body)}`}
        />
      ))}
    </Part>
  );
}
