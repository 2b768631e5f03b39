// The list of call limits, one limit with the calls of each key, and the form that defines one.

import { apiPath, ask } from '../app/api';
import { go } from '../app/router';
import { usePath } from '../live/polled';
import { Open } from '../parts/act';
import { Strip } from '../parts/figures';
import { Group, Input, millisecondsIn, numberIn, textIn } from '../parts/form';
import { openSheet, Sheet } from '../parts/sheet';
import { Answer, Empty } from '../parts/states';
import { count, printable, shortened } from '../parts/words';
import { Paging } from './actor-list';
import {
  checkUnused,
  ItemTitle,
  mayFor,
  PageTable,
  PauseAndDelete,
  paged,
  RunState,
  ViewBar,
  viewLink,
} from './workflow-parts';

/** A missing number means unlimited. */
interface Bounds {
  at_once?: number;
  rate?: number;
  period?: number;
}

interface Limit extends Bounds {
  name: string;
  per_key?: Bounds;
  lease?: number;
  paused: boolean;
  owner?: string;
  /** The patterns of the kinds that it covers. If they are missing, it covers all. */
  kinds?: string[];
  /** In the list, this replaces the counts if the limit's leader does not answer. */
  error?: string;
  running: number;
  waiting: number;
  started: number;
  expired: number;
  keys: { key: string; running: number; waiting: number }[];
  next: string | null;
}

const boundsText = ({ at_once, rate, period = 1000 }: Bounds = {}) =>
  [at_once && `${count(at_once)} at once`, rate && `${count(rate)} in ${period / 1000} s`].filter(Boolean).join(', ');

function ruleOf(limit: Limit): string {
  const perKey = boundsText(limit.per_key);
  return [boundsText(limit), perKey && `per key ${perKey}`].filter(Boolean).join('; ') || 'unlimited';
}

const stateOf = (limit: Limit) => (limit.paused ? 'paused' : 'active');
const scopeOf = (limit: Limit) => (limit.kinds ? `kinds of ${shortened(limit.owner ?? '')}` : 'all kinds');
const loadOf = (limit: Limit) =>
  printable(limit.error ?? `${count(limit.running)} running, ${count(limit.waiting)} waiting`);

function scopeSentence({ owner, kinds }: Limit): string {
  if (owner === undefined) return 'It applies to all kinds.';
  if (!kinds) return `Its owner ${owner} serves no kind yet. Until then, it applies to all kinds.`;
  return `Its owner is ${owner}, so it applies to calls that name it, and to kinds that match ${kinds.join(' or ')}`;
}

function BoundsInputs({ title, prefix, old = {} }: { title: string; prefix: string; old: Bounds | undefined }) {
  return (
    <Group title={title}>
      <div class="pair">
        <Input
          label="Calls at once"
          name={`${prefix}at_once`}
          type="number"
          initial={old.at_once}
          placeholder="unlimited"
        />
        <Input
          label="Calls per period"
          name={`${prefix}rate`}
          type="number"
          initial={old.rate}
          placeholder="unlimited"
        />
        <Input
          label="Period, in seconds"
          name={`${prefix}period`}
          type="number"
          initial={old.period && old.period !== 1000 ? old.period / 1000 : ''}
          placeholder="1"
        />
      </div>
    </Group>
  );
}

const boundsIn = (fields: FormData, prefix: string): Bounds => ({
  at_once: numberIn(fields, `${prefix}at_once`),
  rate: numberIn(fields, `${prefix}rate`),
  period: millisecondsIn(fields, `${prefix}period`),
});

function LimitForm({ old }: { old?: Limit }) {
  const save = async (fields: FormData) => {
    const name = old?.name ?? textIn(fields, 'name') ?? '';
    const path = apiPath('call-limits', name);
    if (!old) await checkUnused(path);
    await ask('PUT', path, {
      ...boundsIn(fields, ''),
      per_key: boundsIn(fields, 'key_'),
      lease: millisecondsIn(fields, 'lease'),
    });
    if (!old) go(viewLink('limits', name));
    return `${shortened(name)} is saved`;
  };
  return (
    <Sheet title={old ? `Change ${shortened(old.name)}` : 'New call limit'} verb="Save the limit" isWide run={save}>
      {!old && <Input label="Name of the activity or step, or the option “limit” of its calls" name="name" required />}
      <BoundsInputs title="In total" prefix="" old={old} />
      <BoundsInputs title="For each key" prefix="key_" old={old?.per_key} />
      <Input
        label="Lease: seconds until the calls of a lost node stop counting"
        name="lease"
        type="number"
        initial={old?.lease && old.lease / 1000}
        placeholder="default"
      />
    </Sheet>
  );
}

export function Limits() {
  const page = usePath<{ limits: Limit[]; next: string | null }>(paged('/api/call-limits'), 2000).answer.value;
  const hrefOf = (limit: Limit) => viewLink('limits', limit.name);
  return (
    <>
      <ViewBar view="limits">
        <Paging of={page.value} label="Next page" />
        {mayFor('configure', 'posthorn.limit/') && <Open run={() => openSheet(<LimitForm />)}>New limit…</Open>}
      </ViewBar>
      <PageTable
        label="Call limits"
        of={page}
        rows={page.value?.limits}
        columns={[
          {
            title: 'Limit',
            width: 'minmax(100px, 1fr)',
            cell: limit => <a href={hrefOf(limit)}>{shortened(limit.name)}</a>,
          },
          { title: 'State', width: '76px', cell: limit => <RunState state={stateOf(limit)} /> },
          { title: 'Allows', width: 'minmax(0, 2fr)', cell: ruleOf },
          { title: 'Applies to', width: 'minmax(0, 1fr)', cell: scopeOf },
          { title: 'Calls', width: 'minmax(0, 1.5fr)', cell: loadOf },
        ]}
        keyOf={limit => limit.name}
        hrefOf={hrefOf}
        phone={limit => ({
          title: shortened(limit.name, 34),
          figure: <RunState state={stateOf(limit)} />,
          detail: loadOf(limit),
        })}
        empty={
          <Empty title="No call limits">
            <p>A limit restricts or pauses the calls of an activity or a step in the whole cluster.</p>
          </Empty>
        }
      />
    </>
  );
}

export function LimitPage({ name }: { name: string }) {
  const path = apiPath('call-limits', name);
  return (
    <Answer of={usePath<Limit>(paged(path)).answer.value}>
      {limit => (
        <div class="run item">
          <ItemTitle view="limits" name={name} state={stateOf(limit)} about={ruleOf(limit)}>
            {mayFor('configure', `posthorn.limit/${name}`) && (
              <>
                <Open run={() => openSheet(<LimitForm old={limit} />)}>Change…</Open>
                <PauseAndDelete
                  view="limits"
                  path={path}
                  of={limit}
                  deletion="All waiting calls start, and later calls are unlimited."
                />
              </>
            )}
          </ItemTitle>
          <p class="muted">{printable(scopeSentence(limit))}</p>
          <Strip
            figures={{
              running: count(limit.running),
              waiting: count(limit.waiting),
              started: count(limit.started),
              'expired leases': count(limit.expired),
            }}
          />
          {limit.keys.length > 0 && (
            <table class="plain shards" aria-label="Keys">
              <thead>
                <tr>
                  <th>Key</th>
                  <th class="number">Running</th>
                  <th class="number">Waiting</th>
                </tr>
              </thead>
              <tbody>
                {limit.keys.map(({ key, running, waiting }) => (
                  <tr key={key}>
                    <td>{shortened(key) || <span class="muted">no key</span>}</td>
                    <td class="number">{count(running)}</td>
                    <td class="number">{count(waiting)}</td>
                  </tr>
                ))}
              </tbody>
            </table>
          )}
          <div class="acts">
            <Paging of={limit} label="Next keys" />
          </div>
        </div>
      )}
    </Answer>
  );
}
