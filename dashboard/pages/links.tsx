// Which shovels and federation links run, and why is one down?

import { useState } from 'preact/hooks';
import { apiPath, ask } from '../app/api';
import { useOrder } from '../app/orders';
import { address, setQuery } from '../app/router';
import { chosenNode, nodeQuery } from '../app/scope';
import { isAdministrator, isPolicymaker, ownVhosts } from '../app/session';
import { briefError, endText, hasProblem, type Link } from '../live/links';
import { useWhole } from '../live/lists';
import { usePath, usePoll } from '../live/polled';
import { Open } from '../parts/act';
import { Fields } from '../parts/fields';
import { Filter, filterOf } from '../parts/filter';
import { LinkState } from '../parts/link-state';
import { Incomplete, onNode } from '../parts/node';
import { openSheet, Sheet } from '../parts/sheet';
import { Empty, When } from '../parts/states';
import { type Column, Table } from '../parts/table';
import { useVhostColumn } from '../parts/vhost';
import { count, printable, rate, shortened } from '../parts/words';
import { NewShovel, NewUpstream } from './link-forms';

type Named = Pick<Link, 'vhost' | 'name'>;

const keyOf = (one: Link): string => [one.vhost, one.name, one.kind === 'shovel' ? '' : one.id].join('\n');
const kindOf = (one: Link): string => one.kind.replace('_', ' ');
const wayOf = (one: Link): string => printable(`${endText(one, one.source)} → ${endText(one, one.destination)}`);
const lagOf = (one: Link): string => (one.lag === null ? '–' : count(one.lag));
const errorOf = (one: Link): string => printable(briefError(one));
const mayChange = ({ vhost }: Named): boolean =>
  isAdministrator.value || (isPolicymaker.value && ownVhosts.value.includes(vhost));

const columns: Column<Link>[] = [
  { title: 'Name', sort: 'name', width: 'minmax(90px, 1.3fr)', cell: one => shortened(one.name, 50) },
  {
    title: 'Kind',
    sort: 'kind',
    width: '70px',
    from: 900,
    cell: one => (one.kind === 'shovel' ? 'shovel' : 'federation'),
  },
  { title: 'From and to', width: 'minmax(140px, 4fr)', cell: wayOf },
  { title: 'State', sort: 'state', width: '80px', cell: one => <LinkState of={one} /> },
  { title: 'Rate/s', sort: 'rate', width: '60px', isNumber: true, cell: one => rate(one.rate) },
  { title: 'Lag', sort: 'lag', width: '70px', isNumber: true, cell: lagOf },
  {
    title: 'Last error',
    width: 'minmax(90px, 3fr)',
    from: 700,
    cell: one => <span class={hasProblem(one) ? '' : 'muted'}>{errorOf(one)}</span>,
  },
];

export function Links() {
  const vhostColumn = useVhostColumn<Link>();
  const sort = address.value.query.get('sort') ?? 'state';
  const name = filterOf();
  const [warnings, onWarnings] = useState<string[]>([]);
  const path = `/api/links?${nodeQuery.value}`;
  const answer = usePoll(signal => ask<Link[]>('GET', path, undefined, { signal, onWarnings }), path).answer.value;
  const list = useWhole<Link>(answer, { sort, name, textOf: one => `${one.name} ${one.state} ${wayOf(one)}` });
  const mayCreate = isPolicymaker.value && ownVhosts.value.length > 0;
  const newShovel = () => openSheet(<NewShovel />);
  const newUpstream = () => openSheet(<NewUpstream />);
  useOrder({ shovel: mayCreate && newShovel, upstream: mayCreate && newUpstream });
  const links = answer.value ?? [];
  const troubled = links.filter(hasProblem).length;
  return (
    <>
      <div class="bar">
        <h1>Shovels and federation</h1>
        <Filter label="Filter" matching={list.answer.value.value?.matching} total={answer.value?.length} />
        <span class="muted">
          {links.length > 0 && `${count(links.length)} in total`}
          {troubled > 0 && `, ${count(troubled)} down or blocked`}
        </span>
        {mayCreate && (
          <span class="end">
            <Open run={newShovel}>New shovel…</Open>
            <Open run={newUpstream}>New upstream…</Open>
          </span>
        )}
      </div>
      <Incomplete warnings={warnings} />
      {isPolicymaker.value && answer.value && warnings.length === 0 && chosenNode.value === null && (
        <IdleParameters links={links} />
      )}
      <Table
        label="Shovels and federation"
        columns={[columns[0]!, ...vhostColumn, ...columns.slice(1)]}
        list={list}
        keyOf={one => `${keyOf(one)}\n${one.node}`}
        open={one => openSheet(<Details first={one} />)}
        sort={sort}
        onSort={to => setQuery({ sort: to })}
        filter={name}
        onClear={() => setQuery({ name: null })}
        phone={one => ({
          title: shortened(one.name, 30),
          figure: <LinkState of={one} />,
          detail: (hasProblem(one) && errorOf(one)) || `${rate(one.rate)}/s, lag ${lagOf(one)}, ${wayOf(one)}`,
        })}
        empty={
          <Empty title="No shovel or upstream yet">
            <p>
              A shovel moves messages from one queue or exchange to another, here or on another broker. Federation feeds
              exchanges and queues from an upstream broker.
            </p>
          </Empty>
        }
      />
    </>
  );
}

/** Upstreams that no policy applies, and inactive parameters, have no link to list. */
function IdleParameters({ links }: { links: Link[] }) {
  const { value = [] } = usePath<(Named & { component: string; inactive?: boolean })[]>('/api/parameters', 10_000)
    .answer.value;
  const used = new Set(links.filter(one => one.kind !== 'shovel').map(one => `${one.vhost}\n${one.name}`));
  const idle = value.filter(
    one =>
      mayChange(one) &&
      (one.component === 'shovel'
        ? one.inactive
        : one.component === 'federation-upstream' && !used.has(`${one.vhost}\n${one.name}`)),
  );
  return (
    <>
      {idle.slice(0, 3).map(one => {
        const what = one.component === 'shovel' ? 'shovel' : 'upstream';
        return (
          <p key={`${what}\n${one.vhost}\n${one.name}`} class="hint">
            The {what} <b>{shortened(one.name, 30)}</b>
            {one.vhost !== '/' && ` in ${shortened(one.vhost, 30)}`}{' '}
            {one.inactive ? 'is inactive until its parameter is set again.' : 'feeds no exchange or queue yet.'}{' '}
            <Open run={() => openSheet(<Delete of={one} what={what} />)}>Delete…</Open>
          </p>
        );
      })}
      {idle.length > 3 && <p class="hint">And {idle.length - 3} more: see posthorn list_parameters.</p>}
    </>
  );
}

function Details({ first }: { first: Link }) {
  const { value = [first] } = usePath<Link[]>(apiPath('links', first.vhost)).answer.value;
  const link = value.find(one => keyOf(one) === keyOf(first));
  const title = shortened(first.name);
  if (!link) return <Sheet title={title}>No node reports it any more.</Sheet>;
  const what = link.kind === 'shovel' ? 'shovel' : 'upstream';
  return (
    <Sheet
      title={title}
      {...(mayChange(link) && { verb: 'Restart' })}
      isCareful
      isWide
      isReady={link.id !== ''}
      run={async () => {
        await ask('POST', apiPath('links', link.vhost, link.id, 'restart'));
        return `${title} was restarted`;
      }}
    >
      <p>
        <LinkState of={link} /> since <When at={link.since} />
        {link.node && onNode(link.node)}
      </p>
      {link.last_error && (
        <p class={hasProblem(link) ? 'fault' : 'muted'}>
          Last error, at <When at={link.last_error_at ?? 0} />: {printable(link.last_error)}
        </p>
      )}
      <Fields
        value={{
          Kind: kindOf(link),
          From: endText(link, link.source),
          To: endText(link, link.destination),
          ...(link.state === 'running' && { 'Exactly once': link.exactly_once ? 'yes' : 'no' }),
          Rate: `${rate(link.rate)}/s`,
          Lag: lagOf(link),
          Unconfirmed: count(link.pending),
          Forwarded: count(link.forwarded),
          Failures: count(link.failures),
        }}
      />
      {mayChange(link) && (
        <p>
          <Open kind="no" run={() => openSheet(<Delete of={link} what={what} />)}>
            Delete the {what}…
          </Open>
        </p>
      )}
    </Sheet>
  );
}

function Delete({ of: { vhost, name }, what }: { of: Named; what: 'shovel' | 'upstream' }) {
  return (
    <Sheet
      title={`Delete the ${what} ${shortened(name)}`}
      verb="Delete it"
      isDangerous
      run={async () => {
        await ask('DELETE', apiPath('parameters', what === 'shovel' ? what : 'federation-upstream', vhost, name));
        return `${shortened(name)} was deleted`;
      }}
    >
      <p>
        {what === 'shovel'
          ? 'It stops moving messages. A source queue keeps its backlog; the backlog from a source exchange is discarded.'
          : 'All federation links of this upstream stop. Messages that wait upstream for federated exchanges are discarded. Policies that name it are kept.'}
      </p>
    </Sheet>
  );
}
