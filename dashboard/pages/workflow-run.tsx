// One run of a workflow: what it waits for, the timeline of its steps, and the buttons that change it.

import { apiPath, ask, askExact } from '../app/api';
import { link } from '../app/link';
import { address, setQuery } from '../app/router';
import { isAdministrator, may } from '../app/session';
import { isUtc } from '../app/settings';
import { usePath, usePoll } from '../live/polled';
import { attributesText, searchLink } from '../live/run-filter';
import { Act, Open } from '../parts/act';
import { Failure } from '../parts/failure';
import { Strip } from '../parts/figures';
import { openSheet, Sheet } from '../parts/sheet';
import { Answer, Empty, When } from '../parts/states';
import { count, counted, duration, printable, shortened, time } from '../parts/words';
import { lineOf, maySend } from './actor-panel';
import { useKinds } from './message-form';
import { saveHistories } from './workflow-export';
import { LinkOfRun, type RunLink, RunLinks } from './workflow-links';
import { Outputs } from './workflow-outputs';
import { elapsed, RunState, shapes } from './workflow-parts';
import { ResetRun, RunMessage } from './workflow-sheets';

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
  link?: RunLink;
  due_at?: number | null;
  late_outcome?: string | null;
  until?: number;
  answers?: number;
  options?: Record<string, string | number>;
  heartbeat?: { at: number; attempt: number; progress: unknown };
}

interface Run extends Part {
  problem: string | null;
  retries: number;
  progress: Value;
  steps: Step[];
  next: number | null;
  links: RunLink[];
  links_complete: boolean;
  execution: string;
  step_count: number;
  queued_signals: number;
  waits_for: Step[];
  failed_compensations: Step[];
  unread_signals: Value[];
  open_updates: number;
  resets: number;
  cleaning_up: boolean;
  attributes: Record<string, string>;
  outputs?: string[];
}

interface Attempts {
  execution: string;
  step: number;
  failed: number;
  at: number;
  reason: string;
}

const lateOutcomes: Record<string, string> = {
  pending: 'It is being cancelled, and may still be running.',
  done: 'It still succeeded.',
  unknown: 'Its outcome is unknown.',
  skipped: 'An operator has skipped it.',
  retried: 'A later step has retried it.',
};

/** The late outcome of a step `on_failure` is that of an undo which has not waited for a failure of the run. */
const undoOutcomes: Record<string, string> = {
  pending: 'The step before it is being undone.',
  done: 'The step before it is undone.',
  failed: 'This undo was given up.',
  skipped: 'An operator has skipped this undo.',
};

const lateOutcomeOf = ({ kind, late_outcome }: Step): string | undefined =>
  (kind === 'on_failure' ? undoOutcomes : lateOutcomes)[late_outcome ?? ''];

function titleOf({ kind, name, until, answers }: Step): string {
  if (kind === 'on_cancel') return 'clean-up';
  if (kind === 'write') return `write to ${shortened(name)}`;
  if (kind === 'sleep')
    return `sleep ${until ? `until ${time(until, isUtc.value)}` : elapsed(0, Number.parseInt(name, 10))}`;
  return `${kind.replace('_', ' ')} ${shortened(name)}${answers ? ` of step ${answers}` : ''}`;
}

/** The step of a clean-up waits for a cancellation, and ends when the clean-up begins. */
const cleanUpStates: Record<string, string> = { waiting: 'registered', done: 'triggered', withdrawn: 'not run' };

function stateOf(step: Step): string {
  if (step.kind === 'answer' && step.failure) return 'refused';
  if (step.kind === 'on_failure' && step.late_outcome === 'pending') return 'waiting';
  if (step.kind === 'on_failure' && step.late_outcome === 'failed') return 'failed';
  return (step.kind === 'on_cancel' && cleanUpStates[step.state]) || step.state;
}

/** All numbers but that of the attempts are milliseconds. */
const optionText = ([name, value]: [string, string | number]): string =>
  `${name.replace('_', ' ')} ${typeof value === 'number' && name !== 'attempts' ? elapsed(0, value) : value}`;

function Heartbeat({ of: { heartbeat, ended_at } }: { of: Step }) {
  if (!heartbeat) return null;
  return (
    <span class="heartbeat">
      <span class="muted">
        Heartbeat of attempt {heartbeat.attempt},{' '}
        {ended_at ? <When at={heartbeat.at} /> : `${duration(Date.now() - heartbeat.at)} ago`}
      </span>{' '}
      {heartbeat.progress !== null && <code>{printable(lineOf(heartbeat.progress))}</code>}
    </span>
  );
}

function Attributes({ workflow, of }: { workflow: string; of: Run['attributes'] }) {
  return (
    <p class="acts attributes">
      {Object.entries(of).map(([name, value]) => (
        <a
          key={name}
          href={searchLink({ workflow, attributes: { [name]: value } })}
          title="Find the runs with this attribute"
        >
          {attributesText({ [name]: value })}
        </a>
      ))}
    </p>
  );
}

/** After compensations or a clean-up, only step 1 is possible. */
const suggestedReset = (run: Run): number =>
  run.steps.some(step => step.kind === 'compensate' || stateOf(step) === 'triggered') ? 1 : run.step_count || 1;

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
  const hasUpdates = useKinds().value?.some(kind => name.startsWith(`${kind.name}/`) && kind.updates?.length);
  const askToSend = (what: 'signal' | 'update') =>
    openSheet(<RunMessage name={name} what={what} awaited={run.waits_for.find(step => step.kind === what)?.name} />);
  const skippable =
    run.state === 'compensating'
      ? run.waits_for[0]
      : (run.failed_compensations[0] ?? run.waits_for.find(step => step.late_outcome === 'pending'));
  const hasFailedUndo = run.state === 'running' && !run.cleaning_up && run.failed_compensations.length > 0;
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
  const askToSkipCleanUp = () => {
    const skip = () => ask('POST', `${path}/skip`, {}).then(() => 'The clean-up is skipped');
    openSheet(
      <Sheet title={`Skip the clean-up of ${shortened(name)}`} verb="Skip the clean-up" isDangerous run={skip}>
        <p>The rest of the clean-up code does not run. The compensations still do.</p>
      </Sheet>,
    );
  };
  const cancellation =
    run.state === 'stopped' ? 'its compensations run, but no clean-up code' : 'its clean-up code and compensations run';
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
    <>
      {(/failed|stopped/.test(run.state) || hasFailedUndo) && <Act run={retry}>Retry</Act>}
      {/running|stopped/.test(run.state) && <Open run={() => askToSend('signal')}>Signal…</Open>}
      {/running|stopped/.test(run.state) && !run.cleaning_up && (
        <>
          {hasUpdates && <Open run={() => askToSend('update')}>Update…</Open>}
          <Open kind="no" run={() => askToEnd('Cancel', 'being cancelled', cancellation)}>
            Cancel…
          </Open>
        </>
      )}
      {run.cleaning_up && <Open run={askToSkipCleanUp}>Skip…</Open>}
      {skippable && run.state !== 'terminated' && <Open run={() => askToSkip(skippable)}>Skip…</Open>}
      {/running|stopped|compensat/.test(run.state) && (
        <Open kind="no" run={() => askToEnd('Terminate', 'terminated', 'no further clean-up or compensation runs')}>
          Terminate…
        </Open>
      )}
      {run.started_at && !/compensat/.test(run.state) && !run.cleaning_up && (
        <Open kind="no" run={() => openSheet(<ResetRun name={name} suggested={suggestedReset(run)} />)}>
          Reset…
        </Open>
      )}
    </>
  );
}

function LinkedTitle({ run, step }: { run: string; step: Step }) {
  const to = step.link;
  if (!to) return <>{titleOf(step)}</>;
  return to.role === 'sender' ? (
    <>
      {titleOf(step)} from <LinkOfRun from={run} to={to} />
    </>
  ) : (
    <>
      {step.kind} <LinkOfRun from={run} to={to} label={to.name} />
    </>
  );
}

function Steps({ name, run, attempts }: { name: string; run: Run; attempts: Attempts[] }) {
  const begin = run.steps[0]?.started_at ?? 0;
  const endOf = (step: Step) => Math.max(step.started_at, step.ended_at ?? Date.now());
  const span = Math.max(1, ...run.steps.map(step => endOf(step) - begin));
  const share = (ms: number) => `${(ms * 99) / span}%`;
  return (
    <ol class="steps" aria-label="Steps">
      {run.steps.map(step => {
        const tried = attempts.find(one => one.step === step.number && one.execution === run.execution);
        const state = tried && !step.ended_at ? 'retrying' : stateOf(step);
        return (
          <li key={step.number} class={shapes[state]}>
            <b class="name">
              {step.number}. <LinkedTitle run={name} step={step} />
            </b>
            <RunState state={state} />
            <div class="meter">
              <i style={{ marginLeft: share(step.started_at - begin), width: share(endOf(step) - step.started_at) }} />
            </div>
            <span class="muted">
              <When at={step.started_at} />, {elapsed(step.started_at, step.ended_at)}
            </span>
            <div>
              {step.kind !== 'write' && <Values of={{ input: step.input, result: step.result }} />}
              {step.options && (
                <p class="muted">Options: {printable(Object.entries(step.options).map(optionText).join(', '))}</p>
              )}
              <Heartbeat of={step} />
              {tried && (tried.failed > 1 || step.state !== 'failed') && (
                <div class="attempts">
                  {counted(tried.failed, 'failed attempt')}, the last at <When at={tried.at} />:{' '}
                  <Failure text={tried.reason} />
                </div>
              )}
              {step.failure && (
                <div class={shapes[state] ? 'fault' : 'muted'}>
                  <Failure text={step.failure} />
                </div>
              )}
              {lateOutcomeOf(step) && <p>{lateOutcomeOf(step)}</p>}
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
  const page = `${path}?after=${after}`;
  const read = (signal: AbortSignal) => askExact<Run>('GET', page, undefined, { signal });
  const answer = usePoll(mayRead ? read : null, `${mayRead} ${page}`).answer.value;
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
              <RunState
                state={
                  answer.value.cleaning_up && answer.value.state === 'running' ? 'cleaning_up' : answer.value.state
                }
              />
              {answer.value.started_at && (
                <span class="muted">
                  , started at <When at={answer.value.started_at} />
                </span>
              )}
            </p>
          )}
        </div>
        {answer.value && (
          <div class="acts">
            {maySend() && <Actions name={name} path={path} run={answer.value} />}
            <Act run={() => saveHistories(name, [name])}>Download</Act>
          </div>
        )}
      </div>
      {mayRead ? (
        <Answer of={answer}>
          {run => (
            <>
              {(run.problem ?? run.failure) && (
                <div class="why">
                  {[run.failure, run.problem].map(
                    text =>
                      text && (
                        <div key={text}>
                          <Failure text={text} />
                        </div>
                      ),
                  )}
                </div>
              )}
              {run.waits_for.map(step => (
                <p key={step.number} class="waiting">
                  Waits for step {step.number}: <b>{titleOf(step)}</b>
                  {step.due_at &&
                    !step.ended_at &&
                    `, ${step.kind === 'sleep' ? 'ends' : 'times out'} in ${duration(step.due_at - Date.now())}`}
                  <Heartbeat of={step} />
                </p>
              ))}
              <Strip
                figures={{
                  duration: run.started_at ? elapsed(run.started_at, run.ended_at) : '–',
                  steps: count(run.step_count),
                  'retries of the run': count(run.retries),
                  'queued signals': count(run.queued_signals),
                  ...(run.open_updates && { 'open updates': count(run.open_updates) }),
                  ...(run.resets && { resets: count(run.resets) }),
                }}
              />
              <RunLinks from={name} all={run.links} isComplete={run.links_complete} />
              <Attributes workflow={kind} of={run.attributes} />
              <Values of={{ input: run.input, progress: run.progress, result: run.result }} />
              {run.unread_signals.map((unread, n) => (
                <Values key={n} of={{ unread }} />
              ))}
              {run.outputs && (
                <Outputs
                  key={name}
                  kind={kind}
                  id={id}
                  names={run.outputs}
                  generation={`${run.retries} ${run.resets} ${run.started_at}`}
                />
              )}
              <Steps name={name} run={run} attempts={attempts?.attempts ?? []} />
              <div class="acts">
                {after > 0 && turnTo('Earlier steps', after - 100)}
                {run.next && turnTo('Later steps', run.next)}
                {run.next && turnTo('Last steps', run.step_count - 100)}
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
