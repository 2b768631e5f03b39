// One actor: why it fails, on which message, and what can be done.

import { useMemo } from 'preact/hooks';
import { apiPath, askExact } from '../app/api';
import { useKey } from '../app/keys';
import { link } from '../app/link';
import { useOrder } from '../app/orders';
import { isAdministrator, may } from '../app/session';
import { isNarrow } from '../app/settings';
import { bodyOf, type Message as MessageRow } from '../live/message';
import { activityOf } from '../live/names';
import { usePath, usePoll } from '../live/polled';
import type { Actor } from '../live/protocol';
import { useWatched, watchOne } from '../live/stores';
import { Act, Open } from '../parts/act';
import { LastFailure } from '../parts/failure';
import { Fields } from '../parts/fields';
import { kindOf, Shape } from '../parts/shapes';
import { openSheet, Sheet } from '../parts/sheet';
import { Loading, When } from '../parts/states';
import { bytes, count, counted, duration, micros, printable } from '../parts/words';
import { actorWant, type Followed } from '../picture/follow';
import {
  type Consumer,
  lastName,
  localPath,
  nodeOf,
  parentOf,
  type Supervisor,
  severityOf,
  type TreeActor,
} from '../picture/tree';
import { nameOf, placesOf, type Reason } from '../picture/troubles';
import { EditAndSend } from './message-details';
import { ParkSheet } from './park-sheet';
import { choose } from './supervision-address';
import { consumersOf, giveOrder, type Order, whyOff } from './supervision-orders';
import type { PastView } from './supervision-past';
import { TopicFacts } from './supervision-topic';
import { StartTrace, watchOfPath } from './trace-start';

interface Props {
  path: string;
  followed: Followed;
  reasons: Reason[];
  past: PastView;
}

export function Panel({ path, followed, reasons, past }: Props) {
  const watched = useWatched(() => watchOne<TreeActor>(actorWant(path)), path);
  const actor = watched.picture.value?.value;
  const error = watched.error.value;
  const local = localPath(path);
  const isLive = followed.tree.isLive(nodeOf(path));
  const failure = (past.failures.value ?? (isLive ? followed.failures : undefined))?.get(path);
  const reason = reasons.find(one => one.paths.includes(path) && !one.key.startsWith('restarts'));
  const isPast = past.at.value !== null;
  const severity = failure
    ? failure.state === 'failed'
      ? 'bad'
      : 'trying'
    : actor && !isPast && !error && severityOf(actor.state);
  return (
    <aside class="actor" aria-label={`Actor ${path}`}>
      <header>
        <h2>
          {severity ? <Shape kind={severity} /> : actor && <Shape kind={kindOf(actor.state)} />}
          <span class="name">
            {local === '/'
              ? 'The node'
              : `${actor?.consumer ? 'Consumer of ' : actor?.topic ? 'Topic ' : ''}${nameOf(path)}`}
          </span>
        </h2>
        <button type="button" class="quiet" aria-label="Close" onClick={() => choose(null)}>
          {isNarrow.value ? 'Back' : '×'}
        </button>
        <p class="path mono name">
          {printable(local)} <b>{placesOf([path])}</b>
        </p>
      </header>
      {severity && (
        <Why path={path} actor={actor} failure={failure} reason={reason} severity={severity} isPast={isPast} />
      )}
      {error && reason && !severity && <p class="why bad name">{printable(reason.text)}</p>}
      {!actor && !error && <Loading lines={5} />}
      {error && (
        <p class="muted">{error.status === 404 ? 'It no longer exists: it stopped or was deleted.' : error.reason}</p>
      )}
      {actor?.consumer && !error && <ConsumerFacts actor={actor} consumer={actor.consumer} />}
      {actor?.topic && !error && <TopicFacts topic={actor.topic} node={nodeOf(path)} />}
      {actor && !actor.consumer && !actor.topic && !error && (
        <>
          {!isPast && isAdministrator.value && <Orders path={path} actor={actor} followed={followed} />}
          {isPast && <p class="hint">The details below are current: the node records only starts and stops.</p>}
          <Message
            actor={actor}
            isFailing={!!severity}
            mayMend={!isPast && isAdministrator.value}
            alike={reason?.paths ?? [path]}
          />
          <Restarts actor={actor} parent={followed.tree.byPath.get(parentOf(path))} />
          <State path={local} />
          <Work actor={actor} isFailing={!!severity} />
        </>
      )}
    </aside>
  );
}

interface WhyProps {
  path: string;
  actor: Actor | undefined;
  failure: ReturnType<Followed['failures']['get']>;
  reason: Reason | undefined;
  severity: 'bad' | 'trying';
  isPast: boolean;
}

function Why({ path, actor, failure, reason, severity, isPast }: WhyProps) {
  const text = failure?.reason || actor?.last_failure?.reason || 'No reason given';
  const next = failure?.next_try_at ?? actor?.next_try_at;
  const times = failure?.count ?? 0;
  const since = failure?.first_at ?? 0;
  const durable = !isPast && actor?.path.startsWith('/actors/') && mailboxOf(actor.path)?.[1];
  const others = reason?.paths.filter(one => one !== path) ?? [];
  return (
    <section class={`why ${severity}`}>
      <strong class="name">{printable(text)}</strong>
      <p>
        {whatBefell(failure?.kind ?? actor?.last_failure?.kind)}
        {times > 1 ? ` ${counted(times, 'time')}` : ''}
        {since > 0 ? `, first ${duration(Date.now() - since)} ago` : ''}.{' '}
        {severity === 'bad'
          ? 'It is not restarted automatically.'
          : next
            ? `Next try ${next > Date.now() ? `in ${soon(next - Date.now())}` : 'now'}.`
            : 'It is being retried.'}
      </p>
      {durable && <LastFailure name={durable} />}
      {others.length > 0 && (
        <details>
          <summary>{counted(others.length, 'other fails', 'others fail')} for the same reason</summary>
          <ul>
            {others.slice(0, 50).map(one => (
              <li key={one}>
                <button type="button" class="link" onClick={() => choose(one)}>
                  {nameOf(one)}
                </button>{' '}
                <span class="muted">{placesOf([one])}</span>
              </li>
            ))}
            {others.length > 50 && <li class="muted">and {count(others.length - 50)} more</li>}
          </ul>
        </details>
      )}
    </section>
  );
}

const soon = (ms: number): string => (ms < 10_000 ? `${(ms / 1000).toFixed(1)} s` : duration(ms));

function whatBefell(kind: string | undefined): string {
  switch (kind) {
    case 'exception':
      return 'Its handler threw';
    case 'killed':
      return 'It was killed';
    case 'start_failed':
      return 'It could not start';
    case 'start_timeout':
      return 'It did not start in time';
    case 'overrun':
      return 'It was busy for too long';
    default:
      return 'It ended with an error';
  }
}

/** The virtual host and the queue that an actor's messages wait in; null: it has none that could be read. */
function mailboxOf(path: string): [string, string] | null {
  const queue = /^\/vhosts\/([^/]+)\/queues\/([^/]+)$/.exec(path);
  if (queue) return [readableRaw(queue[1]), readableRaw(queue[2])];
  const durable = /^\/actors\/([^/]+)\/([^/]+)$/.exec(path);
  return durable && durable[1] !== 'clients' ? ['/', `${readableRaw(durable[1])}/${readableRaw(durable[2])}`] : null;
}

const readableRaw = (name = ''): string => {
  try {
    return decodeURIComponent(name);
  } catch {
    return name;
  }
};

interface MessageProps {
  actor: Actor;
  isFailing: boolean;
  mayMend: boolean;
  /** The paths of all that fail for its reason. */
  alike: string[];
}

/** The message in front: the one that a failing actor is tried with again. */
function Message({ actor, isFailing, mayMend, alike }: MessageProps) {
  const box = mailboxOf(actor.path);
  const isWaiting = !!box && may('read', ...box) && (isFailing || (actor.mailbox_depth ?? 0) > 0);
  const from = actor.head ? `&from=${actor.head}` : '';
  const first = usePath<MessageRow[]>(
    isWaiting ? `${apiPath('queues', ...box, 'messages')}?count=1${from}` : null,
    2000,
  );
  const message = first.answer.value.value?.[0];
  const actors = alike.map(localPath).flatMap(path => (path.startsWith('/actors/') && mailboxOf(path)?.[1]) || []);
  const isMendable = isFailing && mayMend && actor.path.startsWith('/actors/') && !!message;
  const park = () => openSheet(<ParkSheet actors={actors} />);
  useOrder({ park: isMendable && park });
  if (!message) return null;
  const body = bodyOf(message);
  return (
    <section>
      <h3>
        <span>{isFailing ? 'The failing message' : 'The next message'}</span>
        <span>{bytes(message.payload_bytes)}</span>
      </h3>
      <p class="muted name">
        {printable(message.type_name ?? message.type) || 'without a type'}
        {message.exchange && `, from ${printable(message.exchange)}`}
        {message.routing_key && message.routing_key !== box?.[1] && `, key ${printable(message.routing_key)}`}
      </p>
      <pre>{body.text.slice(0, 2048)}</pre>
      {isMendable && box && (
        <div class="acts">
          <Open kind="go" run={park}>
            {actors.length > 1 ? `Park for all ${count(actors.length)}…` : 'Park…'}
          </Open>
          <EditAndSend vhost="/" queue={box[1]} message={message} way="again" />
        </div>
      )}
    </section>
  );
}

/** A budget as large as this is none. */
const unlimited = 2 ** 31;

function Restarts({ actor, parent }: { actor: Actor; parent: Supervisor | undefined }) {
  const isSupervisor = actor.strategy !== null;
  const budget = actor.rules?.budget as { restarts: number; period_ms: number } | null | undefined;
  const limit = isSupervisor ? actor.intensity : budget;
  const left = actor.restarts_left;
  if (!limit || limit.restarts >= unlimited || left === undefined || left === null || actor.strategy === 'dynamic')
    return null;
  const bars = Math.min(limit.restarts, 20);
  const shown = Math.ceil((left / limit.restarts) * bars);
  const isAlone = parent?.facts.strategy === 'dynamic';
  return (
    <section>
      <h3>
        <span>Restarts left</span>
        <span>
          {count(left)} of {count(limit.restarts)} in {duration(limit.period_ms)}
        </span>
      </h3>
      <p class={`fuse${left * 2 < limit.restarts ? ' low' : ''}`} aria-hidden="true">
        {Array.from({ length: bars }, (_, index) => (
          <i key={index} class={index < shown ? '' : 'out'} />
        ))}
      </p>
      <p class="muted">
        {!isSupervisor
          ? 'At 0, one more failure stops this actor permanently. Others are not affected.'
          : actor.path === '/'
            ? 'At 0, one more failure stops the node, which then restarts from its store.'
            : isAlone
              ? 'At 0, one more failure stops this supervisor permanently. Others are not affected.'
              : `At 0, one more failure stops this supervisor and escalates to ${!parent?.parent ? 'the root' : parent?.name}.`}
      </p>
    </section>
  );
}

interface Known {
  turns: number;
  schema_version: number;
  state: unknown;
}

/** Shows the state of a durable actor. */
function State({ path }: { path: string }) {
  const durable = /^\/actors\/([^/]+)\/([^/]+)$/.exec(path);
  const isDurable = durable !== null && durable[1] !== 'clients' && !activityOf(path);
  const name = isDurable ? `${readableRaw(durable[1])}/${readableRaw(durable[2])}` : '';
  const answer = usePoll<Known>(
    isDurable && may('read', '/', name)
      ? signal => askExact('GET', `/api/actors/state?${new URLSearchParams({ name })}`, undefined, { signal })
      : null,
    name,
    2000,
  );
  const known = answer.answer.value.value;
  if (!known) return null;
  return (
    <section>
      <h3>
        <span>Its state</span>
        <span>after {counted(known.turns, 'turn')}</span>
      </h3>
      {known.state === null ? (
        <p class="muted">Only a program that has its schema can read it.</p>
      ) : (
        <Fields value={known.state} />
      )}
    </section>
  );
}

const strategies: Record<string, string> = {
  one_for_one: 'that child restarts',
  one_for_all: 'all children restart',
  rest_for_one: 'it and all later children restart',
  dynamic: 'that child restarts',
};

const words: Record<string, string> = {
  backing_off: 'waiting to retry',
  failed: 'failed permanently',
};

function Work({ actor, isFailing }: { actor: Actor; isFailing: boolean }) {
  const service = actor.kind === 'worker' ? lastName(actor.path).split('@')[0] : '';
  const [vhost, partition] = (actor.kind === 'partition' && mailboxOf(actor.path)) || [];
  const topic = partition?.replace(/-\d+$/, '');
  const facts: [string, unknown][] = [
    [
      'is',
      isFailing && actor.state === 'running'
        ? 'running, but failing on this message'
        : (words[actor.state] ?? actor.state),
    ],
    ['kind', activityOf(actor.path) ? 'activity' : actor.kind.replaceAll('_', ' ')],
    ['service', service ? <a href={link('services', service)}>{service}</a> : null],
    ['topic', topic ? <a href={link('topics', vhost!, topic)}>{topic}</a> : null],
    ['since', actor.since ? <When at={actor.since} /> : null],
    ['children', actor.children === null ? null : count(actor.children)],
    ['when a child fails', actor.strategy ? (strategies[actor.strategy] ?? actor.strategy) : null],
    ['waiting', service || actor.mailbox_depth === null ? null : count(actor.mailbox_depth)],
    [service ? 'tasks' : 'handled', actor.handled === null ? null : count(actor.handled)],
    ['time per message', actor.processing_mean_us ? micros(actor.processing_mean_us) : null],
    ['busy for', actor.busy_for_us && actor.busy_for_us > 100_000 ? micros(actor.busy_for_us) : null],
    ['restarts', actor.restarts > 0 ? count(actor.restarts) : null],
    ['last failure', actor.last_failure ? <When at={actor.last_failure.at} /> : null],
  ];
  return <Facts title="Details" facts={facts} />;
}

function ConsumerFacts({ actor, consumer }: { actor: Actor; consumer: Consumer }) {
  const { vhost, queue } = consumer;
  const facts: [string, unknown][] = [
    ['is', actor.state === 'running' ? 'active' : 'waiting for the active consumer to leave'],
    ['queue', <a href={link('queues', vhost, queue)}>{printable(queue)}</a>],
    ['connection', <a href={link('connections', consumer.connection)}>{printable(consumer.client)}</a>],
    ['tag', printable(consumer.tag)],
    ['unacknowledged', count(actor.mailbox_depth ?? 0)],
    ['prefetch', consumer.prefetch ? count(consumer.prefetch) : 'unlimited'],
  ];
  return <Facts title="Consumer" facts={facts} />;
}

function Facts({ title, facts }: { title: string; facts: [string, unknown][] }) {
  return (
    <section>
      <h3>{title}</h3>
      <dl>
        {facts
          .filter(([, value]) => value !== null)
          .map(([name, value]) => (
            <div key={name}>
              <dt>{name}</dt>
              <dd>{value as string}</dd>
            </div>
          ))}
      </dl>
    </section>
  );
}

/** Restart and kill. What could hurt more than the actor itself asks first. */
function Orders({ path, actor, followed }: { path: string; actor: Actor; followed: Followed }) {
  const parent = followed.tree.byPath.get(parentOf(path));
  const who = `${nameOf(path)} ${placesOf([path])}`.trimEnd();
  const left = actor.strategy === null ? actor.restarts_left : parent?.facts.restarts_left;
  const questions = useMemo(
    () => ({ restart: questionOf('restart', actor, left), kill: questionOf('kill', actor, left) }),
    [actor.path, actor.strategy, left],
  );
  const give = (order: Order) => giveOrder(order, path, () => consumersOf(path));
  const ask = (order: Order, question: string) =>
    openSheet(
      <Sheet
        title={`${order === 'kill' ? 'Kill' : 'Restart'} ${who}?`}
        verb={`${order === 'kill' ? 'Kill' : 'Restart'} ${nameOf(actor.path)}`}
        isDangerous
        run={() => give(order)}
      >
        <p>{question}</p>
      </Sheet>,
    );
  useKey('r', 'restart what is selected', () => document.querySelector<HTMLElement>('.orders .restart')?.click());
  const byLink = (order: Order) =>
    !whyOff(order, actor) &&
    (() => ask(order, questions[order] ?? 'After the restart, it continues with its queued messages.'));
  useOrder({ restart: byLink('restart'), kill: byLink('kill') });
  return (
    <div class="orders">
      {(['restart', 'kill'] as const).map(order => {
        const off = whyOff(order, actor);
        const question = questions[order];
        const name = order === 'kill' ? 'Kill' : 'Restart';
        const kind = order === 'kill' ? 'no' : 'restart';
        if (off) {
          return (
            <span key={order} title={off}>
              <button type="button" disabled class={kind}>
                {name}
              </button>
            </span>
          );
        }
        return question ? (
          <Open key={order} kind={kind} run={() => ask(order, question)}>
            {name}…
          </Open>
        ) : (
          <Act key={order} kind={kind} run={() => give(order)}>
            {name}
          </Act>
        );
      })}
      <StartTrace watch={watchOfPath(actor.path)} />
      {whyOff('kill', actor) && <p class="hint">{whyOff('kill', actor)}</p>}
    </div>
  );
}

/** Gives the warning that comes before an order; null: it can be done at once. */
function questionOf(order: Order, actor: Actor, left: number | null | undefined): string | null {
  const name = lastName(actor.path);
  if (/^\/amqp\/connections\/[^/]+$/.test(actor.path)) {
    return 'The connection of this client is closed. Its unacknowledged messages are requeued.';
  }
  if (actor.kind === 'worker')
    return 'The connection of this worker is closed, and it connects again. Its open tasks run again.';
  if (order === 'kill' && left !== null && left !== undefined && left <= 1) {
    return `A kill counts as a failure, and ${left === 0 ? 'no restart is' : 'this is the last restart that is'} left: ${
      left === 0 ? 'it will not restart automatically' : 'one more failure stops it permanently'
    }.`;
  }
  if (actor.strategy !== null) {
    return order === 'kill'
      ? `Its ${counted(actor.children ?? 0, 'child keeps', 'children keep')} running, and the restarted supervisor takes over.`
      : `Its ${counted(actor.children ?? 0, 'child stops', 'children stop')} first, and ${actor.children === 1 ? 'restarts' : 'restart'} with it.`;
  }
  if (name === 'journal')
    return 'Publishers and consumers wait until it has restarted. Nothing that was confirmed is lost.';
  if (name === 'topology') return 'Declarations of queues, exchanges and bindings wait until it has restarted.';
  return null;
}
