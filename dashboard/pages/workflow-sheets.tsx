// The forms that start a run, send it a signal or an update, and reset it.

import { useState } from 'preact/hooks';
import { ApiError, apiPath, ask } from '../app/api';
import { isRepeat, postOnce } from '../app/keyed-post';
import { go, link } from '../app/router';
import { usePlan } from '../live/plan';
import { Fields } from '../parts/fields';
import { Choice, Group, Input, textIn } from '../parts/form';
import { closeSheet, Sheet } from '../parts/sheet';
import { Answer } from '../parts/states';
import { count, counted, shortened } from '../parts/words';
import { Reply, useKinds, useMessage } from './message-form';

const reusePolicies = {
  '': 'as the workflow says',
  join: 'join that run',
  refuse: 'refuse another input',
  new: 'replace an ended run',
};

export function StartRun({ kind }: { kind: string }) {
  const kinds = useKinds();
  const forms = kinds.value?.find(one => one.name === kind);
  const input = useMessage(forms, forms?.input ? [forms.input] : []);
  const types = [...(forms?.signals ?? []), ...(forms?.updates ?? [])];
  const signal = useMessage(forms, ['', ...types]);
  const [answer, setAnswer] = useState<{ body: unknown; href: string } | null>(null);
  const start = async (fields: FormData) => {
    setAnswer(null);
    const id = textIn(fields, 'id') ?? '';
    const reply = await postOnce<{ started?: boolean; body?: unknown }>(apiPath('workflows', kind, id, 'start'), {
      input: input.read().body,
      reuse: textIn(fields, 'reuse'),
      signal: signal.type ? signal.read() : undefined,
    });
    const href = link('workflows', kind, id);
    if (reply.started === undefined) {
      setAnswer({ body: reply.body, href });
      return null;
    }
    go(href);
    return `${shortened(`${kind}/${id}`)} ${reply.started ? 'has started' : 'existed already, and keeps its input'}`;
  };
  return (
    <Sheet title={`Start a run of ${shortened(kind)}`} verb="Start the run" isReady={!!input.type} run={start}>
      <div class="pair">
        <Input label="Run id" name="id" required />
        <Choice label="If the id is in use" name="reuse" options={reusePolicies} />
      </div>
      <Answer of={kinds}>
        {() =>
          input.type ? (
            <Group title="Input">{input.inputs}</Group>
          ) : (
            <p class="hint">This node does not know the input of this workflow.</p>
          )
        }
      </Answer>
      {types.length > 0 && (
        <Group title="With a signal or an update">
          {signal.choice}
          {signal.inputs}
        </Group>
      )}
      {answer && (
        <Reply title="Answer">
          <Fields value={answer.body} />
          <a href={answer.href} onClick={closeSheet}>
            See the run
          </a>
        </Reply>
      )}
    </Sheet>
  );
}

/** `awaited` is the type to offer first. */
export function RunMessage({
  name,
  what,
  awaited,
}: {
  name: string;
  what: 'signal' | 'update';
  awaited: string | undefined;
}) {
  const kinds = useKinds();
  const forms = kinds.value?.find(one => name.startsWith(`${one.name}/`));
  const message = useMessage(forms, forms?.[`${what}s`] ?? [], awaited);
  const [answer, setAnswer] = useState<{ body: unknown } | null>(null);
  const path = apiPath('workflows', ...name.split('/'), what);
  const signal = async () => {
    const body = message.read();
    // The node accepts a signal with a key for an ended run, because it may repeat the one that has ended it.
    if (!isRepeat(path, body)) {
      const { state } = await ask<{ state: string }>('GET', `${apiPath('workflows', ...name.split('/'))}?count=1`);
      if (!/running|stopped/.test(state)) throw new Error(`The run is ${state}, so the signal was not sent.`);
    }
    await postOnce(path, body);
    return `${message.type} was sent to ${shortened(name)}`;
  };
  const update = async () => {
    setAnswer(null);
    setAnswer(await postOnce<{ body: unknown }>(path, message.read()));
    return null;
  };
  const [title, send] = what === 'signal' ? ['Signal', signal] : ['Update', update];
  return (
    <Sheet title={`${title} ${shortened(name)}`} verb={`Send ${message.type}`} isReady={!!message.type} run={send}>
      {message.choice}
      <Answer of={kinds}>{() => message.inputs || <p class="hint">This workflow accepts no {what}s.</p>}</Answer>
      {answer && (
        <Reply title="Answer">
          <Fields value={answer.body} />
        </Reply>
      )}
    </Sheet>
  );
}

interface PlannedStep {
  number: number;
  kind: string;
  name: string;
  type: string | null;
  state: string;
  same_key: boolean;
}

interface ResetPlan {
  step: number;
  token: string;
  repeated: PlannedStep[];
  repeated_count: number;
  dropped_compensations: PlannedStep[];
  redelivered: number;
  result_delivered: boolean;
}

function Plan({ plan }: { plan: ResetPlan }) {
  const unlisted = plan.repeated_count - plan.repeated.length;
  const target = ({ name, type }: PlannedStep) => shortened(name) + (type ? ` (${shortened(type)})` : '');
  return (
    <>
      <p>
        The history from step {plan.step} on is erased, and the run continues there with the current code. No
        compensation runs.
      </p>
      <Group title={`${counted(plan.repeated_count, 'effect')} may be repeated`}>
        <ul class="name">
          {plan.repeated.map(step => (
            <li key={step.number}>
              {step.number}. {step.kind} {target(step)}
              <span class="muted">
                : {step.state.replace('_', ' ')}, {step.same_key ? 'keeps its' : 'gets a new'} idempotency key
              </span>
            </li>
          ))}
          {unlisted > 0 && <li>and {count(unlisted)} more</li>}
        </ul>
      </Group>
      {plan.dropped_compensations.length > 0 && (
        <Group title="Dropped compensations">
          <ul class="name">
            {plan.dropped_compensations.map(step => (
              <li key={step.number}>
                {step.number}. {target(step)}
              </li>
            ))}
          </ul>
        </Group>
      )}
      {plan.redelivered > 0 && (
        <p>The run receives {counted(plan.redelivered, 'signal or update', 'signals or updates')} again.</p>
      )}
      {plan.result_delivered && <p class="why">The run has ended, so its callers may already have its old outcome.</p>}
    </>
  );
}

export function ResetRun({ name, suggested }: { name: string; suggested: number }) {
  const path = apiPath('workflows', ...name.split('/'), 'reset');
  const [step, setStep] = useState(`${suggested}`);
  const [round, setRound] = useState(0);
  const {
    value: plan,
    fault,
    isOld,
  } = usePlan<ResetPlan>(
    step ? signal => ask('POST', path, { step: Number(step) }, { signal }) : null,
    `${step} ${round}`,
  );
  const reset = async () => {
    try {
      await ask('POST', path, { step: plan!.step, confirm: plan!.token });
    } catch (error) {
      // After a refusal the plan is stale. After any other error, the same token makes a repeat harmless.
      if (error instanceof ApiError && error.status === 409) setRound(round + 1);
      throw error;
    }
    return `${shortened(name)} is reset to step ${plan!.step}`;
  };
  return (
    <Sheet
      title={`Reset ${shortened(name)}`}
      verb={`Reset to step ${plan?.step ?? step}`}
      isDangerous
      isReady={!!plan && !isOld}
      run={reset}
    >
      <label class="field">
        <span>First step to run again</span>
        <input type="number" min={1} value={step} onInput={event => setStep(event.currentTarget.value)} />
      </label>
      {fault && (
        <p class="fault" role="alert">
          {fault}
        </p>
      )}
      {plan && <Plan plan={plan} />}
    </Sheet>
  );
}
