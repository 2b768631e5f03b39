// What does this actor know?

import { address, setQuery } from '../app/router';
import { isNarrow } from '../app/settings';
import { useWhole } from '../live/lists';
import { usePath } from '../live/polled';
import type { Failure } from '../live/protocol';
import { hello } from '../live/socket';
import { useWatched, watchRows } from '../live/stores';
import { Open } from '../parts/act';
import { figureColumn } from '../parts/figures';
import { Filter, filterOf } from '../parts/filter';
import { Shape } from '../parts/shapes';
import { openSheet } from '../parts/sheet';
import { Command, Empty, When } from '../parts/states';
import { type Column, Table } from '../parts/table';
import { bytes, count, counted, shortened } from '../parts/words';
import { ForgetActors, mayForget } from './actor-forget';
import { ActorMessage } from './actor-message';
import { ActorPanel, actorPath, type DurableActor, maySend } from './actor-panel';

interface Kind {
  name: string;
  awake: number;
  waiting: number;
  turns: number;
  failures: number;
}

const most = 500;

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

export function Actors() {
  const { query } = address.value;
  const sort = query.get('sort') ?? '-waiting';
  const chosen = query.get('actor');
  const prefix = filterOf();
  const after = query.get('after')?.startsWith(prefix) ? query.get('after')! : '';
  // The node puts those in front that have most of it, wherever their names stand.
  const first = (!after && /^-(waiting|failures|last_turn_at)$/.exec(sort)?.[1]) || '';
  const found = usePath<{ actors: DurableActor[]; next: string | null }>(
    `/api/actors/durable?${new URLSearchParams({ prefix, after, first, count: `${most}` })}`,
    2000,
  ).answer.value;
  const list = useWhole({ ...found, value: found.value?.actors }, { sort, name: '', textOf: row => row.name });
  const ofCluster = usePath<Kind[]>(hello.value?.clustered ? '/api/actors/kinds' : null, 2000).answer.value.value;
  const own = [
    ...(useWatched(() => watchRows<Kind>({ what: 'kinds' }), 'kinds').picture.value?.value.rows.values() ?? []),
  ];
  const kinds = ofCluster ?? own;
  const failures = useWatched(() => watchRows<Failure>({ what: 'failures' }), 'failures').picture.value?.value.rows;
  const stateOf = (row: DurableActor) => <State actor={row} failure={failures?.get(actorPath(row.name))} />;
  const panel = chosen && <ActorPanel key={chosen} name={chosen} failure={failures?.get(actorPath(chosen))} />;
  if (panel && isNarrow.value) return panel;
  const next = found.value?.next;
  const shown = found.value?.actors.length ?? 0;
  return (
    <>
      <div class="bar">
        <h1>Durable actors</h1>
        <Filter label="Name prefix" />
        <span class="muted">
          {shown > 0 && (next || after ? `${count(shown)} are shown` : counted(shown, 'actor'))}
        </span>
        <span class="end">
          {after && (
            <button type="button" onClick={() => setQuery({ after: null })}>
              First page
            </button>
          )}
          {next && (
            <button type="button" onClick={() => setQuery({ after: next }, 'push')}>
              Next {count(most)}
            </button>
          )}
          {shown > 0 && prefix.includes('/') && mayForget(prefix) && (
            <Open kind="no" run={() => openSheet(<ForgetActors name={prefix} isPrefix />)}>
              Forget these…
            </Open>
          )}
          {kinds[0] && maySend() && (
            <Open run={() => openSheet(<ActorMessage to={prefix.includes('/') ? prefix : `${kinds[0]?.name}/`} />)}>
              New message…
            </Open>
          )}
        </span>
      </div>
      <Kinds all={kinds} prefix={prefix} />
      <div class={chosen ? 'beside' : 'whole'}>
        <div class="whole">
          <Table
            label="Durable actors"
            columns={[
              { title: 'Name', sort: 'name', width: 'minmax(110px, 2fr)', cell: row => shortened(row.name, 80) },
              { title: 'State', width: 'minmax(76px, 1fr)', cell: stateOf },
              ...figures,
            ]}
            list={list}
            keyOf={row => row.name}
            open={row => setQuery({ actor: row.name }, chosen ? 'replace' : 'push')}
            isChosen={row => row.name === chosen}
            sort={sort}
            onSort={to => setQuery({ sort: to })}
            phone={row => ({
              title: shortened(row.name, 34),
              figure: row.waiting > 0 && `${count(row.waiting)} waiting`,
              detail: stateOf(row),
            })}
            empty={<NoActor prefix={prefix} kind={kinds[0]} />}
          />
        </div>
        {panel}
      </div>
    </>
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
          onClick={() => setQuery({ name: prefix === `${kind.name}/` ? null : `${kind.name}/`, after: null })}
        >
          <b>{shortened(kind.name, 24)}</b>
          <span class="hint">
            {count(kind.awake)} awake{kind.waiting > 0 && `, ${count(kind.waiting)} waiting`}
          </span>
          <span class="hint">
            {counted(kind.turns, 'turn')}
            {kind.failures > 0 && `, ${count(kind.failures)} failed`}
          </span>
        </button>
      ))}
    </div>
  );
}

function NoActor({ prefix, kind }: { prefix: string; kind: Kind | undefined }) {
  if (kind && hello.value?.clustered && !prefix.includes('/')) {
    return (
      <Empty title="Choose a kind">
        <p>Without one, this lists only the actors that run on {hello.value.node}.</p>
      </Empty>
    );
  }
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
          : 'Durable actors run in programs that link libposthorn, not in plain posthornd. To create such a program:'}
      </p>
      <Command text={kind ? 'posthorn actors kinds' : 'posthorn new shop'} />
    </Empty>
  );
}
