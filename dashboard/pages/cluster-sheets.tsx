// The sheets of the page Nodes. All but Drain tell of the cluster as it was when the sheet opened.

import { useState } from 'preact/hooks';
import { apiPath, ask } from '../app/api';
import { type ClusterState, type Group, heirsOf, type Member, shareOf } from '../live/cluster';
import { usePath } from '../live/polled';
import { Sheet } from '../parts/sheet';
import { count, counted, shortened } from '../parts/words';

export const drainPath = (member: Member): string => apiPath('cluster', 'nodes', member.name, 'drain');

export function LeadElsewhere({ group, cluster }: { group: Group; cluster: ClusterState }) {
  const heirs = heirsOf(group, cluster);
  const [to, setTo] = useState(heirs[0]?.name ?? '');
  return (
    <Sheet
      title={`Transfer leadership of Raft group ${group.id}`}
      verb={`Let ${shortened(to, 30)} lead`}
      run={async () => {
        await ask('POST', '/api/cluster/transfer', { group: group.id, to });
        return `${shortened(to, 30)} leads Raft group ${group.id}`;
      }}
    >
      <p class="name">
        {shortened(group.leader ?? '', 30)} hands over {counted(group.queues, 'queue')}. Clients notice a short pause,
        and lose nothing.
      </p>
      <fieldset class="options heirs">
        <legend>New leader</legend>
        {heirs.map(one => (
          <label key={one.name}>
            <input type="radio" name="to" checked={to === one.name} onChange={() => setTo(one.name)} />
            <b class="name">{shortened(one.name, 30)}</b>
            <span>
              leads {counted(shareOf(one, cluster).leads, 'Raft group')}
              {one.zone && `, in zone ${shortened(one.zone, 20)}`}
            </span>
          </label>
        ))}
      </fieldset>
    </Sheet>
  );
}

export function Drain({ member, cluster: atClick }: { member: Member; cluster: ClusterState }) {
  // A new leader has not heard from its replicas for a moment, and would seem to have no heir as long as this is open.
  const cluster = usePath<ClusterState>('/api/cluster').answer.value.value ?? atClick;
  const name = shortened(member.name, 30);
  const led = cluster.groups.filter(one => one.leader === member.name);
  const kept = led.filter(one => heirsOf(one, cluster).length === 0).length;
  const groups = counted(led.length - kept, 'Raft group');
  const unreplicated = member.queues - led.reduce((sum, one) => sum + one.queues, 0);
  return (
    <Sheet
      title={`Drain ${name}`}
      verb={led.length > kept ? `Drain, hand over ${groups}` : 'Drain it'}
      isCareful
      run={async fields => {
        await ask('POST', `${drainPath(member)}?close=${fields.has('close')}`);
        return `${name} is being drained`;
      }}
    >
      <p class="name">
        {led.length > kept ? `Other nodes take over leadership of ${groups}. ` : ''}
        {name} fails its readiness checks, so load balancers send clients elsewhere until it is resumed or restarted.
      </p>
      {kept > 0 && <p class="why">It still leads {counted(kept, 'Raft group')} that no other node can take over.</p>}
      {unreplicated > 0 && (
        <p class="why">
          It keeps {counted(unreplicated, 'queue')} with one replica, which will be unavailable if it stops.
        </p>
      )}
      <label class="check">
        <input type="checkbox" name="close" />
        Close its {counted(member.connections ?? 0, 'connection')}, and accept no new ones
      </label>
    </Sheet>
  );
}

export function Rebalance({ cluster }: { cluster: ClusterState }) {
  const chosen = cluster.groups.filter(one => one.chosen.length > 0).length;
  return (
    <Sheet
      title="Rebalance"
      verb={`Rebalance ${counted(cluster.groups.length, 'Raft group')}`}
      isCareful
      run={async fields => {
        await ask('POST', `/api/cluster/rebalance?reset=${fields.has('reset')}`);
        return 'The Raft groups are being rebalanced';
      }}
    >
      <p>
        Leaders and replicas move until they are evenly spread over the nodes in service. Moving a leader causes a short
        pause; replicas are copied in the background.
      </p>
      <table class="plain" aria-label="Current distribution">
        <thead>
          <tr>
            <th>Node</th>
            <th class="number">Raft groups led</th>
            <th class="number">Replicas</th>
          </tr>
        </thead>
        <tbody>
          {cluster.nodes.map(one => (
            <tr key={one.number}>
              <td>{shortened(one.name, 30)}</td>
              <td class="number">{count(shareOf(one, cluster).leads)}</td>
              <td class="number">{count(shareOf(one, cluster).replicas)}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {chosen > 0 && (
        <label class="check">
          <input type="checkbox" name="reset" />
          Also move the replicas that were placed by hand, in {counted(chosen, 'Raft group')}
        </label>
      )}
    </Sheet>
  );
}

const namedMax = 10;

export function Forget({ member }: { member: Member }) {
  const path = '/api/queues?page=1&page_size=500&sort=state&columns=name,vhost,node,type';
  const { value } = usePath<{ items: Record<'name' | 'vhost' | 'node' | 'type', string>[] }>(path, 10_000).answer.value;
  const named = (value?.items ?? [])
    .filter(one => one.node === member.name && one.type !== 'actor')
    .slice(0, namedMax)
    .map(one => shortened(one.name, 40) + (one.vhost === '/' ? '' : ` in ${shortened(one.vhost, 20)}`));
  const name = shortened(member.name, 30);
  const queues = counted(member.queues, 'queue');
  return (
    <Sheet
      title={`Forget ${name}`}
      verb={member.queues > 0 ? `Forget, delete ${queues}` : 'Forget it'}
      isDangerous
      typed={member.name}
      run={async () => {
        await ask('DELETE', `${apiPath('cluster', 'nodes', member.name)}?force=${member.queues > 0}`);
        return `${name} is forgotten`;
      }}
    >
      <p>Use this only for a permanently lost node. It can rejoin only with an empty data directory.</p>
      <p class="name">
        {member.queues > 0 ? <b>{queues} will be lost with all messages</b> : 'No queue is stored only on it'}
        {named.length > 0 && `: ${named.join(', ')}`}
        {named.length > 0 && member.queues > named.length && ` and ${count(member.queues - named.length)} more`}.
        Durable actors and delayed messages stored only on it are lost. Replicated queues continue with their other
        replicas.
      </p>
    </Sheet>
  );
}
