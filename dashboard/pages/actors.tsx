// What does this actor know?

import '../style/workflows.css';
import { address, setQuery } from '../app/router';
import { chosenNode } from '../app/scope';
import { isNarrow } from '../app/settings';
import {
  afterIn,
  type DurableActor,
  isInternal,
  type ListedActor,
  listInterval,
  noteAwakeActors,
  useActors,
  useFailures,
} from '../live/durable';
import { useWhole } from '../live/lists';
import { actorLabel } from '../live/names';
import { usePath } from '../live/polled';
import type { Failure } from '../live/protocol';
import { hello } from '../live/socket';
import { Open } from '../parts/act';
import { figureColumn } from '../parts/figures';
import { Filter, filterOf } from '../parts/filter';
import { HistoryCharts, Sparkline } from '../parts/history';
import { onNode, withNode } from '../parts/node';
import { Shape } from '../parts/shapes';
import { openSheet } from '../parts/sheet';
import { Command, Empty, When } from '../parts/states';
import { type Column, Table } from '../parts/table';
import { bytes, count, counted, shortened } from '../parts/words';
import { ForgetActors, mayForget } from './actor-forget';
import { Gaps, Paging } from './actor-list';
import { ActorMessage } from './actor-message';
import { ActorPanel, actorPath, maySend } from './actor-panel';
import { Shards } from './actor-shards';
import { KindList, KindStates } from './kind-states';

interface Kind {
  name: string;
  awake: number;
  waiting: number;
  turns: number;
  failures: number;
  workflow: boolean;
  /** A name that begins with % is that of a list. */
  indexes?: string[];
  /** In a cluster, these have the same figures for each node that leads some of its shards. */
  nodes?: { node: string }[];
}

function State({ actor, failure }: { actor: DurableActor; failure: Failure | undefined }) {
  const [kind, word] = failure
    ? failure.state === 'failed'
      ? (['bad', 'failed'] as const)
      : (['trying', 'retrying'] as const)
    : actor.awake
      ? (['running', 'awake'] as const)
      : (['asleep', 'asleep'] as const);
  return (
    <span class={failure ? '' : 'muted'}>
      <Shape kind={kind} word="" /> {word}
    </span>
  );
}

const figures: Column<DurableActor>[] = [
  figureColumn('Waiting', 'waiting', 64),
  {
    title: 'Last turn',
    sort: 'last_turn_at',
    width: '120px',
    isNumber: true,
    cell: row => row.last_turn_at && <When at={row.last_turn_at} />,
  },
  figureColumn('Failures', 'failures', 64),
  figureColumn('Stored', 'state_bytes', 64, bytes),
];

/** A kind's figures for the chosen node, or for all. */
function inChosenNode(kind: Kind): Kind[] {
  if (!chosenNode.value || !kind.nodes) return [kind];
  return kind.nodes.filter(one => one.node === chosenNode.value).map(one => ({ ...kind, ...one }));
}

export function Actors() {
  const { query } = address.value;
  const sort = query.get('sort') ?? '-waiting';
  const chosen = query.get('actor');
  const prefix = filterOf();
  const after = afterIn(prefix);
  const allKinds = usePath<Kind[]>('/api/actors/kinds', listInterval).answer.value.value ?? [];
  noteAwakeActors(allKinds.reduce((sum, one) => sum + one.awake, 0));
  const kinds = allKinds.flatMap(inChosenNode);
  const firstKind = kinds.find(one => !isInternal(one.name));
  const kindOf = (name: string) => allKinds.find(one => name.startsWith(`${one.name}/`));
  const kind = kindOf(prefix);
  const lists = kind?.indexes?.filter(one => one[0] === '%').map(one => one.slice(1)) ?? [];
  const parts = [
    'actors',
    lists.length > 0 && 'lists',
    kind && !kind.workflow && !isInternal(kind.name) && 'states',
    hello.value?.clustered && 'shards',
    'history',
  ].filter(one => typeof one === 'string');
  const part = (kind && parts.find(one => one === query.get('see'))) || 'actors';
  const indexes = part === 'lists' ? lists : (kind?.indexes?.filter(one => one[0] !== '%') ?? []);
  const index = indexes.find(one => one === query.get('index')) ?? indexes[0];
  const value = (index && query.get('value')) || '';
  // The node puts those in front that have most of it, wherever their names stand.
  const first = (!after && /^-(waiting|failures|last_turn_at)$/.exec(sort)?.[1]) || '';
  const found = useActors(part === 'actors' ? prefix : null, value ? { index: index!, value } : { first });
  const list = useWhole({ ...found, value: found.value?.actors }, { sort, name: '', textOf: row => row.name });
  const failureOf = useFailures();
  const stateOf = (row: DurableActor) => <State actor={row} failure={failureOf(actorPath(row.name))} />;
  const panel = chosen && (
    <ActorPanel key={chosen} name={chosen} failure={failureOf(actorPath(chosen))} isRun={!!kindOf(chosen)?.workflow} />
  );
  if (panel && isNarrow.value) return panel;
  const receiver = prefix.includes('/') ? prefix : `${firstKind?.name}/`;
  const shown = found.value?.actors.length ?? 0;
  // Forgetting takes all actors with the prefix, so it is offered only where the list does too.
  const isWholePrefix = prefix.includes('/') && !value && !chosenNode.value;
  return (
    <>
      <div class="bar">
        <h1>Durable actors</h1>
        <Filter label="Name prefix" />
        <span class="muted">
          {shown > 0 && (found.value?.next || after ? `${count(shown)} are shown` : counted(shown, 'actor'))}
        </span>
        <span class="end">
          <Paging of={found.value} />
          {shown > 0 && isWholePrefix && mayForget(prefix) && (
            <Open kind="no" run={() => openSheet(<ForgetActors name={prefix} isPrefix />)}>
              Forget these…
            </Open>
          )}
          {firstKind && !isInternal(prefix) && maySend() && (
            <>
              <Open run={() => openSheet(<ActorMessage to={receiver} />)}>New message…</Open>
              <Open run={() => openSheet(<ActorMessage to={receiver} asks />)}>New request…</Open>
            </>
          )}
        </span>
      </div>
      <Kinds all={kinds} prefix={prefix} />
      {kind && (
        <div class="bar">
          <div class="parts" role="tablist">
            {parts.map(one => (
              <button
                key={one}
                type="button"
                role="tab"
                aria-selected={one === part}
                onClick={() => setQuery({ see: one, after: null, value: null })}
              >
                {one}
              </button>
            ))}
          </div>
          {index && (part === 'actors' || part === 'lists') && (
            <Search
              key={kind.name + part + value}
              noun={part === 'lists' ? 'List' : 'Index'}
              indexes={indexes}
              index={index}
              value={value}
            />
          )}
        </div>
      )}
      <Gaps of={found.value} />
      {part === 'lists' && (
        <div class={chosen ? 'beside' : 'whole'}>
          <KindList kind={kind!.name} list={index!} value={value} />
          {panel}
        </div>
      )}
      {part === 'states' && <KindStates kind={kind!.name} />}
      {part === 'shards' && <Shards kind={kind!.name} />}
      {part === 'history' && <HistoryCharts of="kind" name={kind!.name} />}
      {part === 'actors' && (
        <div class={chosen ? 'beside' : 'whole'}>
          <div class="whole">
            <Table
              label="Durable actors"
              columns={[
                {
                  title: 'Name',
                  sort: 'name',
                  width: 'minmax(110px, 2fr)',
                  cell: row => shortened(actorLabel(row.name), 80),
                },
                { title: 'State', width: 'minmax(76px, 1fr)', cell: stateOf },
                ...withNode<ListedActor>(figures),
              ]}
              list={list}
              keyOf={row => row.name}
              open={row => setQuery({ actor: row.name }, chosen ? 'replace' : 'push')}
              isChosen={row => row.name === chosen}
              sort={sort}
              onSort={to => setQuery({ sort: to })}
              phone={row => ({
                title: shortened(actorLabel(row.name), 34),
                figure: row.waiting > 0 && `${count(row.waiting)} waiting`,
                detail: (
                  <>
                    {stateOf(row)}
                    {onNode(row.node)}
                  </>
                ),
              })}
              empty={
                value ? (
                  <Empty title={`No actor’s ${shortened(index!)} is “${shortened(value)}”`} />
                ) : (
                  <NoActor prefix={prefix} kind={allKinds.find(one => !isInternal(one.name))} />
                )
              }
            />
          </div>
          {panel}
        </div>
      )}
    </>
  );
}

function Search({ noun, indexes, index, value }: { noun: string; indexes: string[]; index: string; value: string }) {
  return (
    <form
      class="end search"
      onSubmit={event => {
        event.preventDefault();
        const fields = new FormData(event.currentTarget);
        setQuery({ index: `${fields.get('index')}`, value: `${fields.get('value')}`, after: null }, 'push');
      }}
    >
      <select
        name="index"
        aria-label={noun}
        value={index}
        onChange={event => setQuery({ index: event.currentTarget.value, value: null, after: null })}
      >
        {indexes.map(one => (
          <option key={one}>{one}</option>
        ))}
      </select>
      <input
        name="value"
        aria-label={`Value in the ${noun.toLowerCase()}`}
        placeholder="exact value"
        defaultValue={value}
      />
      <button type="submit">Find</button>
    </form>
  );
}

function Kinds({ all, prefix }: { all: Kind[]; prefix: string }) {
  return (
    <div class="kinds">
      {all.map(kind => (
        <button
          key={kind.name}
          type="button"
          aria-pressed={prefix.startsWith(`${kind.name}/`)}
          onClick={() =>
            setQuery({ name: prefix === `${kind.name}/` ? null : `${kind.name}/`, after: null, value: null })
          }
        >
          <b>{shortened(kind.name, 24)}</b>
          <span class="hint">
            {count(kind.awake)} awake{kind.waiting > 0 && `, ${count(kind.waiting)} waiting`}
          </span>
          <span class="hint">
            {counted(kind.turns, 'turn')}
            {kind.failures > 0 && `, ${count(kind.failures)} failed`}
          </span>
          <Sparkline of="kind" name={kind.name} />
        </button>
      ))}
    </div>
  );
}

function NoActor({ prefix, kind }: { prefix: string; kind: Kind | undefined }) {
  if (kind && chosenNode.value) return <Empty title={`No such actor runs on ${shortened(chosenNode.value)}`} />;
  return prefix ? (
    <Empty title={`No actor’s name begins with “${shortened(prefix)}”`}>
      <button type="button" onClick={() => setQuery({ name: null, after: null })}>
        Show all
      </button>
    </Empty>
  ) : (
    <Empty title="No durable actor yet">
      <p>
        {kind
          ? `A message to “${shortened(kind.name)}/1” creates one. Each kind handles these messages:`
          : 'Durable actors run in workers, or in programs that link libposthorn. To create a service:'}
      </p>
      <Command text={kind ? 'posthorn actors kinds' : 'posthorn new shop'} />
    </Empty>
  );
}
