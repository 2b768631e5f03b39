// The list of schedules, one schedule with its next and recent times, and the form that defines one.

import { useState } from 'preact/hooks';
import { apiPath, ask, reasonOf } from '../app/api';
import { postOnce } from '../app/keyed-post';
import { go } from '../app/router';
import { isAdministrator } from '../app/session';
import { keepDecimal } from '../live/exact-json';
import { usePath } from '../live/polled';
import { Act, Open } from '../parts/act';
import { Strip } from '../parts/figures';
import { Choice, Input, millisecondsIn, textIn } from '../parts/form';
import { openSheet, Sheet } from '../parts/sheet';
import { Answer, Empty, When } from '../parts/states';
import { count, counted, duration, printable, shortened } from '../parts/words';
import { Paging } from './actor-list';
import { lineOf } from './actor-panel';
import {
  checkUnused,
  ItemTitle,
  mayFor,
  PageTable,
  PauseAndDelete,
  paged,
  RunState,
  runLink,
  ViewBar,
  viewLink,
} from './workflow-parts';

interface Firing {
  time: number;
  at: number;
  manual: boolean;
  to?: string;
  outcome: string;
  reason?: string;
  count?: number;
}

interface Schedule {
  name: string;
  cron: string;
  time_zone: string;
  workflow?: string;
  to?: string;
  type?: string;
  /** It is missing for a user who may not read the target. */
  input?: unknown;
  time_field?: string;
  overlap: string;
  missed: string;
  grace: number;
  paused: boolean;
  next_times?: number[];
  recent?: Firing[];
  running: number;
  fired: number;
  skipped: number;
  missed_count: number;
  problem: string | null;
}

const overlaps: Record<string, string> = {
  queue: 'wait for its end',
  skip: 'skip this time',
  cancel: 'cancel it',
  allow: 'run both',
};
const catchUps: Record<string, string> = { latest: 'run the latest', all: 'run all', skip: 'skip them' };

const stateOf = (one: Schedule) => (one.paused ? 'paused' : one.problem ? 'failing' : 'active');
const timesOf = (one: Schedule) => printable(`${one.cron} in ${one.time_zone}`);
const targetOf = (one: Schedule) => shortened(one.workflow ?? `${one.type} to ${one.to}`);

const mayConfigure = (name: string) => isAdministrator.value || mayFor('configure', `posthorn.schedule/${name}`);
const mayRun = (one: Schedule) => isAdministrator.value || mayFor('write', one.to ?? `${one.workflow}/${one.name}`);

function inputIn(fields: FormData): unknown {
  try {
    return JSON.parse(textIn(fields, 'input') ?? '{}', (_name, value, context?: { source: string }) => {
      if (Number.isInteger(value) && !Number.isSafeInteger(value))
        throw new Error('a browser rounds integers of more than 53 bits, so use the command line');
      return keepDecimal(value, context?.source);
    });
  } catch (error) {
    throw new Error(`The input cannot be read as JSON: ${reasonOf(error)}`);
  }
}

function ScheduleForm({ old }: { old?: Schedule }) {
  const [target, setTarget] = useState(old?.to ? 'actor' : 'workflow');
  const save = async (fields: FormData) => {
    const name = old?.name ?? textIn(fields, 'name') ?? '';
    const path = apiPath('schedules', name);
    const texts = ['cron', 'time_zone', 'workflow', 'to', 'type', 'time_field', 'overlap', 'missed'];
    if (!old) await checkUnused(path);
    await ask('PUT', path, {
      ...Object.fromEntries(texts.map(field => [field, textIn(fields, field)])),
      input: inputIn(fields),
      grace: millisecondsIn(fields, 'grace'),
    });
    if (!old) go(viewLink('schedules', name));
    return `${shortened(name)} is saved`;
  };
  return (
    <Sheet title={old ? `Change ${shortened(old.name)}` : 'New schedule'} verb="Save the schedule" isWide run={save}>
      <div class="pair">
        {!old && <Input label="Name" name="name" required />}
        <Input
          label="Cron expression"
          name="cron"
          initial={old?.cron}
          placeholder="minute hour day month weekday"
          required
        />
        <Input label="Time zone" name="time_zone" initial={old?.time_zone} placeholder="UTC" />
      </div>
      <div class="pair">
        <Choice
          label="Action"
          name="target"
          initial={target}
          options={{ workflow: 'start a run', actor: 'send a message' }}
          onChange={setTarget}
        />
        {target === 'workflow' && <Input label="Workflow" name="workflow" initial={old?.workflow} required />}
        {target === 'actor' && (
          <>
            <Input label="Actor" name="to" initial={old?.to} placeholder="kind/id" required />
            <Input label="Message type" name="type" initial={old?.type} required />
          </>
        )}
      </div>
      <div class="pair">
        <Input label="Input, as JSON" name="input" initial={old && lineOf(old.input)} placeholder="{}" />
        <Input label="Field that gets the time (optional)" name="time_field" initial={old?.time_field} />
      </div>
      <div class="pair">
        <Choice label="If the last one still runs" name="overlap" initial={old?.overlap} options={overlaps} />
        <Choice label="If times were missed" name="missed" initial={old?.missed} options={catchUps} />
        <Input
          label="Missed after, in seconds"
          name="grace"
          type="number"
          initial={old && old.grace / 1000}
          placeholder="default"
        />
      </div>
    </Sheet>
  );
}

export function Schedules() {
  const page = usePath<{ schedules: Schedule[]; next: string | null }>(paged('/api/schedules'), 5000).answer.value;
  const hrefOf = (one: Schedule) => viewLink('schedules', one.name);
  return (
    <>
      <ViewBar view="schedules">
        <Paging of={page.value} label="Next page" />
        {mayConfigure('') && <Open run={() => openSheet(<ScheduleForm />)}>New schedule…</Open>}
      </ViewBar>
      <PageTable
        label="Schedules"
        of={page}
        rows={page.value?.schedules}
        columns={[
          {
            title: 'Schedule',
            width: 'minmax(100px, 1fr)',
            cell: one => <a href={hrefOf(one)}>{shortened(one.name)}</a>,
          },
          { title: 'State', width: '76px', cell: one => <RunState state={stateOf(one)} /> },
          { title: 'Times', width: 'minmax(0, 1.5fr)', cell: timesOf },
          { title: 'Target', width: 'minmax(0, 1fr)', from: 800, cell: targetOf },
          {
            title: 'Next',
            width: '170px',
            cell: one => !one.paused && one.next_times?.[0] && <When at={one.next_times[0]} />,
          },
          {
            title: 'Last',
            width: '100px',
            from: 640,
            cell: one => one.recent?.[0] && <RunState state={one.recent[0].outcome} />,
          },
        ]}
        keyOf={one => one.name}
        hrefOf={hrefOf}
        phone={one => ({
          title: shortened(one.name, 34),
          figure: <RunState state={stateOf(one)} />,
          detail: timesOf(one),
        })}
        empty={
          <Empty title="No schedules">
            <p>A schedule starts a run, or sends an actor a message, at the times of a cron expression.</p>
          </Empty>
        }
      />
    </>
  );
}

/** Shows a time on the schedule's clock, or in the chosen time zone if the browser does not know the schedule's. */
function ZonedTime({ at, of }: { at: number; of: Schedule }) {
  try {
    return (
      <>
        {new Date(at).toLocaleString(undefined, {
          timeZone: of.time_zone,
          dateStyle: 'medium',
          timeStyle: 'long',
          hourCycle: 'h23',
        })}
      </>
    );
  } catch {
    return <When at={at} />;
  }
}

function Times({ of }: { of: Schedule }) {
  const hrefOf = (to: string) =>
    of.workflow ? runLink(to) : `/actors?${new URLSearchParams({ name: to, actor: to })}`;
  const next = of.paused ? [] : (of.next_times ?? []);
  return (
    <>
      <section aria-label="Next times">
        <h2>Next times</h2>
        {next.length === 0 && <p class="muted">None{of.paused && ' while the schedule is paused'}.</p>}
        <ul class="firings">
          {next.map(at => (
            <li key={at}>
              <span>
                <ZonedTime at={at} of={of} />
              </span>
              <span class="muted">in {duration(at - Date.now())}</span>
            </li>
          ))}
        </ul>
      </section>
      <section aria-label="Recent times">
        <h2>Recent times</h2>
        {!of.recent?.length && <p class="muted">None yet.</p>}
        <ul class="firings">
          {of.recent?.map((one, index) => (
            <li key={index}>
              <span>
                <ZonedTime at={one.time} of={of} />
              </span>
              <RunState state={one.outcome} />
              {one.to && !/skipped|missed/.test(one.outcome) && <a href={hrefOf(one.to)}>{shortened(one.to)}</a>}
              <span class="muted">
                {printable(
                  [one.manual && 'by hand', one.count && counted(one.count, 'time'), one.reason]
                    .filter(Boolean)
                    .join(', '),
                )}
              </span>
            </li>
          ))}
        </ul>
      </section>
    </>
  );
}

export function SchedulePage({ name }: { name: string }) {
  const path = apiPath('schedules', name);
  const runNow = async () => {
    const { to, outcome, reason } = await postOnce<Firing>(`${path}/run`, {});
    return printable([to || name, outcome, reason].filter(Boolean).join(': '));
  };
  return (
    <Answer of={usePath<Schedule>(path, 2000).answer.value}>
      {one => (
        <div class="run item">
          <ItemTitle view="schedules" name={name} state={stateOf(one)} about={timesOf(one)}>
            {mayRun(one) && <Act run={runNow}>Run now</Act>}
            {mayRun(one) && mayConfigure(name) && (
              <>
                {'input' in one && <Open run={() => openSheet(<ScheduleForm old={one} />)}>Change…</Open>}
                <PauseAndDelete
                  view="schedules"
                  path={path}
                  of={one}
                  deletion="The schedule fires no more. The runs that it has started continue."
                />
              </>
            )}
          </ItemTitle>
          {one.problem && <p class="why">{printable(one.problem)}</p>}
          <Strip
            figures={{
              running: count(one.running),
              fired: count(one.fired),
              skipped: count(one.skipped),
              missed: count(one.missed_count),
            }}
          />
          <p>
            {one.workflow ? 'Starts' : 'Sends'} <b>{targetOf(one)}</b> with{' '}
            {'input' in one ? <code>{printable(lineOf(one.input))}</code> : 'an input that you may not read'}
            {one.time_field && (
              <>
                , and the time in <code>{printable(one.time_field)}</code>
              </>
            )}
            . If the last one still runs: {overlaps[one.overlap]}. If times were missed: {catchUps[one.missed]}.
          </p>
          <Times of={one} />
        </div>
      )}
    </Answer>
  );
}
