// Is anything wrong?

import { useMemo } from 'preact/hooks';
import { apiPath, ask } from '../app/api';
import { isAdministrator } from '../app/session';
import { health, healthError, samples } from '../live/health';
import { usePath } from '../live/polled';
import type { Problem } from '../live/protocol';
import { rateNow, ratesOf, spanMs } from '../live/samples';
import { hello } from '../live/socket';
import { Act } from '../parts/act';
import { actorName, headline, summary, tell } from '../parts/problem';
import { Shape } from '../parts/shapes';
import { Failed, Loading } from '../parts/states';
import { Timeline } from '../parts/timeline';
import { bytes, count, counted, duration, micros, rate } from '../parts/words';
import { EmptyBin } from './bin-sheets';
import { Particulars } from './overview-remedies';

interface Totals {
  object_totals: Record<'connections' | 'channels' | 'consumers' | 'exchanges' | 'queues', number>;
}
interface Node {
  uptime: number;
  disk_free_limit: number;
  store_used: number;
}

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
  const { problems } = now.value;
  const { kind } = headline(problems);
  return (
    <div class="overview">
      <h1 class="headline">
        {kind !== 'calm' && <Shape kind={kind} />}
        {summary(problems)}
      </h1>
      <About />
      {problems.length > 0 && (
        <ul class="problems">
          {problems.slice(0, shownMax).map(problem => (
            <ProblemRow key={`${problem.node} ${problem.code} ${problem.vhost} ${problem.path}`} problem={problem} />
          ))}
        </ul>
      )}
      {problems.length > shownMax && (
        <p class="hint">And {counted(problems.length - shownMax, 'other')}, less severe.</p>
      )}
      {hello.value?.clustered && (
        <p class="hint">
          The metrics below are for {hello.value.node}, one node of the <a href="/cluster">cluster</a>.
        </p>
      )}
      <Charts />
      <Limits />
    </div>
  );
}

const useThisNode = () => usePath<Node>(hello.value && apiPath('nodes', hello.value.node), 5000).answer.value.value;

function About() {
  const totals = usePath<Totals>('/api/overview?columns=object_totals', 5000).answer.value.value?.object_totals;
  const node = useThisNode();
  return (
    <p class="about">
      {totals && node && (
        <>
          Up for {duration(node.uptime)}, with <a href="/queues">{counted(totals.queues, 'queue')}</a>,{' '}
          <a href="/connections">{counted(totals.connections, 'connection')}</a> and{' '}
          {counted(totals.consumers, 'consumer')}.
        </>
      )}
      &nbsp;
    </p>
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
              await ask('POST', `${apiPath('actors', 'restart')}?path=${encodeURIComponent(told.restart!)}`);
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

type History = Record<'at' | 'published_per_s' | 'delivered_per_s' | 'ready' | 'sync_us', number[]>;

function Charts() {
  const all = samples.value;
  // The node's notes fill the time before this page was opened.
  const from = useMemo(() => (all[0]?.at ?? Date.now()) - spanMs, []);
  const history = usePath<History>(`/api/health/history?from=${from}`, spanMs).answer.value.value;
  const notes = history?.at.filter(at => at < (all[0]?.at ?? 0)).length ?? 0;
  const since = (what: keyof History, seen: (number | null)[]) => {
    const past = history?.[what].slice(0, notes) ?? [];
    // No sync between two notes says nothing about the disk: the line goes on as it was.
    if (what === 'sync_us') for (let at = 1; at < past.length; at++) past[at] ||= past[at - 1]!;
    return [...past, seen[0] ?? past.at(-1) ?? null, ...seen.slice(1)];
  };
  const times = since(
    'at',
    all.map(one => one.at),
  );
  const last = all.at(-1);
  return (
    <div class="charts">
      <Timeline
        title="Messages per second"
        lines={[
          { label: 'in', colour: 'muted' },
          { label: 'out', colour: 'accent', isFilled: true },
        ]}
        values={[
          times,
          since('published_per_s', ratesOf(all, 'published')),
          since('delivered_per_s', ratesOf(all, 'delivered')),
        ]}
        now={[rateNow(all, 'published'), rateNow(all, 'delivered')]}
        format={rate}
      />
      <Timeline
        title="Queued messages"
        lines={[{ label: 'waiting', colour: 'accent', isFilled: true }]}
        values={[
          times,
          since(
            'ready',
            all.map(one => one.ready),
          ),
        ]}
        now={[last?.ready ?? null]}
        format={count}
      />
      <Timeline
        title="Disk sync latency"
        lines={[{ label: 'time', colour: 'accent', isFilled: true }]}
        values={[
          times,
          since(
            'sync_us',
            all.map(one => one.sync_us),
          ),
        ]}
        now={[last?.sync_us ?? null]}
        format={micros}
      />
    </div>
  );
}

function Limits() {
  const node = useThisNode();
  const now = health.value?.value;
  if (!now) return null;
  return (
    <div class="limits">
      <Meter
        name="Memory"
        used={now.memory_bytes}
        limit={now.memory_limit_bytes}
        text={bytes(now.memory_bytes) + (now.memory_limit_bytes ? ` of ${bytes(now.memory_limit_bytes)}` : '')}
        beyond={now.memory_limit_bytes ? 'publishers are blocked above the limit' : 'no limit is set'}
      />
      {node && (
        <Meter
          name="Disk"
          used={node.store_used}
          limit={node.store_used + Math.max(0, now.disk_free_bytes - node.disk_free_limit)}
          text={`${bytes(now.disk_free_bytes)} free, ${bytes(node.store_used)} of messages`}
          beyond={`publishers are blocked below ${bytes(node.disk_free_limit)}`}
        />
      )}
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
