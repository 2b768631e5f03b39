// Finds the runs of a workflow by attributes, state and time, and offers actions on all matches.

import { useState } from 'preact/hooks';
import { ask } from '../app/api';
import { address, go } from '../app/router';
import { isUtc } from '../app/settings';
import type { Count } from '../live/durable';
import { refresh, usePath } from '../live/polled';
import { attributesText, filterIn, queryOf, type RunFilter, searchLink, timeBounds } from '../live/run-filter';
import { Act, Open } from '../parts/act';
import { Choice, Input, textIn } from '../parts/form';
import { openSheet } from '../parts/sheet';
import { Answer, Empty, When } from '../parts/states';
import { say } from '../parts/toasts';
import { count, shortened } from '../parts/words';
import { Paging } from './actor-list';
import { maySend } from './actor-panel';
import { saveHistories } from './workflow-export';
import { NewJob, runCount } from './workflow-jobs';
import { chosenWorkflow, elapsed, PageTable, RunState, runLink, ViewBar } from './workflow-parts';

interface Found {
  runs: {
    name: string;
    state: string;
    started_at: number;
    ended_at: number | null;
    attributes: Record<string, string>;
  }[];
  next: string | null;
}

const states = ['running', 'compensating', 'failed', 'compensation_failed', 'cancelled', 'terminated', 'completed'];
const downloadedRunsMax = 1000;

export function Search() {
  const answer = usePath<{ workflows: { name: string }[] }>('/api/workflows', 60_000).answer.value;
  return (
    <>
      <ViewBar view="search" />
      <Answer of={answer}>
        {({ workflows }) => {
          const workflow = chosenWorkflow() || workflows[0]?.name;
          if (!workflow) return <Empty title="No workflow yet" />;
          const filter = filterIn(address.value.query, workflow);
          return (
            <>
              <FilterForm key={queryOf(filter) + isUtc.value} filter={filter} kinds={workflows.map(one => one.name)} />
              <Matches filter={filter} />
            </>
          );
        }}
      </Answer>
    </>
  );
}

/** Returns the value of a datetime-local field, in the chosen time zone. */
function fieldTime(at = Number.NaN): string | undefined {
  const offset = isUtc.value ? 0 : new Date(at).getTimezoneOffset() * 60_000;
  return new Date(at - offset).toJSON()?.slice(0, -1);
}

function search(fields: FormData): void {
  const values = fields.getAll('value');
  const pairs = fields
    .getAll('attribute')
    .map((name, at) => [`${name}`.trim(), `${values[at]}`])
    .filter(pair => pair.some(Boolean));
  const attributes = Object.fromEntries(pairs);
  if ('' in attributes || Object.keys(attributes).length < pairs.length) {
    say('Each value needs an attribute of its own', true);
    return;
  }
  const filter: RunFilter = {
    workflow: textIn(fields, 'workflow')!,
    states: textIn(fields, 'state')?.split(','),
    attributes,
  };
  for (const bound of timeBounds) {
    const text = textIn(fields, bound);
    if (text) filter[bound] = Date.parse(isUtc.value ? `${text}Z` : text);
  }
  if (searchLink(filter) === location.pathname + location.search) refresh();
  else go(searchLink(filter));
}

function FilterForm({ filter, kinds }: { filter: RunFilter; kinds: string[] }) {
  const given = Object.entries(filter.attributes ?? {});
  const [pairCount, setPairCount] = useState(given.length || 1);
  const [hasTimes, setHasTimes] = useState(timeBounds.some(bound => bound in filter));
  const state = filter.states?.join() ?? '';
  const options = Object.fromEntries(['', ...states, state].map(one => [one, one.replace('_', ' ') || 'any']));
  return (
    <form
      class="run-search"
      onSubmit={event => {
        event.preventDefault();
        search(new FormData(event.currentTarget));
      }}
    >
      <div class="pair">
        <Choice
          label="Workflow"
          name="workflow"
          initial={filter.workflow}
          options={[...new Set([...kinds, filter.workflow])]}
        />
        <Choice label="State" name="state" initial={state} options={options} />
        {Array.from({ length: pairCount }, (_, at) => [
          <Input key="name" label="Attribute" name="attribute" initial={given[at]?.[0]} />,
          <Input key="value" label="Value" name="value" initial={given[at]?.[1]} />,
        ])}
        {hasTimes &&
          timeBounds.map(bound => (
            <Input
              key={bound}
              type="datetime-local"
              label={bound.replace('_', ' ') + (isUtc.value ? ' (UTC)' : '')}
              name={bound}
              initial={fieldTime(filter[bound])}
            />
          ))}
      </div>
      <div class="acts">
        <button type="submit" class="go">
          Find runs
        </button>
        <button type="button" onClick={() => setPairCount(pairCount + 1)}>
          Add attribute
        </button>
        {!hasTimes && (
          <button type="button" onClick={() => setHasTimes(true)}>
            Add times
          </button>
        )}
      </div>
    </form>
  );
}

async function saveMatches(filter: RunFilter): Promise<string> {
  const names: string[] = [];
  let page: Found | undefined;
  do {
    page = await ask<Found>('GET', `/api/runs?${queryOf(filter, page?.next)}`);
    names.push(...page.runs.map(run => run.name));
    if (names.length > downloadedRunsMax)
      throw new Error(`More than ${count(downloadedRunsMax)} runs match. Use posthorn workflows export.`);
  } while (page.next);
  return saveHistories(filter.workflow, names);
}

function Matches({ filter }: { filter: RunFilter }) {
  const page = usePath<Found>(`/api/runs?${queryOf(filter, address.value.query.get('after'))}`, 5000).answer.value;
  // A count reads every match, so it is repeated less often.
  const total = usePath<Count>(`/api/runs/count?${queryOf(filter)}`, 30_000).answer.value.value;
  const mayMatch = !!(page.value?.runs.length || page.value?.next);
  return (
    <>
      <div class="bar">
        <b role="status">{total && runCount(total)}</b>
        <span class="end">
          {mayMatch && maySend() && <Open run={() => openSheet(<NewJob filter={filter} />)}>Act on all…</Open>}
          {mayMatch && <Act run={() => saveMatches(filter)}>Download histories</Act>}
          <Paging of={page.value} label="Next page" />
        </span>
      </div>
      <PageTable
        label="Matching runs"
        of={page}
        rows={page.value?.runs}
        columns={[
          {
            title: 'Run',
            width: 'minmax(120px, 3fr)',
            cell: row => <a href={runLink(row.name)}>{shortened(row.name)}</a>,
          },
          { title: 'State', width: '160px', cell: row => <RunState state={row.state} /> },
          { title: 'Started', width: '150px', isNumber: true, cell: row => <When at={row.started_at} /> },
          {
            title: 'Duration',
            width: '84px',
            isNumber: true,
            from: 700,
            cell: row => elapsed(row.started_at, row.ended_at),
          },
          { title: 'Attributes', width: 'minmax(0, 3fr)', cell: row => attributesText(row.attributes) },
        ]}
        keyOf={row => row.name}
        hrefOf={row => runLink(row.name)}
        phone={row => ({
          title: shortened(row.name, 34),
          figure: <RunState state={row.state} />,
          detail: attributesText(row.attributes) || <When at={row.started_at} />,
        })}
        empty={<Empty title={mayMatch ? 'No match yet: the search continues on the next page' : 'No run matches'} />}
      />
    </>
  );
}
