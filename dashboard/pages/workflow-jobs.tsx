// Jobs cancel, terminate, retry or signal all runs that match a search. This file has their form, list and progress.

import { useState } from 'preact/hooks';
import { apiPath, ask } from '../app/api';
import { postOnce } from '../app/keyed-post';
import { go } from '../app/router';
import { isUtc } from '../app/settings';
import type { Count } from '../live/durable';
import { usePlan } from '../live/plan';
import { usePath } from '../live/polled';
import { filterText, queryOf, type RunFilter, searchLink } from '../live/run-filter';
import { Act } from '../parts/act';
import { Strip } from '../parts/figures';
import { Choice, Input, textIn } from '../parts/form';
import { Sheet } from '../parts/sheet';
import { Answer, Empty, When } from '../parts/states';
import { count, counted, printable, shortened, time } from '../parts/words';
import { Paging } from './actor-list';
import { useKinds, useMessage } from './message-form';
import { elapsed, ItemTitle, PageTable, paged, RunState, runLink, ViewBar, viewLink } from './workflow-parts';

interface Job {
  id: string;
  action: string;
  filter: RunFilter;
  reason?: string;
  signal?: { type: string };
  user: string;
  state: string;
  matched: number;
  done: number;
  refused: number;
  unanswered: number;
  refusals?: { reason: string; count: number; runs: string[] }[];
  problem: string | null;
  created_at: number;
  ended_at: number | null;
}

const effects: Record<string, string> = {
  Retry: 'Failed and stopped runs continue.',
  Signal: 'Each open run receives the signal.',
  Cancel: 'Open runs clean up and compensate. They cannot be retried.',
  Terminate: 'Open runs end without clean-up or compensations. They cannot be retried.',
};

export const runCount = (total: Count): string => (total.exact ? '' : 'at least ') + counted(total.count, 'run');

export function NewJob({ filter }: { filter: RunFilter }) {
  const [action, setAction] = useState('Retry');
  const forms = useKinds().value?.find(one => one.name === filter.workflow);
  const signal = useMessage(forms, forms?.signals ?? []);
  const path = `/api/runs/count?${queryOf(filter)}`;
  const { value: total, fault } = usePlan(() => ask<Count & { at: number }>('GET', path), path);
  const endsRuns = action === 'Cancel' || action === 'Terminate';
  const create = async (fields: FormData) => {
    const job = await postOnce<Job>('/api/jobs', {
      action: action.toLowerCase(),
      // The job leaves out the runs that have started since the count that the user has confirmed.
      filter: { ...filter, started_before: Math.min(filter.started_before ?? Infinity, total!.at + 1) },
      reason: textIn(fields, 'reason'),
      signal: action === 'Signal' ? signal.read() : undefined,
    });
    go(viewLink('jobs', job.id));
    return '';
  };
  return (
    <Sheet
      title="Act on all matches"
      verb={`${action} ${total ? runCount(total) : ''}`}
      isDangerous={endsRuns}
      isCareful
      isReady={!!total}
      run={create}
    >
      <p class="name">
        The job covers all <b>{filterText(filter, isUtc.value)}</b>.
      </p>
      <Choice
        label="Action"
        name="action"
        options={Object.keys(effects).filter(one => one !== 'Signal' || signal.type)}
        onChange={setAction}
      />
      <p>{effects[action]}</p>
      {endsRuns && <Input label="Reason (optional)" name="reason" />}
      {action === 'Signal' && (
        <>
          {signal.choice}
          {signal.inputs}
        </>
      )}
      {fault && (
        <p class="fault" role="alert">
          {fault}
        </p>
      )}
    </Sheet>
  );
}

const handled = (job: Job) => job.done + job.refused + job.unanswered;
const actionOf = (job: Job) => (job.signal ? `signal ${shortened(job.signal.type)} to` : job.action);
const taskOf = (job: Job) => `${actionOf(job)} ${filterText(job.filter, isUtc.value)}`;
const progressOf = (job: Job) => `${count(job.done)} of ${count(job.matched)}`;

export function Jobs() {
  const page = usePath<{ jobs: Job[]; next: string | null }>(paged('/api/jobs'), 2000).answer.value;
  const hrefOf = (job: Job) => viewLink('jobs', job.id);
  return (
    <>
      <ViewBar view="jobs">
        <Paging of={page.value} label="Next page" />
      </ViewBar>
      <PageTable
        label="Jobs"
        of={page}
        rows={page.value?.jobs}
        columns={[
          { title: 'Job', width: 'minmax(120px, 1fr)', cell: job => <a href={hrefOf(job)}>{taskOf(job)}</a> },
          { title: 'State', width: '90px', cell: job => <RunState state={job.state} /> },
          { title: 'Done', width: '130px', isNumber: true, cell: progressOf },
          { title: 'Created', width: '150px', isNumber: true, from: 640, cell: job => <When at={job.created_at} /> },
          { title: 'User', width: '90px', from: 800, cell: job => shortened(job.user) },
        ]}
        keyOf={job => job.id}
        hrefOf={hrefOf}
        phone={job => ({
          title: taskOf(job),
          figure: <RunState state={job.state} />,
          detail: `${progressOf(job)} done`,
        })}
        empty={
          <Empty title="No jobs">
            <p>
              A job cancels, terminates, retries or signals all runs that a <a href={viewLink('search')}>search</a>{' '}
              finds.
            </p>
          </Empty>
        }
      />
    </>
  );
}

export function JobPage({ name }: { name: string }) {
  const path = apiPath('jobs', name);
  const stop = () => ask('POST', `${path}/stop`, {}).then(() => 'The job is stopped');
  return (
    <Answer of={usePath<Job>(path).answer.value}>
      {job => (
        <div class="run item">
          <ItemTitle
            view="jobs"
            name={name}
            state={job.state}
            about={`created by ${shortened(job.user)} at ${time(job.created_at, isUtc.value)}`}
          >
            {/counting|running/.test(job.state) && (
              <Act kind="no" run={stop}>
                Stop
              </Act>
            )}
          </ItemTitle>
          {job.problem && <p class="why">{printable(job.problem)}</p>}
          <p>
            Task: {actionOf(job)} <a href={searchLink(job.filter)}>{filterText(job.filter, isUtc.value)}</a>.
            {job.reason && ` Reason: ${printable(job.reason)}`}
          </p>
          <progress aria-label="Progress" value={job.state === 'done' ? 1 : handled(job) / (job.matched || 1)} />
          <Strip
            figures={{
              matched: count(job.matched),
              done: count(job.done),
              refused: count(job.refused),
              unanswered: count(job.unanswered),
              duration: elapsed(job.created_at, job.ended_at),
            }}
          />
          {job.refusals?.map(refusal => (
            <section key={refusal.reason}>
              <h2>
                {counted(refusal.count, 'run')}: {printable(refusal.reason)}
              </h2>
              <p class="acts">
                {refusal.runs.map(run => (
                  <a key={run} href={runLink(run)}>
                    {shortened(run)}
                  </a>
                ))}
                {refusal.count > refusal.runs.length && '…'}
              </p>
            </section>
          ))}
        </div>
      )}
    </Answer>
  );
}
