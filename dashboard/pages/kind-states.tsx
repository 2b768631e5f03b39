// The tabs of a kind for its stored states and its lists.

import { askExact } from '../app/api';
import { address, setQuery } from '../app/router';
import { pageSize } from '../live/durable';
import { usePath, usePoll } from '../live/polled';
import { Open } from '../parts/act';
import { openSheet } from '../parts/sheet';
import { Answer, Empty } from '../parts/states';
import { count, counted, printable, shortened } from '../parts/words';
import { mayForget } from './actor-forget';
import { Paging } from './actor-list';
import { lineOf } from './actor-panel';
import { ImportStates } from './state-import';
import { Sweep } from './state-sweep';
import { Summary } from './topic-parts';

export function KindStates({ kind }: { kind: string }) {
  // A count reads every actor of the kind.
  const counts = usePath<{ count: number; versions: Record<string, number> }>(
    `/api/states/count?kind=${encodeURIComponent(kind)}`,
    60_000,
  ).answer.value;
  // The list of kinds does not say which are activities.
  if (counts.error?.status === 400) return <Empty title="No stored states">{printable(counts.error.reason)}</Empty>;
  return (
    <Answer of={counts}>
      {({ count: total, versions }) => (
        <div class="kind-states">
          <div class="acts">
            <Open run={() => openSheet(<Sweep kind={kind} operation="export" />)}>Export…</Open>
            {mayForget(`${kind}/`) && (
              <>
                <Open run={() => openSheet(<ImportStates />)}>Import…</Open>
                <Open run={() => openSheet(<Sweep kind={kind} operation="migrate" />)}>Migrate…</Open>
                <Open run={() => openSheet(<Sweep kind={kind} operation="republish" />)}>Republish…</Open>
              </>
            )}
          </div>
          <Summary
            titles={['Stored version', 'Actors']}
            rows={Object.entries(versions).map(([version, actors]) => [version, count(actors)])}
          />
          <p class="hint">{counted(total, 'actor')} in all. The counts are updated once a minute.</p>
        </div>
      )}
    </Answer>
  );
}

interface ListPage {
  rows: { id: string; sort: number; row: unknown }[];
  next: string | null;
  is_rebuilding: boolean;
  omitted: number;
}

export function KindList({ kind, list, value }: { kind: string; list: string; value: string }) {
  const { query } = address.value;
  const descending = query.has('descending');
  const path = `/api/states/list?${Object.entries({
    kind,
    list,
    value,
    descending,
    count: pageSize,
    after: query.get('after') ?? '',
  })
    .map(([name, text]) => `${name}=${encodeURIComponent(text)}`)
    .join('&')}`;
  const page = usePoll(signal => askExact<ListPage>('GET', path, undefined, { signal }), path, 5000).answer.value;
  return (
    <div class="kind-list">
      <div class="bar">
        <label class="check">
          <input
            type="checkbox"
            checked={descending}
            onChange={() => setQuery({ descending: descending ? null : '1', after: null })}
          />
          Highest sort key first
        </label>
        <span class="end">
          <Paging of={page.value} />
        </span>
      </div>
      <Answer of={page}>
        {({ rows, is_rebuilding, omitted }) => (
          <>
            {(is_rebuilding || omitted > 0) && (
              <p class="gaps" role="status">
                {is_rebuilding && 'This list is being rebuilt. '}
                {omitted > 0 && `The list omits ${counted(omitted, 'actor')} whose code failed.`}
              </p>
            )}
            <Summary
              titles={['Actor', 'Row', 'Sort key']}
              rows={rows.map(({ id, sort, row }) => [
                <button
                  key={id}
                  type="button"
                  class="link"
                  onClick={() => setQuery({ actor: `${kind}/${id}` }, 'push')}
                >
                  {shortened(id)}
                </button>,
                row !== null && <code key={id}>{printable(lineOf(row))}</code>,
                lineOf(sort),
              ])}
            />
            {rows.length === 0 && (
              <Empty
                title={`${shortened(list)} has no actor with ${value ? `the value “${shortened(value)}”` : 'an empty value'}`}
              >
                <p>A page of a list shows the actors that have one value.</p>
              </Empty>
            )}
          </>
        )}
      </Answer>
    </div>
  );
}
