// What applies to which queue?

import { useState } from 'preact/hooks';
import { apiPath, ask } from '../app/api';
import { useOrder } from '../app/orders';
import { address, setQuery } from '../app/router';
import { isAdministrator, isPolicymaker, ownVhosts } from '../app/session';
import { useWhole } from '../live/lists';
import { usePlan } from '../live/plan';
import { usePoll } from '../live/polled';
import { Open } from '../parts/act';
import { Filter, filterOf } from '../parts/filter';
import { openSheet, Sheet } from '../parts/sheet';
import { Command, Empty } from '../parts/states';
import { type Column, Table } from '../parts/table';
import { useVhostColumn, useVhosts } from '../parts/vhost';
import { count, counted, printable, shortened } from '../parts/words';
import { careFor, changedBy, type Erased, Erasure, type PolicyPlan, Preview, rulesOf } from './policy-plan';

interface Policy {
  matches: number;
  name: string;
  vhost: string;
  pattern: string;
  'apply-to': string;
  priority: number;
  definition: Record<string, unknown>;
}
interface Row extends Policy {
  isOperators: boolean;
  appliesTo: string;
}

const targets = ['queues', 'classic_queues', 'quorum_queues', 'streams', 'exchanges', 'all'];
const keyOf = (row: Row) => `${row.isOperators}\n${row.vhost}\n${row.name}`;

const columns: Column<Row>[] = [
  {
    title: 'Name',
    sort: 'name',
    width: 'minmax(110px, 1fr)',
    cell: row => (
      <>
        {shortened(row.name, 50)}
        {row.isOperators && <span class="tag beside-name">operator’s</span>}
      </>
    ),
  },
  {
    title: 'Pattern',
    sort: 'pattern',
    width: 'minmax(90px, 1fr)',
    cell: row => <span class="mono">{shortened(row.pattern, 50)}</span>,
  },
  { title: 'Applies to', sort: 'appliesTo', width: '110px', from: 700, cell: row => row.appliesTo.replace('_', ' ') },
  {
    title: 'Definition',
    width: 'minmax(160px, 3fr)',
    cell: row => <span class="muted">{shortened(rulesOf(row.definition), 160)}</span>,
  },
  { title: 'Priority', sort: 'priority', width: '60px', isNumber: true, cell: row => count(row.priority) },
  {
    title: 'Matches now',
    sort: 'matches',
    width: '90px',
    isNumber: true,
    cell: row => (row.matches ? count(row.matches) : ''),
  },
];

const mayChange = (row: Row) =>
  isAdministrator.value || (!row.isOperators && isPolicymaker.value && ownVhosts.value.includes(row.vhost));

export function Policies() {
  const vhostColumn = useVhostColumn<Row>();
  const sort = address.value.query.get('sort') ?? 'name';
  const name = filterOf();
  const { answer } = usePoll(
    async signal => {
      const read = (what: string) => ask<Policy[]>('GET', `${apiPath(what)}?matches`, undefined, { signal });
      const [own, operators] = await Promise.all([read('policies'), read('operator-policies')]);
      const row = (isOperators: boolean) => (one: Policy) => ({ ...one, isOperators, appliesTo: one['apply-to'] });
      return [...own.map(row(false)), ...operators.map(row(true))];
    },
    'policies',
    5000,
  );
  const list = useWhole<Row>(answer.value, {
    sort,
    name,
    textOf: row => `${row.name} ${row.pattern} ${rulesOf(row.definition)}`,
  });
  const mayMake = isAdministrator.value || (isPolicymaker.value && ownVhosts.value.length > 0);
  useOrder({
    new: mayMake && (() => openSheet(<Edit />)),
    import: isAdministrator.value && (() => openSheet(<Import />)),
  });
  const idle = answer.value.value?.filter(one => one.matches === 0).length;
  const slice = list.answer.value.value;
  return (
    <>
      <div class="bar">
        <h1>Policies</h1>
        <Filter label="Filter" matching={slice?.matching} total={slice?.total} />
        <span class="muted">
          {!!slice?.total &&
            `${counted(slice.total, 'policy', 'policies')}, ${idle ? `${count(idle)} without a match` : 'all in use'}`}
        </span>
        <span class="end">
          {isAdministrator.value && (
            <>
              <a class="button" href="/api/definitions" download="definitions.json">
                Export definitions
              </a>
              <Open run={() => openSheet(<Import />)}>Import…</Open>
            </>
          )}
          {mayMake && <Open run={() => openSheet(<Edit />)}>New policy…</Open>}
        </span>
      </div>
      <Table
        label="Policies"
        columns={[columns[0]!, ...vhostColumn, ...columns.slice(1)]}
        list={list}
        keyOf={keyOf}
        open={row => mayChange(row) && openSheet(<Edit policy={row} />)}
        sort={sort}
        onSort={to => setQuery({ sort: to })}
        filter={name}
        onClear={() => setQuery({ name: null })}
        phone={row => ({
          title: shortened(row.name, 30),
          figure: count(row.priority),
          detail: `${row.pattern}: ${rulesOf(row.definition)}`,
        })}
        empty={
          <Empty title="No policy yet">
            <p>
              A policy applies settings to every queue whose name matches a pattern, including queues declared later.
            </p>
            <Command text={`posthorn policies set few '^orders' '{"max-length": 1000}' --apply-to queues`} />
          </Empty>
        }
      />
    </>
  );
}

function parsed(text: string, what: string): Record<string, unknown> {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new Error(`${what} is not valid JSON: ${(error as Error).message}`);
  }
}

function Edit({ policy }: { policy?: Row }) {
  const vhosts = useVhosts();
  const choices = isAdministrator.value ? vhosts : ownVhosts.value;
  const [name, setName] = useState(policy?.name ?? '');
  const [vhost, setVhost] = useState(policy?.vhost ?? ownVhosts.value[0] ?? '/');
  const [isOperators, setOperators] = useState(policy?.isOperators ?? false);
  const [pattern, setPattern] = useState(policy?.pattern ?? '');
  const [target, setTarget] = useState(policy?.['apply-to'] ?? 'queues');
  const [priority, setPriority] = useState(`${policy?.priority ?? 0}`);
  const [rules, setRules] = useState(JSON.stringify(policy?.definition ?? { 'max-length': 1000 }, null, 2));
  const path = (called: string) => apiPath(isOperators ? 'operator-policies' : 'policies', vhost, called);
  const body = () => ({
    pattern,
    definition: parsed(rules, 'The definition'),
    priority: Number(priority),
    'apply-to': target,
  });
  const plan = usePlan<PolicyPlan>(
    name || pattern ? async signal => ask('PUT', `${path(name || 'new')}?plan`, body(), { signal }) : null,
    JSON.stringify([path(name), pattern, rules, priority, target]),
  );
  return (
    <Sheet
      title={policy ? `Policy ${shortened(policy.name)}` : 'New policy'}
      verb="Save"
      isWide
      isReady={name !== '' && !plan.isOld}
      {...careFor(plan.value?.erases, name)}
      run={async () => {
        await ask('PUT', path(name), body());
        return `${shortened(name)} applies${plan.value && !plan.isOld ? `: ${changedBy(plan.value)} changed` : ''}`;
      }}
    >
      <div class="pair">
        <label class="field">
          <span>Name</span>
          <input
            value={name}
            disabled={policy !== undefined}
            autocomplete="off"
            spellcheck={false}
            onInput={event => setName(event.currentTarget.value)}
          />
        </label>
        {choices.length > 1 && (
          <label class="field">
            <span>Virtual host</span>
            <select
              value={vhost}
              disabled={policy !== undefined}
              onChange={event => setVhost(event.currentTarget.value)}
            >
              {choices.map(one => (
                <option key={one}>{one}</option>
              ))}
            </select>
          </label>
        )}
      </div>
      <div class="pair">
        <label class="field">
          <span>For names that match</span>
          <input
            class="mono"
            value={pattern}
            placeholder="^orders\."
            autocomplete="off"
            spellcheck={false}
            onInput={event => setPattern(event.currentTarget.value)}
          />
        </label>
        <label class="field">
          <span>Applies to</span>
          <select value={target} onChange={event => setTarget(event.currentTarget.value)}>
            {targets.map(one => (
              <option key={one} value={one}>
                {one.replace('_', ' ')}
              </option>
            ))}
          </select>
        </label>
        <label class="field">
          <span>Priority</span>
          <input type="number" value={priority} onInput={event => setPriority(event.currentTarget.value)} />
        </label>
      </div>
      <p class="hint">Of several policies that match a name, only the one with the highest priority applies.</p>
      <label class="field">
        <span>Definition</span>
        <textarea rows={4} spellcheck={false} value={rules} onInput={event => setRules(event.currentTarget.value)} />
      </label>
      {!policy && isAdministrator.value && (
        <label class="check">
          <input type="checkbox" checked={isOperators} onChange={event => setOperators(event.currentTarget.checked)} />
          Operator policy: it caps limits, and only administrators can change it
        </label>
      )}
      {policy && (
        <p>
          <button type="button" class="no" onClick={() => openSheet(<Delete policy={policy} />)}>
            Delete this policy…
          </button>
        </p>
      )}
      <Preview of={plan} />
    </Sheet>
  );
}

function Delete({ policy }: { policy: Row }) {
  const path = apiPath(policy.isOperators ? 'operator-policies' : 'policies', policy.vhost, policy.name);
  const plan = usePlan<PolicyPlan>(signal => ask('DELETE', `${path}?plan`, undefined, { signal }), path);
  return (
    <Sheet
      title={`Delete the policy ${shortened(policy.name)}`}
      verb="Delete it"
      isWide
      isDangerous
      isReady={!plan.isOld}
      {...careFor(plan.value?.erases, policy.name)}
      run={async () => {
        await ask('DELETE', path);
        return `${shortened(policy.name)} no longer applies`;
      }}
    >
      <p>
        It no longer applies to names like <b class="mono">{printable(policy.pattern)}</b>; the next policy that matches
        them does.
      </p>
      <Preview of={plan} />
    </Sheet>
  );
}

interface Report {
  left_out: string[];
  warnings: string[];
}

function Import() {
  const [file, setFile] = useState<File | null>(null);
  const [report, setReport] = useState<Report | null>(null);
  const read = usePlan(
    file && (async () => parsed(await file.text(), file.name)),
    `${file?.name} ${file?.lastModified}`,
  );
  // The node gets the file itself, because parsing drops a section that appears twice.
  const plan = usePlan<{ erases: Erased }>(
    read.value && !read.isOld ? signal => ask('POST', '/api/definitions-plan', file, { signal }) : null,
    `${file?.name} ${file?.lastModified} ${read.isOld}`,
  );
  const lists = Object.entries(read.value ?? {}).flatMap(([what, all]) =>
    Array.isArray(all) && all.length > 0 ? [{ what, size: all.length }] : [],
  );
  const total = lists.reduce((sum, one) => sum + one.size, 0);
  const fault = read.fault ?? (plan.isOld ? undefined : plan.fault);
  if (report) {
    const said = [...report.left_out, ...report.warnings];
    return (
      <Sheet
        title={
          said.length === 0
            ? 'Everything was imported'
            : `Imported, except for ${counted(report.left_out.length, 'item')}`
        }
        isWide
      >
        {said.length > 0 && <pre>{said.map(printable).join('\n')}</pre>}
      </Sheet>
    );
  }
  return (
    <Sheet
      title="Import definitions"
      verb={total ? `Import ${counted(total, 'definition')}` : 'Import'}
      isDangerous
      isReady={total > 0 && !read.isOld && !plan.isOld}
      {...careFor(plan.value?.erases, 'erase')}
      run={async () => {
        const answer = await ask<Report>('POST', '/api/definitions?report=true', file);
        setReport({ left_out: answer.left_out ?? [], warnings: answer.warnings ?? [] });
        return null;
      }}
    >
      <p>
        Users, virtual hosts, queues, exchanges, bindings and policies, as Posthorn and RabbitMQ export them.
        Definitions that are not in the file are kept.
      </p>
      <label class="field">
        <span>File</span>
        <input
          type="file"
          accept=".json,application/json"
          onChange={event => setFile(event.currentTarget.files?.[0] ?? null)}
        />
      </label>
      <p role="status" class={fault ? 'fault' : ''}>
        {fault ??
          (read.value &&
            (printable(lists.map(one => `${one.what.replace('_', ' ')}: ${count(one.size)}`).join(', ')) ||
              'This file defines nothing.'))}
      </p>
      <Erasure of={plan.value?.erases} />
    </Sheet>
  );
}
