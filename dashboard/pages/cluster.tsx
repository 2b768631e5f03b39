// Does a majority hold, and who lags?

import { ask } from '../app/api';
import { isAdministrator } from '../app/session';
import { isNarrow } from '../app/settings';
import {
  type ClusterState,
  type Group,
  heirsOf,
  lagOf,
  type Member,
  type Replica,
  shareOf,
  troubleOf,
  verdictOf,
} from '../live/cluster';
import { usePath } from '../live/polled';
import { hello } from '../live/socket';
import { Act, Open } from '../parts/act';
import { Strip } from '../parts/figures';
import { NodeIsDown, NoLeader } from '../parts/node';
import { Shape } from '../parts/shapes';
import { openSheet } from '../parts/sheet';
import { Answer, Command, Empty, When } from '../parts/states';
import { bytes, count, duration, micros, shortened } from '../parts/words';
import { Contents } from './cluster-contents';
import { LoadCharts, LoadFigures } from './cluster-load';
import { Drain, drainPath, Forget, LeadElsewhere, Rebalance } from './cluster-sheets';
import { Standbys } from './cluster-standbys';

export function Cluster() {
  const { answer } = usePath<ClusterState>('/api/cluster');
  return (
    <>
      <h1 class="unseen">Nodes</h1>
      <Answer of={answer.value}>{now => (now.clustered ? <Members all={now} /> : <Alone nodes={now.nodes} />)}</Answer>
    </>
  );
}

function Alone({ nodes }: { nodes: Member[] }) {
  return (
    <>
      <LoadCharts nodes={nodes.map(one => one.name)} />
      <Empty title="This node is standalone">
        <p>In a cluster, clients connect to any node and use the queues of all. To try three on your machine:</p>
        <Command text="posthorn cluster start-local 3" />
        <p>Started with these options, this node forms a cluster and keeps its data:</p>
        <Command text="--cluster HOST:25672 --cluster-secret-file FILE" />
        <p>A new node gets the same secret, its own address, and this one to join:</p>
        <Command text="--cluster-nodes HOST:25672" />
      </Empty>
    </>
  );
}

function Members({ all }: { all: ClusterState }) {
  const cluster = { ...all, nodes: all.nodes.filter(one => !one.standby) };
  const standbys = all.nodes.filter(one => one.standby);
  const { kind, title, detail } = verdictOf(cluster, standbys);
  // A phone shows two cards at a time, so those in trouble come first there.
  const rank = (one: Member) => (isNarrow.value && troubleOf(one) ? 0 : 1);
  const shown = [...cluster.nodes].sort((a, b) => rank(a) - rank(b));
  return (
    <div class="overview cluster">
      <h2 class="headline">
        {kind !== 'calm' && <Shape kind={kind} word="" />}
        {title}
      </h2>
      <p class="about">{detail}</p>
      <ul class="members">
        {shown.map(one => (
          <Card key={one.number} member={one} cluster={cluster} />
        ))}
      </ul>
      <LoadCharts nodes={cluster.nodes.map(one => one.name)} />
      {standbys.length > 0 && <Standbys standbys={standbys} cluster={cluster} />}
      {cluster.groups.length > 0 && <Groups cluster={cluster} />}
      <p class="hint">
        The cluster is called {shortened(cluster.name)}, and is in term {count(cluster.term)}. <b>Outbox</b> counts dead
        letters and other messages that wait for another node. <b>Metadata lag</b> counts the changes to queues,
        exchanges, users and policies that a node has not applied yet.
        {cluster.groups.length > 0 && (
          <>
            {' '}
            Replicated queues and actors belong to Raft groups, which are available while a majority of their replicas
            is up. <b>Log lag</b> counts the entries that a node's replicas have yet to write.
          </>
        )}
      </p>
    </div>
  );
}

function Card({ member, cluster }: { member: Member; cluster: ClusterState }) {
  const trouble = troubleOf(member);
  const lag = lagOf(member, cluster);
  const share = shareOf(member, cluster);
  const known = (n: number | null) => (n === null ? '–' : count(n));
  return (
    <li class={trouble?.kind} aria-label={member.name}>
      <header>
        <h3>{shortened(member.name, 40)}</h3>
        {member.name === cluster.leader && <span class="tag leads">leader</span>}
        {!member.votes && <span class="tag">no vote</span>}
        {!member.keeps_queues && <span class="tag">keeps no queues</span>}
        {member.zone && <span class="tag">zone {shortened(member.zone, 20)}</span>}
        {member.name === hello.value?.node && <span class="tag">this node</span>}
        {trouble && (
          <b>
            <Shape kind={trouble.kind} word="" /> {trouble.text}
          </b>
        )}
      </header>
      <p class="muted name">
        {member.address}
        {member.uptime !== null && `, version ${member.version}, up for ${duration(member.uptime)}`}
        {member.down_since !== null && (
          <>
            , down since <When at={member.down_since} />
          </>
        )}
      </p>
      {member.running && <LoadFigures node={member.name} />}
      <Strip
        figures={{
          [member.queues === 1 ? 'queue' : 'queues']: count(member.queues),
          [member.connections === 1 ? 'connection' : 'connections']: known(member.connections),
          outbox: known(member.outbox),
          ...(cluster.groups.length > 0 && {
            [share.leads === 1 ? 'Raft group led' : 'Raft groups led']: count(share.leads),
            'log lag': known(share.lag),
          }),
          'metadata lag': known(lag),
        }}
      />
      {member.answers && (cluster.nodes.length > 1 || member.links.length > 0) && (
        <Links member={member} cluster={cluster} />
      )}
      {member.answers && isAdministrator.value && <Service member={member} cluster={cluster} />}
      {!member.running && (
        <footer>
          <p>Start it again: it joins by itself{member.queues > 0 && ', and its queues come back'}.</p>
          {isAdministrator.value && cluster.majority && (
            <Open kind="no" run={() => openSheet(<Forget member={member} />)}>
              Forget…
            </Open>
          )}
        </footer>
      )}
    </li>
  );
}

function Service({ member, cluster }: { member: Member; cluster: ClusterState }) {
  const resume = async () => {
    await ask('DELETE', drainPath(member));
    return `${shortened(member.name, 30)} is in service`;
  };
  return (
    <footer>
      {member.being_drained ? (
        <>
          <p>Load balancers send it no new clients.</p>
          <Act run={resume}>Resume</Act>
        </>
      ) : (
        <Open run={() => openSheet(<Drain member={member} cluster={cluster} />)}>Drain…</Open>
      )}
    </footer>
  );
}

function Links({ member, cluster }: { member: Member; cluster: ClusterState }) {
  // The links may also lead to standbys.
  const peers = new Set([...cluster.nodes.map(one => one.name), ...member.links.map(one => one.peer)]);
  peers.delete(member.name);
  const row = (name: string) => {
    const link = member.links.find(one => one.peer === name);
    return (
      <tr key={name}>
        <td>{shortened(name, 16)}</td>
        {link?.connected ? (
          <>
            <td>{link.round_trip_us > 0 ? micros(link.round_trip_us) : '–'}</td>
            <td>{bytes(link.bytes_sent)}</td>
            <td>{bytes(link.bytes_received)}</td>
            <td>{count(link.reconnects)}</td>
          </>
        ) : (
          <td colSpan={4}>
            <Shape kind={link ? 'trying' : 'bad'} word="" /> {link ? 'reconnecting' : 'not connected'}
          </td>
        )}
      </tr>
    );
  };
  return (
    <table>
      <thead>
        <tr>
          {['Peer', 'Ping', 'Sent', 'Received', 'Outages'].map(title => (
            <th key={title}>{title}</th>
          ))}
        </tr>
      </thead>
      <tbody>{[...peers].map(row)}</tbody>
    </table>
  );
}

function Groups({ cluster }: { cluster: ClusterState }) {
  const mayAct = isAdministrator.value;
  return (
    <section>
      <div class="bar">
        <h3>Raft groups</h3>
        {cluster.spreading && (
          <span class="muted">
            <Shape kind="starting" word="" /> leaders and replicas may still move
          </span>
        )}
        {mayAct && cluster.majority && cluster.nodes.length > 1 && (
          <div class="end">
            <Open run={() => openSheet(<Rebalance cluster={cluster} />)}>Rebalance…</Open>
          </div>
        )}
      </div>
      <table class="plain groups" aria-label="Raft groups">
        <thead>
          <tr>
            <th>ID</th>
            <th>Leader</th>
            <th class="contains">Contains</th>
            {!isNarrow.value && <th class="number">Term</th>}
            <th class="replicas">Replicas</th>
            {mayAct && !isNarrow.value && (
              <th>
                <span class="unseen">Actions</span>
              </th>
            )}
          </tr>
        </thead>
        <tbody>
          {cluster.groups.map(one => (
            <GroupRow key={one.id} group={one} cluster={cluster} />
          ))}
        </tbody>
      </table>
    </section>
  );
}

function GroupRow({ group, cluster }: { group: Group; cluster: ClusterState }) {
  const mayAct = isAdministrator.value;
  const act = mayAct && heirsOf(group, cluster).length > 0 && (
    <Open kind="link" run={() => openSheet(<LeadElsewhere group={group} cluster={cluster} />)}>
      Change leader…
    </Open>
  );
  return (
    <tr>
      <td>{group.id}</td>
      <td>{group.leader === null ? <NoLeader /> : shortened(group.leader, 30)}</td>
      <td>
        <Contents group={group} />
      </td>
      {!isNarrow.value && <td class="number">{count(group.term)}</td>}
      <td>
        <ul>
          {group.replicas.map((replica, index) => (
            <li key={index}>
              <ReplicaState replica={replica} />
            </li>
          ))}
        </ul>
        {group.chosen.length > 0 && <p class="muted">placed by hand</p>}
        {isNarrow.value && act}
      </td>
      {mayAct && !isNarrow.value && <td class="number">{act}</td>}
    </tr>
  );
}

function ReplicaState({ replica }: { replica: Replica }) {
  if (replica.node === null) return <span class="muted">a forgotten node</span>;
  if (!replica.running) return <NodeIsDown node={replica.node} />;
  const note = replica.gets_copy
    ? 'receiving a copy'
    : !replica.votes
      ? 'no vote'
      : replica.lag
        ? `${count(replica.lag)} behind`
        : '';
  return (
    <>
      <Shape kind={replica.gets_copy || !replica.votes ? 'starting' : 'running'} word="" />{' '}
      {shortened(replica.node, 30)}
      {note && <span class="tag">{note}</span>}
    </>
  );
}
