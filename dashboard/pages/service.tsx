// One service: its load, failures, kinds, releases and workers.

import { apiPath, ask } from '../app/api';
import { link } from '../app/router';
import { chosenNode } from '../app/scope';
import { isAdministrator } from '../app/session';
import { actorLabel } from '../live/names';
import { usePath } from '../live/polled';
import {
  type KindLoad,
  type Release,
  type Service,
  type ServiceFailure,
  useKindLoads,
  type Worker,
} from '../live/services';
import { hello } from '../live/socket';
import { Open } from '../parts/act';
import { Failure } from '../parts/failure';
import { Strip } from '../parts/figures';
import { Sparkline } from '../parts/history';
import { Incomplete } from '../parts/node';
import { openSheet, Sheet } from '../parts/sheet';
import { Answer, When } from '../parts/states';
import { count, printable, shortened } from '../parts/words';
import { gist } from '../picture/troubles';
import { hostsOf, loadOf, Records } from './service-parts';
import { runLink } from './workflow-parts';

export function ServicePage({ name }: { name: string }) {
  const answer = usePath<Service>(apiPath('services', name), 2000).answer.value;
  const loads = useKindLoads();
  return (
    <Answer of={answer}>
      {service => (
        <div class="run item service">
          <div class="title">
            <div>
              <h1>
                <a href="/services">Services</a>/{shortened(name, 80)}
              </h1>
              <p class="muted">
                Release {shortened(service.current)}, {hostsOf(service)}
                {chosenNode.value && '. The numbers cover all nodes.'}
              </p>
            </div>
          </div>
          <Incomplete warnings={service.incomplete ? [service.incomplete] : []} />
          <Strip figures={loadOf(service.kinds, loads)} />
          <Warnings {...service} />
          <Kinds names={service.kinds} loads={loads} />
          {service.programs.length > 0 && <Programs {...service} />}
          {service.releases.length > 0 && <Releases service={service} isStale={!!answer.error} />}
          {service.workers > 0 && <Workers name={name} />}
          {service.failing.length > 0 && <h2>Failures</h2>}
          {mergeAlike(service.failing).map(one => (
            <Failing key={one.name + one.reason} {...one} />
          ))}
        </div>
      )}
    </Answer>
  );
}

function Warnings({ current, fell_back_from, releases, programs, incomplete }: Service) {
  const isServed = incomplete || programs.length > 0 || releases.some(one => one.name === current && one.workers > 0);
  return (
    <>
      {!isServed && <p class="why bad">The current release has no worker, so messages wait.</p>}
      {fell_back_from && (
        <p class="why">Release {shortened(fell_back_from)} was current until it had no worker for a minute.</p>
      )}
    </>
  );
}

function Kinds({ names, loads }: { names: string[]; loads: KindLoad[] }) {
  const dead = usePath<{ items: { name: string; vhost: string; messages: number }[] }>(
    '/api/queues?page=1&page_size=500&columns=name,vhost,messages&name=.dead',
    5000,
  ).answer.value.value?.items;
  const rows = names.map(name => {
    const isWorkflow = loads.some(one => one.name === name && one.workflow);
    const queue = dead?.find(one => one.vhost === '/' && one.name === `${name}.dead` && one.messages > 0);
    return {
      Kind: (
        <a href={isWorkflow ? link('workflows', name) : `/actors?name=${encodeURIComponent(name)}/`}>
          {shortened(name)}
        </a>
      ),
      ...loadOf([name], loads),
      'Dead letters': !!queue && <a href={link('queues', '/', queue.name)}>{count(queue.messages)}</a>,
      'Last 15 minutes': <Sparkline of="kind" name={name} metric="out" />,
    };
  });
  return (
    <>
      <h2>Kinds</h2>
      <Records label="Kinds" rows={rows} />
    </>
  );
}

function Programs({ programs, current, releases }: Service) {
  const rows = programs.map(one => ({
    Node: shortened(one.node),
    Release: one.release,
    'Shards led': !!hello.value?.clustered && count(one.shards_led),
    Rollout:
      releases.length === 0 && one.release !== current && `Restart it with release ${current}, one node at a time`,
  }));
  return (
    <>
      <h2>Nodes with this service</h2>
      <Records label="Nodes" rows={rows.sort((a, b) => a.Node.localeCompare(b.Node))} />
    </>
  );
}

function Releases({ service, isStale }: { service: Service; isStale: boolean }) {
  const rows = service.releases.map(one => ({
    Release: (
      <>
        {shortened(one.name)}
        {one.name === service.current && <span class="tag">current</span>}
      </>
    ),
    Registered: <When at={one.registered_at} />,
    Workers: count(one.workers),
    'Open runs': one.open_runs === null ? '–' : count(one.open_runs),
    'Waiting tasks': count(one.backlog),
    'Can be stopped': isStale ? (
      'Unknown'
    ) : one.workers > 0 || service.incomplete ? (
      <Verdict {...one} />
    ) : (
      'It has no worker'
    ),
    Action: isAdministrator.value && one.name !== service.current && (
      <Open run={() => openSheet(<UseRelease service={service.name} release={one} />)}>Make current…</Open>
    ),
  }));
  return (
    <>
      <h2>Releases</h2>
      <Records label="Releases" rows={rows.reverse()} />
    </>
  );
}

function Verdict({ can_stop, stop_reason }: Release) {
  return (
    <>
      <b>{can_stop ? 'Yes' : can_stop === false ? 'No' : 'Unknown'}</b>: {printable(stop_reason)}
    </>
  );
}

function UseRelease({ service, release }: { service: string; release: Release }) {
  const name = shortened(release.name);
  const use = async () => {
    await ask('POST', apiPath('services', service, 'use'), { release: release.name });
    return `${name} is the current release`;
  };
  return (
    <Sheet title={`Use release ${name}`} verb="Make it current" isCareful run={use}>
      <p>New turns and runs go to this release. Open runs stay with theirs while it has a worker.</p>
      {release.workers === 0 && <p class="why">It has no worker, so messages wait until you start one.</p>}
    </Sheet>
  );
}

function Workers({ name }: { name: string }) {
  const rowOf = (one: Worker) => ({
    Worker: shortened(one.name || one.address),
    Release: shortened(one.release),
    State: one.state,
    Node: !!hello.value?.clustered && shortened(one.node),
    SDK: shortened(one.sdk),
    Connected: <When at={one.connected_at} />,
    'Open tasks': count(one.open.turns + one.open.queries + one.open.steps),
    'Ended tasks': count(one.tasks_ended),
  });
  return (
    <>
      <h2>Workers</h2>
      <Answer of={usePath<Worker[]>(`/api/workers?service=${encodeURIComponent(name)}`, 2000).answer.value}>
        {all => <Records label="Workers" rows={all.map(rowOf)} />}
      </Answer>
    </>
  );
}

/** Each node lists its own failures. */
function mergeAlike(all: ServiceFailure[]): ServiceFailure[] {
  const merged = new Map<string, ServiceFailure>();
  for (const one of all) {
    const key = [one.name.split('/')[0], one.state, gist(one.reason)].join();
    merged.set(key, { ...one, count: one.count + (merged.get(key)?.count ?? 0) });
  }
  return [...merged.values()];
}

const failureWords = { failing: 'retrying since', stopped: 'stopped since', step_failed: 'a step threw at' };

function Failing({ name, state, reason, since, count: alike }: ServiceFailure) {
  return (
    <div class={state === 'stopped' ? 'why bad' : 'why'}>
      <p>
        <a href={state === 'failing' ? `/actors?actor=${encodeURIComponent(name)}` : runLink(name)}>
          {shortened(actorLabel(name))}
        </a>
        {alike > 1 && ` and ${count(alike - 1)} more`}: {failureWords[state]} <When at={since} />
      </p>
      <Failure text={reason} />
    </div>
  );
}
