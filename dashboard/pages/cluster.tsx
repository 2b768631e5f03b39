// Does a majority hold, and who lags?

import { apiPath, ask } from '../app/api';
import { isAdministrator } from '../app/session';
import { isNarrow } from '../app/settings';
import { type ClusterState, type Group, lagOf, type Member, type Replica, troubleOf, verdictOf } from '../live/cluster';
import { usePath } from '../live/polled';
import { hello } from '../live/socket';
import { Open } from '../parts/act';
import { Strip } from '../parts/figures';
import { NodeIsDown, NoLeader } from '../parts/node';
import { Shape } from '../parts/shapes';
import { openSheet, Sheet } from '../parts/sheet';
import { Answer, Command, Empty, When } from '../parts/states';
import { bytes, count, counted, duration, micros, shortened } from '../parts/words';

export function Cluster() {
  const { answer } = usePath<ClusterState>('/api/cluster');
  return (
    <>
      <h1 class="unseen">Cluster</h1>
      <Answer of={answer.value}>{now => (now.clustered ? <Members cluster={now} /> : <Alone />)}</Answer>
    </>
  );
}

function Alone() {
  return (
    <Empty title="This node is alone">
      <p>In a cluster, clients connect to any node and use the queues of all. To try three on your machine:</p>
      <Command text="posthorn cluster start-local 3" />
      <p>Started with these options, this node founds one and keeps all that it has:</p>
      <Command text="--cluster HOST:25672 --cluster-secret-file FILE" />
      <p>A new node gets the same secret, its own address, and this one to join:</p>
      <Command text="--cluster-nodes HOST:25672" />
    </Empty>
  );
}

function Members({ cluster }: { cluster: ClusterState }) {
  const { kind, title, detail } = verdictOf(cluster);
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
      {cluster.groups.length > 0 && <Groups groups={cluster.groups} />}
      <p class="hint">
        The cluster is called {shortened(cluster.name)}, and is in term {count(cluster.term)}. <b>Outbox</b> counts dead
        letters and other messages that wait for another node. <b>Schema lag</b> counts the changes to queues,
        exchanges, users and policies that a node has yet to follow.
        {cluster.groups.length > 0 &&
          ' Replicated queues and actors live in groups, which work while a majority of their replicas runs.'}
      </p>
    </div>
  );
}

function Card({ member, cluster }: { member: Member; cluster: ClusterState }) {
  const trouble = troubleOf(member);
  const lag = lagOf(member, cluster);
  const known = (n: number | null) => (n === null ? '–' : count(n));
  return (
    <li class={trouble?.kind} aria-label={member.name}>
      <header>
        <h3>{shortened(member.name, 40)}</h3>
        {member.name === cluster.leader && <span class="tag leads">leader</span>}
        {!member.votes && <span class="tag">no vote</span>}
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
            , gone since <When at={member.down_since} />
          </>
        )}
      </p>
      <Strip
        figures={{
          [member.queues === 1 ? 'queue' : 'queues']: count(member.queues),
          [member.connections === 1 ? 'connection' : 'connections']: known(member.connections),
          outbox: known(member.outbox),
          'schema lag': known(lag),
        }}
      />
      {member.answers && cluster.nodes.length > 1 && <Links member={member} cluster={cluster} />}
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

function Links({ member, cluster }: { member: Member; cluster: ClusterState }) {
  const row = ({ name }: Member) => {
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
            <Shape kind={link ? 'trying' : 'bad'} word="" /> {link ? 'connects again' : 'no link'}
          </td>
        )}
      </tr>
    );
  };
  return (
    <table>
      <thead>
        <tr>
          {['Link to', 'Round trip', 'Sent', 'Received', 'Cuts'].map(title => (
            <th key={title}>{title}</th>
          ))}
        </tr>
      </thead>
      <tbody>{cluster.nodes.filter(one => one !== member).map(row)}</tbody>
    </table>
  );
}

function Groups({ groups }: { groups: Group[] }) {
  return (
    <table class="plain groups" aria-label="Groups">
      <thead>
        <tr>
          <th>Group</th>
          <th>Leader</th>
          <th class="number">Queues</th>
          {!isNarrow.value && <th class="number">Term</th>}
          <th>Replicas</th>
        </tr>
      </thead>
      <tbody>
        {groups.map(one => (
          <tr key={one.id}>
            <td>{one.id}</td>
            <td>{one.leader === null ? <NoLeader /> : shortened(one.leader, 30)}</td>
            <td class="number">{count(one.queues)}</td>
            {!isNarrow.value && <td class="number">{count(one.term)}</td>}
            <td>
              <ul>
                {one.replicas.map((replica, index) => (
                  <li key={index}>
                    <ReplicaState replica={replica} />
                  </li>
                ))}
              </ul>
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function ReplicaState({ replica }: { replica: Replica }) {
  if (replica.node === null) return <span class="muted">a forgotten node</span>;
  if (!replica.running) return <NodeIsDown node={replica.node} />;
  const note = replica.gets_copy
    ? 'gets a copy'
    : !replica.votes
      ? 'no vote'
      : replica.lag
        ? `${count(replica.lag)} behind`
        : '';
  return (
    <>
      {shortened(replica.node, 30)}
      {note && <span class="tag">{note}</span>}
    </>
  );
}

const namedMax = 10;

function Forget({ member }: { member: Member }) {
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
      <p>This is for a node that is gone for good: it can come back only with an empty data directory.</p>
      <p class="name">
        {member.queues > 0 ? <b>{queues} will be lost with all messages</b> : 'No queue lives on it'}
        {named.length > 0 && `: ${named.join(', ')}`}
        {named.length > 0 && member.queues > named.length && ` and ${count(member.queues - named.length)} more`}.
        Durable actors and delayed messages that only it keeps are lost. Replicated queues go on with their other
        replicas.
      </p>
    </Sheet>
  );
}
