// Selects the view of the page Workflows, and lists the runs of each workflow by state.

import '../style/workflows.css';
import { address, go, link, names, setQuery } from '../app/router';
import { type Count, inScope, type RunSummary, useActors } from '../live/durable';
import { useWhole } from '../live/lists';
import { type Polled, usePath } from '../live/polled';
import { Open } from '../parts/act';
import { Filter, filterOf } from '../parts/filter';
import { Sparkline } from '../parts/history';
import { withNode } from '../parts/node';
import { openSheet } from '../parts/sheet';
import { Answer, Empty, When } from '../parts/states';
import { Table } from '../parts/table';
import { printable, shortened } from '../parts/words';
import { atLeast, Gaps, Paging } from './actor-list';
import { maySend } from './actor-panel';
import { JobPage, Jobs } from './workflow-jobs';
import { LimitPage, Limits } from './workflow-limits';
import { elapsed, RunState, runLink, ViewBar } from './workflow-parts';
import { WorkflowRun } from './workflow-run';
import { SchedulePage, Schedules } from './workflow-schedules';
import { Search } from './workflow-search';
import { StartRun } from './workflow-sheets';

interface Workflow {
  name: string;
  runs: Record<string, Count>;
  stopped: { name: string; node: string; reason: string; since: number }[];
}

type Row = RunSummary & { name: string; node: string };

const states = ['running', 'stopped', 'compensating', 'failed', 'cancelled', 'completed'];
/** These have a tab only while there are such runs. */
const rareStates = ['compensation_failed', 'terminated'];

export function Workflows() {
  const [, kind, id] = names.value;
  const { path, query } = address.value;
  if (kind && id) return <WorkflowRun key={path} kind={kind} id={id} />;
  const item = query.get('item');
  switch (query.get('view')) {
    case 'search':
      return <Search />;
    case 'jobs':
      return item ? <JobPage name={item} /> : <Jobs />;
    case 'schedules':
      return item ? <SchedulePage name={item} /> : <Schedules />;
    case 'limits':
      return item ? <LimitPage name={item} /> : <Limits />;
    default:
      return <Kinds wanted={kind} />;
  }
}

function Kinds({ wanted }: { wanted: string | undefined }) {
  const answer = usePath<{ workflows: Workflow[] }>(inScope('/api/workflows'), 2000).answer.value;
  const all = answer.value?.workflows;
  const chosen = all?.find(one => !wanted || one.name === wanted);
  return (
    <>
      <ViewBar view="runs">
        {chosen && <Filter label="Run id prefix" />}
        {chosen && maySend() && <Open run={() => openSheet(<StartRun kind={chosen.name} />)}>Start a run…</Open>}
      </ViewBar>
      <div class="kinds">
        {all?.map(({ name, runs }) => (
          <button
            key={name}
            type="button"
            aria-pressed={name === chosen?.name}
            onClick={() => go(link('workflows', name))}
          >
            <b>{shortened(name, 24)}</b>
            <span class="hint">
              {atLeast(runs.running!)} running, {atLeast(runs.failed!)} failed
              {runs.stopped!.count > 0 && (
                <>
                  , <b class="fault">{atLeast(runs.stopped!)} stopped</b>
                </>
              )}
            </span>
            <Sparkline of="kind" name={name} />
          </button>
        ))}
      </div>
      <Answer of={answer}>
        {() =>
          chosen ? (
            <Runs workflow={chosen} summary={answer} />
          ) : (
            <Empty title={wanted ? `There is no workflow “${shortened(wanted)}”` : 'No workflow yet'}>
              <p>Workflows run in workers, or in programs that link libposthorn.</p>
            </Empty>
          )
        }
      </Answer>
    </>
  );
}

function Runs({ workflow, summary }: { workflow: Workflow; summary: Polled<unknown> }) {
  const { query } = address.value;
  const tabs = [...states, ...rareStates.filter(one => workflow.runs[one]?.count || one === query.get('state'))];
  const state = tabs.find(one => one === query.get('state'));
  const sort = query.get('sort') ?? '';
  const prefix = `${workflow.name}/${filterOf()}`;
  // The index of states has a stopped run as running, or not at all.
  const isStopped = state === 'stopped';
  const index = state === 'compensation_failed' ? 'problem' : 'state';
  const page = useActors(isStopped ? null : prefix, state ? { index, value: state } : {});
  const stopped = workflow.stopped.map(one => ({ ...one, state: 'stopped', started_at: null, failure: one.reason }));
  const listed = page.value?.actors.flatMap(({ name, node, run }) => {
    const stop = stopped.find(one => one.name === name);
    return run ? { name, node, ...run, failure: stop?.failure ?? run.failure } : (stop ?? []);
  });
  const list = useWhole<Row>(
    isStopped
      ? { at: summary.at, error: null, value: stopped.filter(one => one.name.startsWith(prefix)) }
      : { ...page, value: listed },
    { sort, name: prefix, textOf: row => row.name },
  );
  const hrefOf = (row: Row) => runLink(row.name);
  const took = (row: Row) => row.started_at && elapsed(row.started_at, row.ended_at);
  return (
    <>
      <div class="bar">
        <div class="parts states" role="tablist">
          {[undefined, ...tabs].map(one => (
            <button
              key={one}
              type="button"
              role="tab"
              aria-selected={one === state}
              onClick={() => setQuery({ state: one ?? null, after: null })}
            >
              {one?.replace('_', ' ') ?? 'all'}{' '}
              {one && workflow.runs[one] && (
                <b class={/stopped|_failed/.test(one) && workflow.runs[one].count ? 'fault' : ''}>
                  {atLeast(workflow.runs[one]!)}
                </b>
              )}
            </button>
          ))}
        </div>
        <span class="end">
          {isStopped && workflow.runs.stopped!.count > stopped.length && `The first ${stopped.length} are shown`}
          <Paging of={page.value} />
        </span>
      </div>
      <Gaps of={page.value} />
      <Table
        label="Runs"
        columns={[
          {
            title: 'Run',
            sort: 'name',
            width: 'minmax(120px, 4fr)',
            cell: row => <a href={hrefOf(row)}>{shortened(row.name)}</a>,
          },
          {
            title: 'State',
            sort: 'state',
            width: workflow.runs.compensation_failed?.count ? '160px' : '110px',
            cell: row => <RunState state={row.state} />,
          },
          ...withNode<Row>([
            {
              title: 'Started',
              sort: 'started_at',
              width: '116px',
              isNumber: true,
              cell: row => row.started_at && <When at={row.started_at} />,
            },
            { title: 'Duration', width: '84px', isNumber: true, cell: took },
            {
              title: 'Steps',
              sort: 'step_count',
              width: '44px',
              isNumber: true,
              from: 640,
              cell: row => row.step_count,
            },
            { title: 'Reason', width: 'minmax(0, 4fr)', cell: row => printable(row.failure ?? '') },
          ]),
        ]}
        list={list}
        keyOf={row => row.name}
        hrefOf={hrefOf}
        sort={sort}
        onSort={to => setQuery({ sort: to })}
        phone={row => ({
          title: shortened(row.name, 34),
          figure: <RunState state={row.state} />,
          detail: printable(row.failure ?? '') || took(row),
        })}
        empty={<Empty title={`No ${state?.replace('_', ' ') ?? ''} runs${filterOf() && ' with this prefix'}`} />}
      />
    </>
  );
}
