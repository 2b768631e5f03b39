// One run of a workflow: what it waits for, the timeline of its steps, and the buttons that change it.

import { apiPath, ask } from '../app/api';
import { link } from '../app/link';
import { address, setQuery } from '../app/router';
import { isAdministrator, may } from '../app/session';
import { usePath } from '../live/polled';
import { Act, Open } from '../parts/act';
import { Strip } from '../parts/figures';
import { type Kind, Shape } from '../parts/shapes';
import { openSheet, Sheet } from '../parts/sheet';
import { Answer, Empty, When } from '../parts/states';
import { count, counted, duration, micros, printable, shortened } from '../parts/words';
import { ActorMessage } from './actor-message';
import { lineOf, maySend } from './actor-panel';

type Value = { type: string; body: unknown } | null;

interface Part {
  state: string;
  started_at: number;
  ended_at: number | null;
  input: Value;
  result: Value;
  failure: string | null;
}

interface Step extends Part {
  number: number;
  kind: string;
  name: string;
  due_at?: number | null;
  late_outcome?: string | null;
}

/** A leader of an older version leaves out the optional fields. */
interface Run extends Part {
  problem: string | null;
  retries: number;
  progress: Value;
  steps: Step[];
  next: number | null;
  execution?: string;
  step_count?: number;
  queued_signals?: number;
  waits_for?: Step[];
  failed_compensations?: Step[];
  unread_signals?: Value[];
}

interface Attempts {
  execution: string;
  step: number;
  failed: number;
  at: number;
  reason: string;
}

const shapes: Record<string, Kind> = {
  stopped: 'bad',
  failed: 'bad',
  timed_out: 'bad',
  compensation_failed: 'bad',
  compensating: 'trying',
  retrying: 'trying',
  completed: 'calm',
  done: 'calm',
};

const lateOutcomes: Record<string, string> = {
  pending: 'It is being cancelled, and may still be running.',
  done: 'It still succeeded.',
  unknown: 'Its outcome is unknown.',
  skipped: 'An operator has skipped it.',
  retried: 'A later step has retried it.',
};

export function RunState({ state }: { state: string }) {
  return (
    <span class="run-state">
      <Shape kind={shapes[state] ?? 'waiting'} word="" /> {state.replace('_', ' ')}
    </span>
  );
}

export const elapsed = (from: number, to?: number | null): string =>
  micros(Math.max(0, (to ?? Date.now()) - from) * 1000).replace('µ', 'm');

const titleOf = ({ kind, name }: Step): string =>
  `${kind.replace('_', ' ')} ${kind === 'sleep' ? elapsed(0, Number.parseInt(name, 10)) : shortened(name)}`;

/** Leaves out the values that are null. */
function Values({ of }: { of: Record<string, Value> }) {
  return (
    <dl class="values">
      {Object.entries(of).map(
        ([label, value]) =>
          value && (
            <div key={label}>
              <dt>{label}</dt>
              <dd>
                <code>
                  {value.type.replace('posthorn.result', '')}{' '}
                  {value.body === null ? '(null, too large or unreadable)' : printable(lineOf(value.body))}
                </code>
              </dd>
            </div>
          ),
      )}
    </dl>
  );
}

function Actions({ name, path, run }: { name: string; path: string; run: Run }) {
  const signal = run.waits_for?.find(step => step.kind === 'signal')?.name ?? '';
  const skippable = (run.state === 'compensating' ? run.waits_for : run.failed_compensations)?.[0];
  const retry = async () => {
    await ask('POST', `${path}/retry`, {});
    return `${shortened(name)} is being retried`;
  };
  const askToSkip = (step: Step) => {
    const skip = async () => {
      await ask('POST', `${path}/skip`, { step: step.number });
      return `Step ${step.number} is skipped`;
    };
    openSheet(
      <Sheet title={`Skip step ${step.number}: ${titleOf(step)}`} verb="Skip the step" isDangerous run={skip}>
        <p>The run goes on as if this step had ended. Check its effect, and undo by hand what is left.</p>
      </Sheet>,
    );
  };
  const askToEnd = (verb: string, done: string, effect: string) => {
    const end = async (fields: FormData) => {
      await ask('POST', `${path}/${verb.toLowerCase()}`, { reason: fields.get('reason') || null });
      return `${shortened(name)} is ${done}`;
    };
    openSheet(
      <Sheet title={`${verb} ${shortened(name)}`} verb={`${verb} the run`} isDangerous run={end}>
        <p>Its open steps are withdrawn, and {effect}. It cannot be retried.</p>
        <label class="field">
          <span>Reason (optional)</span>
          <input name="reason" autocomplete="off" />
        </label>
      </Sheet>,
    );
  };
  return (
    <div class="acts">
      {/failed|stopped/.test(run.state) && <Act run={retry}>Retry</Act>}
      {/running|stopped/.test(run.state) && (
        <>
          <Open run={() => openSheet(<ActorMessage to={name} signal={{ path, type: signal }} />)}>Signal…</Open>
          <Open kind="no" run={() => askToEnd('Cancel', 'being cancelled', 'its compensations run')}>
            Cancel…
          </Open>
        </>
      )}
      {skippable && run.state !== 'terminated' && <Open run={() => askToSkip(skippable)}>Skip…</Open>}
      {/running|stopped|compensat/.test(run.state) && (
        <Open kind="no" run={() => askToEnd('Terminate', 'terminated', 'no further compensation runs')}>
          Terminate…
        </Open>
      )}
    </div>
  );
}

function Steps({ run, attempts }: { run: Run; attempts: Attempts[] }) {
  const begin = run.steps[0]?.started_at ?? 0;
  const endOf = (step: Step) => step.ended_at ?? Math.max(step.started_at, Date.now());
  const span = Math.max(1, ...run.steps.map(step => endOf(step) - begin));
  const share = (ms: number) => `${(ms * 99) / span}%`;
  return (
    <ol class="steps" aria-label="Steps">
      {run.steps.map(step => {
        const tried = attempts.find(one => one.step === step.number && one.execution === run.execution);
        const state = tried && !step.ended_at ? 'retrying' : step.state;
        return (
          <li key={step.number} class={shapes[state]}>
            <b class="name">
              {step.number}. {titleOf(step)}
            </b>
            <RunState state={state} />
            <div class="meter">
              <i style={{ marginLeft: share(step.started_at - begin), width: share(endOf(step) - step.started_at) }} />
            </div>
            <span class="muted">
              <When at={step.started_at} />, {elapsed(step.started_at, step.ended_at)}
            </span>
            <div>
              <Values of={{ input: step.input, result: step.result }} />
              {tried && (tried.failed > 1 || step.state !== 'failed') && (
                <p class="attempts">
                  {counted(tried.failed, 'failed attempt')}, the last at <When at={tried.at} />:{' '}
                  {printable(tried.reason)}
                </p>
              )}
              {step.failure && <p class={shapes[state] ? 'fault' : 'muted'}>{printable(step.failure)}</p>}
              {lateOutcomes[step.late_outcome ?? ''] && <p>{lateOutcomes[step.late_outcome!]}</p>}
            </div>
          </li>
        );
      })}
    </ol>
  );
}

export function WorkflowRun({ kind, id }: { kind: string; id: string }) {
  const name = `${kind}/${id}`;
  const path = apiPath('workflows', kind, id);
  const mayRead = isAdministrator.value || may('read', '/', name);
  const after = Number(address.value.query.get('after')) || 0;
  const answer = usePath<Run>(mayRead ? `${path}?after=${after}` : null).answer.value;
  const attempts = usePath<{ attempts: Attempts[] }>(mayRead ? `${path}/attempts` : null, 2000).answer.value.value;
  const turnTo = (label: string, step: number) => (
    <button type="button" onClick={() => setQuery({ after: `${Math.max(0, step)}` }, 'push')}>
      {label}
    </button>
  );
  return (
    <div class="run">
      <div class="title">
        <div>
          <h1>
            <a href={link('workflows', kind)}>{shortened(kind)}</a>/{shortened(id, 80)}
          </h1>
          {answer.value && (
            <p>
              <RunState state={answer.value.state} />
              {answer.value.started_at && (
                <span class="muted">
                  , started at <When at={answer.value.started_at} />
                </span>
              )}
            </p>
          )}
        </div>
        {answer.value && maySend() && <Actions name={name} path={path} run={answer.value} />}
      </div>
      {mayRead ? (
        <Answer of={answer}>
          {run => (
            <>
              {(run.problem ?? run.failure) && (
                <p class="why">{printable([run.failure, run.problem].filter(Boolean).join('; '))}</p>
              )}
              {run.waits_for?.map(step => (
                <p key={step.number} class="waiting">
                  Waits for step {step.number}: <b>{titleOf(step)}</b>
                  {step.due_at &&
                    !step.ended_at &&
                    `, ${step.kind === 'sleep' ? 'ends' : 'times out'} in ${duration(step.due_at - Date.now())}`}
                </p>
              ))}
              <Strip
                figures={{
                  duration: run.started_at ? elapsed(run.started_at, run.ended_at) : '–',
                  steps: count(run.step_count ?? run.steps.length),
                  'retries of the run': count(run.retries),
                  'queued signals': count(run.queued_signals ?? 0),
                }}
              />
              <Values of={{ input: run.input, progress: run.progress, result: run.result }} />
              {run.unread_signals?.map((unread, n) => (
                <Values key={n} of={{ unread }} />
              ))}
              <Steps run={run} attempts={attempts?.attempts ?? []} />
              <div class="acts">
                {after > 0 && turnTo('Earlier steps', after - 100)}
                {run.next && turnTo('Later steps', run.next)}
                {run.next && run.step_count && turnTo('Last steps', run.step_count - 100)}
              </div>
            </>
          )}
        </Answer>
      ) : (
        <Empty title="You may not read this run">
          <p>You need the permission to read its name in the virtual host /.</p>
        </Empty>
      )}
    </div>
  );
}
