// Is anything wrong?

import { useMemo } from 'preact/hooks';
import { apiPath, ask } from '../app/api';
import { chosenNode, nodeQuery } from '../app/scope';
import { isAdministrator } from '../app/session';
import type { Count } from '../live/durable';
import { health, healthError, isOfChosenNode, samples } from '../live/health';
import { chosenRange, ranges } from '../live/history';
import { usePath } from '../live/polled';
import { mergeFailures } from '../live/problems';
import type { NodeHealth, Problem, TurnCounter } from '../live/protocol';
import { nodesIn, ratesOf, syncTimes, total } from '../live/samples';
import { Act } from '../parts/act';
import { onChosenNode, onNode } from '../parts/node';
import { actorName, headline, summary, tell } from '../parts/problem';
import { RangeSwitch } from '../parts/range';
import { Shape } from '../parts/shapes';
import { Failed, Loading, Stale } from '../parts/states';
import { Timeline } from '../parts/timeline';
import { bytes, count, counted, duration, micros, rate, shortened } from '../parts/words';
import { EmptyBin } from './bin-sheets';
import { Particulars } from './overview-remedies';

const shownMax = 7;

export function Overview() {
  const now = health.value;
  if (!now) {
    const error = healthError.value;
    return (
      <>
        <h1 class="unseen">Overview</h1>
        {error ? <Failed title="The node’s status is unavailable" reason={error.reason} /> : <Loading />}
      </>
    );
  }
  const problems = mergeFailures(now.value.problems.filter(isOfChosenNode));
  const elsewhere = mergeFailures(now.value.problems.filter(one => !isOfChosenNode(one))).length;
  const { kind } = headline(problems);
  return (
    <div class="overview">
      <h1 class="headline">
        {kind !== 'calm' && <Shape kind={kind} />}
        {problems.length > 0 ? summary(problems) : summary(problems) + onChosenNode()}
      </h1>
      <About />
      {problems.length > 0 && (
        <ul class="problems">
          {problems.slice(0, shownMax).map(problem => (
            <ProblemRow
              key={`${problem.node} ${problem.code} ${problem.vhost} ${problem.path} ${problem.remedy}`}
              problem={problem}
            />
          ))}
        </ul>
      )}
      {problems.length > shownMax && (
        <p class="hint">And {counted(problems.length - shownMax, 'other')}, less severe.</p>
      )}
      {elsewhere > 0 && (
        <p class="hint">
          Other nodes have {counted(elsewhere, 'problem')}.{' '}
          <button type="button" class="link" onClick={() => (chosenNode.value = null)}>
            Show all nodes
          </button>
        </p>
      )}
      <RangeSwitch />
      <Charts key={chosenNode.value} />
    </div>
  );
}

function About() {
  const node = chosenNode.value;
  const last = samples.value.at(-1);
  const nodes = nodesIn(last, node);
  const members = usePath<{ nodes: { name: string; queues: number }[] }>(node && '/api/cluster', 5000).answer.value
    .value;
  const queues = node === null ? health.value?.value.queues : members?.nodes.find(one => one.name === node)?.queues;
  const uptime = total(last, node, 'uptime_ms');
  const running = nodes.filter(([, one]) => one.running).length;
  const kept = nodes.filter(([, one]) => !one.running && one.waiting);
  return (
    <p class="about">
      {uptime === null && node !== null && `${shortened(node, 30)} does not report its metrics.`}
      {uptime !== null && queues !== undefined && (
        <>
          {nodes.length > 1 ? (
            <a href="/cluster">
              {running < nodes.length && `${running} of `}
              {nodes.length} nodes
            </a>
          ) : (
            `Up for ${duration(uptime)}`
          )}
          , with <OpenRuns />
          <a href="/queues">{counted(queues, 'queue')}</a>,{' '}
          <a href="/connections">{counted(total(last, node, 'connections') ?? 0, 'connection')}</a> and{' '}
          {counted(total(last, node, 'consumers') ?? 0, 'consumer')}.
        </>
      )}
      {kept.map(([name, one]) => ` Queued messages include ${count(one.waiting!)} last seen${onNode(name)}.`)}
      &nbsp;
    </p>
  );
}

function OpenRuns() {
  const { value, error } = usePath<{ workflows: { runs: Record<string, Count> }[] }>(
    `/api/workflows?${nodeQuery.value}`,
    10_000,
  ).answer.value;
  const open = value?.workflows.flatMap(({ runs }) => [runs.running!, runs.compensating!]) ?? [];
  const sum = open.reduce((all, one) => all + one.count, 0);
  return (
    !error &&
    open.length > 0 && (
      <>
        <a href="/workflows">
          {open.some(one => !one.exact) && 'at least '}
          {counted(sum, 'open run')}
        </a>
        ,{' '}
      </>
    )
  );
}

function ProblemRow({ problem }: { problem: Problem }) {
  const told = tell(problem);
  return (
    <li>
      <Shape kind={problem.severity} word={problem.severity === 'bad' ? 'broken' : 'warning'} />
      <div>
        <b>{told.title}</b>
        {told.detail && <p>{told.detail}</p>}
        <Particulars problem={problem} />
      </div>
      {problem.since ? <time>{duration(Date.now() - problem.since)}</time> : <span />}
      <div class="acts">
        {(problem.code === 'memory' || problem.code === 'disk') && <EndDrill resource={problem.code} />}
        {problem.code === 'disk' && <EmptyBin />}
        {problem.code === 'failing' && told.href && isAdministrator.value && problem.path?.startsWith('/actors/') && (
          <a class="button" href={`${told.href}&do=park`}>
            Park…
          </a>
        )}
        {told.restart && isAdministrator.value && (
          <Act
            run={async () => {
              const node = problem.node ? `&node=${encodeURIComponent(problem.node)}` : '';
              await ask('POST', `${apiPath('actors', 'restart')}?path=${encodeURIComponent(told.restart!)}${node}`);
              return `${actorName(told.restart!)} is restarting`;
            }}
          >
            Restart
          </Act>
        )}
        {told.href && (
          <a class="button" href={told.href}>
            {told.look}
          </a>
        )}
      </div>
    </li>
  );
}

interface Alarm {
  resource: string;
  by_hand: boolean;
  measured: boolean;
}

// Somebody wanted to see what programs do when they have to wait.
function EndDrill({ resource }: { resource: string }) {
  const alarms = usePath<Alarm[]>('/api/alarms', 2000).answer.value.value;
  const own = alarms?.find(one => one.resource === resource);
  if (!own?.by_hand || !isAdministrator.value) return null;
  return (
    <Act
      run={async () => {
        await ask('POST', apiPath('alarms', resource, 'clear'));
        return own.measured
          ? 'The drill is over, but there is now a real alarm'
          : 'The drill is over: publishers are unblocked';
      }}
    >
      End the drill
    </Act>
  );
}

type History = Record<'at' | `${'published' | 'delivered' | TurnCounter}_per_s` | 'waiting' | 'sync_us', number[]>;

function Charts() {
  const all = samples.value;
  const node = chosenNode.value;
  const range = chosenRange.value;
  const [, spanMs, stepMs] = ranges[range];
  const isLive = range === '15m';
  const gapMs = stepMs * 1.5 + 10_000;
  const axis = { spanMs, gapMs };
  // The nodes' history fills the time before this page was opened, or before it last lost its connection.
  const start = all.reduce((last, one, index) => (index && one.at - all[index - 1]!.at > gapMs ? index : last), 0);
  const from = useMemo(() => (all.at(-1)?.at ?? Date.now()) - spanMs, [range]);
  const path = `/api/health/history?${nodeQuery.value}&from=${from}${isLive ? '' : `&step=${stepMs}`}`;
  const polled = usePath<History>(path, isLive ? spanMs : 30_000).answer.value;
  const history = polled.value;
  const notes = history?.at?.filter(at => !isLive || at < (all[start]?.at ?? 0)).length ?? 0;
  const since = (what: keyof History, seen: (number | null)[]) => {
    const past = history?.[what]?.slice(0, notes) ?? [];
    // No sync between two notes says nothing about the disk: the line goes on as it was.
    if (what === 'sync_us') for (let at = 1; at < past.length; at++) past[at] ||= past[at - 1]!;
    // A rate needs up to three samples. Until then, the history's last value continues.
    const live = seen.slice(start).map((one, at) => (at < 3 ? (one ?? past.at(-1) ?? null) : one));
    return isLive ? [...past, ...live] : past;
  };
  const times = since(
    'at',
    all.map(one => one.at),
  );
  const [into, out, waiting] = (['in', 'out', 'waiting'] as const).map(what => all.map(one => total(one, node, what)));
  const syncs = syncTimes(all, node);
  const now = (...lines: (number | null)[][]) => lines.map(one => one.at(-1) ?? null);
  const counters = (title: string, lines: [TurnCounter, label: string, colour: string][]) => {
    const rates = lines.map(([what]) => ratesOf(all, node, what));
    return (
      <Timeline
        {...axis}
        title={title}
        lines={lines.map(([, label, colour]) => ({ label, colour, isFilled: colour === 'accent' }))}
        values={[times, ...lines.map(([what], index) => since(`${what}_per_s`, rates[index]!))]}
        now={now(...rates)}
        format={rate}
      />
    );
  };
  return (
    <div class="charts">
      {!isLive && <Stale of={polled} />}
      {counters('Turns per second', [
        ['turns', 'all', 'accent'],
        ['failed_turns', 'failed', 'bad'],
      ])}
      {counters('Runs per second', [
        ['runs_started', 'new', 'muted'],
        ['runs_completed', 'done', 'accent'],
        ['runs_failed', 'failed', 'bad'],
      ])}
      <Timeline
        {...axis}
        title="Messages per second"
        lines={[
          { label: 'in', colour: 'muted' },
          { label: 'out', colour: 'accent', isFilled: true },
        ]}
        values={[times, since('published_per_s', into!), since('delivered_per_s', out!)]}
        now={now(into!, out!)}
        format={rate}
      />
      <Timeline
        {...axis}
        title="Queued messages"
        lines={[{ label: 'waiting', colour: 'accent', isFilled: true }]}
        values={[times, since('waiting', waiting!)]}
        now={now(waiting!)}
        format={count}
      />
      <Timeline
        {...axis}
        title="Disk sync latency"
        lines={[{ label: 'time', colour: 'accent', isFilled: true }]}
        values={[times, since('sync_us', syncs)]}
        now={now(syncs)}
        format={micros}
      />
      <Limits />
    </div>
  );
}

type Resources = Required<NodeHealth>;

// An alarm on any node blocks the publishers of all, so each meter shows the node that is nearest to its limit.
function Limits() {
  const nodes = nodesIn(samples.value.at(-1), chosenNode.value).filter(
    (entry): entry is [string, Resources] => entry[1].memory_bytes !== undefined,
  );
  if (nodes.length === 0) return null;
  const fullest = (title: string, use: (one: Resources) => number): [string, Resources] => {
    const [name, one] = nodes.reduce((most, each) => (use(each[1]) > use(most[1]) ? each : most));
    return [title + onNode(name) + (nodes.length > 1 ? ', the fullest node' : ''), one];
  };
  const spare = (one: Resources) => Math.max(0, one.disk_free_bytes - one.disk_free_limit_bytes);
  const [memoryName, memory] = fullest('Memory', one => one.memory_bytes / (one.memory_limit_bytes || 2 ** 50));
  const [diskName, disk] = fullest('Disk', one => -spare(one));
  const limit = memory.memory_limit_bytes;
  return (
    <div class="limits">
      <Meter
        name={memoryName}
        used={memory.memory_bytes}
        limit={limit}
        text={bytes(memory.memory_bytes) + (limit ? ` of ${bytes(limit)}` : '')}
        beyond={limit ? 'publishers are blocked above the limit' : 'no limit is set'}
      />
      <Meter
        name={diskName}
        used={disk.store_bytes}
        limit={disk.store_bytes + spare(disk)}
        text={`${bytes(disk.disk_free_bytes)} free, ${bytes(disk.store_bytes)} stored`}
        beyond={`publishers are blocked below ${bytes(disk.disk_free_limit_bytes)}`}
      />
    </div>
  );
}

function Meter(props: { name: string; used: number; limit: number; text: string; beyond: string }) {
  const share = props.limit > 0 ? Math.min(1, props.used / props.limit) : 0;
  return (
    <section>
      <h2>{props.name}</h2>
      <b>{props.text}</b>
      <div class="meter" role="img" aria-label={`${Math.round(share * 100)} % of the limit`}>
        <i class={share > 0.9 ? 'high' : ''} style={{ width: `${share * 100}%` }} />
      </div>
      <span>{props.beyond}</span>
    </section>
  );
}
