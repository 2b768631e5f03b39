// Where do messages flow, and where do they pile up?

import '../style/flow.css';
import { useMemo, useState } from 'preact/hooks';
import { ask } from '../app/api';
import { address, link, setQuery } from '../app/router';
import { chosenNode } from '../app/scope';
import { briefError, endText, hasProblem, type Link } from '../live/links';
import { usePoll } from '../live/polled';
import { Filter, filterOf } from '../parts/filter';
import { LinkState } from '../parts/link-state';
import { mqttSubscribers } from '../parts/queue-link';
import { Shape } from '../parts/shapes';
import { Answer, Empty } from '../parts/states';
import { count, counted, printable, rate, trend } from '../parts/words';
import { type Box, boxHeight, type Edge, layOut } from './flow-layout';
import { withLinks } from './flow-links';

interface FlowMap {
  boxes: Box[];
  edges: Edge[];
  starting: boolean;
  refresh_ms: number;
  notes: string[];
  /** The number of links that have no box. */
  omitted: number;
}

/** The heading of each role, and the word for a member of its groups. */
const roles = {
  publisher: ['Publishers', 'connection'],
  actor: ['Actors and activities', 'kind'],
  exchange: ['Exchanges', 'exchange'],
  topic: ['Topics', 'topic'],
  queue: ['Queues', 'queue'],
  consumer: ['Consumers', 'connection'],
  consumer_group: ['Consumer groups', 'consumer group'],
  worker: ['Workers', 'connection'],
} as const;

/** A column of the map has one word for each sort of its boxes. */
function headingOf(boxes: Box[]): string {
  const words = boxes.map(box => (box.activity ? 'activities' : `${box.role.split('_')[0]}s`));
  return [...new Set(words)]
    .sort()
    .join(', ')
    .replace(/./, first => first.toUpperCase());
}

const queryOf = (values: Record<string, string | null | undefined>) =>
  `?${new URLSearchParams(Object.entries(values).filter((entry): entry is [string, string] => !!entry[1]))}`;

const keyOf = (box: Box) => [box.role, box.vhost, box.name, box.pattern, box.link?.id, box.link?.node].join('\n');

function titleOf({ name, vhost, pattern, role, link: via }: Box): string {
  if (via) return printable(`${via.kind === 'shovel' ? 'Shovel' : 'Upstream'} ${name}`);
  if (pattern === '*') return `Other ${roles[role][0].toLowerCase()}`;
  const title = role === 'queue' && name === mqttSubscribers.name ? mqttSubscribers.title : name;
  return printable(pattern ?? (vhost === '/' ? title! : `${title} (${vhost})`));
}

function hrefOf({ role, name, vhost = '/', pattern, stream, service, processes, no_worker, link: via }: Box): string {
  if (via) return `/links${queryOf({ name })}`;
  if (name === mqttSubscribers.name && role === 'queue') return mqttSubscribers.href;
  if (name && role === 'queue') return link(stream ? 'streams' : 'queues', vhost, name);
  if (name && role === 'exchange') return link('exchanges', vhost, name);
  if (name && role === 'topic') return link('topics', vhost, name);
  if (name && role === 'consumer_group') return link('consumer-groups', vhost, name);
  if (name && role === 'worker')
    return service ? link('services', service) : processes ? '/supervision?at=/processes' : '/services';
  if (service && no_worker) return link('services', service);
  if (name && role === 'actor') return `/actors${queryOf({ name: `${name}/` })}`;
  return `/flow${queryOf({ role, name: name ?? pattern, view: address.value.query.get('view') })}`;
}

/**
 * A backlog is harmless if it is gone within a minute, or a few messages per queue, or delayed by an exchange.
 * A consumer group is always behind by the records since its last commit.
 */
const pilesUp = ({ role, waiting, growth, count: members, lag_ms = Infinity }: Box) =>
  lag_ms >= 15_000 &&
  role !== 'exchange' &&
  waiting + 60 * growth > 0 &&
  waiting >= Math.max(100, members * (growth < 0.5 ? 100 : 10));

const classOf = (box: Box): string =>
  `flow-box ${box.link?.state === 'down' || box.no_worker || box.processes_down ? 'link-down' : pilesUp(box) || box.link?.state === 'blocked' ? 'piles' : ''}`;

function waitingIn({ waiting, name, activity, stream, role }: Box): string {
  if (name && activity) return `${counted(waiting, 'call')} open`;
  return `${count(waiting)} ${(name && stream) || role === 'topic' || role === 'consumer_group' ? 'behind' : 'waiting'}`;
}

function troubleOf(box: Box): string {
  if (box.link) return hasProblem(box.link) ? printable(briefError(box.link)) : '';
  if (box.processes_down) return `${counted(box.processes_down, 'process', 'processes')} down`;
  if (box.role === 'worker' && !box.count && !box.processes) return 'disconnected';
  const isUnread = box.consumers === 0 && box.waiting > 0;
  const failures = box.failures! >= 0.05 && `${rate(box.failures!)} failures/s`;
  return [box.no_worker && 'no worker', trend(box.waiting, box.growth), isUnread && 'no consumer', failures]
    .filter(Boolean)
    .join(', ');
}

function aboutOf(box: Box): string {
  if (box.link) {
    const { source, destination } = box.link;
    return printable(
      box.role === 'publisher' ? `from ${endText(box.link, source)}` : `to ${endText(box.link, destination)}`,
    );
  }
  if (box.role === 'worker' && box.name) {
    if (box.count > 0) return `${counted(box.count, 'worker')} of ${box.service}`;
    return box.processes ? counted(box.processes, 'process', 'processes') : '';
  }
  if (box.role === 'topic' && box.name) return 'Kafka topic';
  if (box.role === 'consumer_group' && box.name) return counted(box.consumers!, 'member');
  const isClient = roles[box.role][1] === 'connection';
  if (box.count > 0 && (box.pattern || isClient)) return counted(box.count, roles[box.role][1]);
  if (box.name && box.activity) return 'activity';
  if (box.service) return `actors of ${box.service}`;
  return box.consumers ? counted(box.consumers, box.stream ? 'reader' : 'consumer') : '';
}

const perSecond = (edge: Edge) => (edge.rate > 0 && edge.rate < 0.05 ? '<0.1/s' : `${rate(edge.rate)}/s`);

function Facts({ box }: { box: Box }) {
  const trouble = troubleOf(box);
  const hasBacklog =
    box.waiting > 0 ||
    box.role === 'topic' ||
    (box.role === 'queue' && box.name !== mqttSubscribers.name) ||
    box.role === 'actor' ||
    box.role === 'consumer_group';
  return (
    <>
      {box.link && (
        <span>
          <LinkState of={box.link} />
          {box.link.state === 'running' && `, ${rate(box.link.rate)}/s`}
          {box.link.lag !== null && `, lag ${count(box.link.lag)}`}{' '}
        </span>
      )}
      {hasBacklog && (
        <span class="backlog">
          {pilesUp(box) && <Shape kind="trying" word="Piles up:" />} {waitingIn(box)}{' '}
        </span>
      )}
      <small>{box.pattern && trouble ? `${aboutOf(box)}, ${trouble}` : trouble || aboutOf(box)}</small>
    </>
  );
}

function Picture({ map: { boxes, edges, starting } }: { map: FlowMap }) {
  const [focus, setFocus] = useState('');
  const { width, height, places, lines } = useMemo(() => layOut(boxes, edges), [boxes]);
  const most = Math.max(1, ...edges.map(edge => edge.rate));
  const focused = boxes.findIndex(box => keyOf(box) === focus);
  const lookOf = ({ from, to, rate: traffic }: Edge) =>
    `${traffic === 0 ? 'idle' : pilesUp(boxes[to]!) ? 'piles' : ''} ${focused < 0 ? '' : from === focused || to === focused ? 'near' : 'far'}`;
  return (
    <div class="flow-map" style={{ height: `${height}px` }}>
      <svg viewBox={`0 0 100 ${height}`} preserveAspectRatio="none" aria-hidden="true">
        {lines.map(({ edge, path }) => (
          <path key={path} d={path} class={lookOf(edge)} stroke-width={1.2 + 8 * Math.sqrt(edge.rate / most)} />
        ))}
      </svg>
      {[...new Set(places.map(place => place.x))]
        .sort((a, b) => a - b)
        .map(x => {
          const members = [...boxes.keys()].filter(at => places[at]!.x === x);
          return (
            <section key={x}>
              <h3 style={{ left: `${x}%` }}>{headingOf(members.map(at => boxes[at]!))}</h3>
              {members
                .sort((a, b) => places[a]!.y - places[b]!.y)
                .map(at => {
                  const box = boxes[at]!;
                  const enter = () => setFocus(keyOf(box));
                  const leave = () => setFocus('');
                  return (
                    <a
                      key={keyOf(box)}
                      href={hrefOf(box)}
                      title={`${titleOf(box)}\n${[aboutOf(box), troubleOf(box)].join(' ')}`}
                      class={`${classOf(box)} ${box.pattern ? 'many' : ''}`}
                      style={{
                        left: `${places[at]!.x}%`,
                        top: `${places[at]!.y}px`,
                        width: `${width}%`,
                        height: `${boxHeight}px`,
                      }}
                      onPointerMove={enter}
                      onFocus={enter}
                      onPointerLeave={leave}
                      onBlur={leave}
                    >
                      <b>{titleOf(box)}</b> <Facts box={box} />
                      <i style={{ width: `${Math.min(100, 20 * Math.log10(1 + box.waiting))}%` }} />
                    </a>
                  );
                })}
            </section>
          );
        })}
      {lines.map(
        ({ edge, reply, path, x, y, isCovered, arrows }) =>
          !starting &&
          (edge.rate > 0 || boxes[edge.from]!.waiting > 0) && (
            <span
              key={path}
              class={`flow-rate ${lookOf(edge)} ${isCovered ? 'covered' : ''}`}
              style={{ left: `${x}%`, top: `${y}px` }}
              aria-hidden="true"
            >
              {arrows[0] + perSecond(edge) + (reply ? `\n${arrows[1]}${perSecond(reply)}` : '')}
            </span>
          ),
      )}
    </div>
  );
}

/** The same content as text, for phones and screen readers. The largest backlogs come first. */
function List({ map: { boxes, edges, starting } }: { map: FlowMap }) {
  const ways = (word: string, own: 'from' | 'to', other: 'from' | 'to', box: Box) =>
    edges
      .filter(edge => boxes[edge[own]] === box)
      .map(edge => (
        <li key={word + edge[other]}>
          {!starting && <b>{perSecond(edge)}</b>} {word} {titleOf(boxes[edge[other]]!)}
        </li>
      ));
  const sorted = [...boxes].sort(
    (a, b) => +pilesUp(b) * b.waiting - +pilesUp(a) * a.waiting || titleOf(a).localeCompare(titleOf(b)),
  );
  return (
    <div class="flow-list">
      {Object.entries(roles).map(([role, [heading]]) => {
        const members = sorted.filter(box => box.role === role);
        return (
          members.length > 0 && (
            <section key={role} aria-label={heading}>
              <h3>{heading}</h3>
              <ul>
                {members.map(box => (
                  <li key={keyOf(box)} class={classOf(box)}>
                    <a href={hrefOf(box)}>{titleOf(box)}</a> <Facts box={box} />
                    <ul>
                      {ways('from', 'to', 'from', box)}
                      {ways('to', 'from', 'to', box)}
                    </ul>
                  </li>
                ))}
              </ul>
            </section>
          )
        );
      })}
    </div>
  );
}

function Piles({ boxes }: { boxes: Box[] }) {
  const piles = boxes.filter(pilesUp).sort((a, b) => b.waiting - a.waiting);
  return (
    <div class="flow-piles">
      <h2>{piles.length > 0 ? 'Messages pile up in' : 'No messages pile up'}</h2>
      {piles.slice(0, 3).map(box => (
        <a key={keyOf(box)} href={hrefOf(box)} class="flow-box piles">
          <b>{titleOf(box)}</b> <Facts box={box} />
        </a>
      ))}
      {piles.length > 3 && `and ${piles.length - 3} more`}
    </div>
  );
}

/** A box of the map is too small for a whole error. */
function LinkProblems({ map: { boxes, omitted } }: { map: FlowMap }) {
  const troubled = new Map(boxes.filter(box => box.link && hasProblem(box.link)).map(box => [titleOf(box), box]));
  if (troubled.size + omitted === 0) return null;
  return (
    <div class="flow-piles">
      {[...troubled].slice(0, 3).map(([title, box]) => (
        <a key={title} href={hrefOf(box)} class={classOf(box)}>
          <b>{title}</b> <Facts box={box} />
        </a>
      ))}
      {omitted > 0 && <a href="/links">{counted(omitted, 'more shovel or upstream', 'more shovels or upstreams')}</a>}
    </div>
  );
}

/** The node says how often its map is renewed: less often if it is large. */
function useFlow(node: string | null, role: string | null, name: string) {
  const path = `/api/flow${queryOf({ node, role, name, roles: 'all' })}`;
  let last: FlowMap;
  let due = 0;
  const read = async (signal: AbortSignal) => {
    if (Date.now() >= due) {
      const [map, links] = await Promise.all([
        ask<Omit<FlowMap, 'omitted'>>('GET', path, undefined, { signal }),
        ask<Link[]>('GET', `/api/links${queryOf({ node })}`, undefined, { signal }),
      ]);
      last = { ...map, ...withLinks(map, links, name) };
      due = Date.now() + last.refresh_ms - 100;
    }
    return last;
  };
  return usePoll(read, path).answer.value;
}

export function Flow() {
  const { query } = address.value;
  const role = query.get('role');
  const name = filterOf();
  const view = query.get('view');
  const answer = useFlow(chosenNode.value, role, name);
  return (
    <div class={`flow ${view === 'list' ? 'as-list' : ''}`}>
      <div class="bar">
        <h1>Flow</h1>
        <Filter label={`Filter ${role ? `${role.replace('_', ' ')}s ` : ''}by name or pattern`} />
        {(role || name) && <a href={`/flow${queryOf({ view })}`}>Show everything</a>}
        <span class="muted" role="status">
          {answer.value?.starting && 'Measuring rates…'}
        </span>
        <fieldset class="choice" aria-label="View">
          {[null, 'list'].map(one => (
            <button key={one} type="button" aria-pressed={one === view} onClick={() => setQuery({ view: one })}>
              {one ? 'List' : 'Map'}
            </button>
          ))}
        </fieldset>
      </div>
      <Answer of={answer}>
        {map => (
          <>
            {map.notes.map(note => (
              <p key={note} class="stale">
                The {printable(note)}.
              </p>
            ))}
            {map.boxes.length > 0 ? (
              <>
                <Piles boxes={map.boxes} />
                <LinkProblems map={map} />
                <Picture map={map} />
                <List map={map} />
              </>
            ) : (
              <Empty title={role || name ? 'Nothing matches the filter' : 'No queues, actors or traffic yet'} />
            )}
          </>
        )}
      </Answer>
    </div>
  );
}
