// The cluster as /api/cluster shows it, and what that means in words.

import { counted, shortened } from '../parts/words';
import type { Severity } from './protocol';

export interface Link {
  peer: string;
  connected: boolean;
  round_trip_us: number;
  bytes_sent: number;
  bytes_received: number;
  reconnects: number;
}

/** The figures that only the node itself knows are null while it does not answer. */
export interface Member {
  name: string;
  number: number;
  address: string;
  zone: string | null;
  votes: boolean;
  keeps_queues: boolean;
  running: boolean;
  being_drained: boolean;
  answers: boolean;
  down_since: number | null;
  alarms: string[];
  queues: number;
  version: string | null;
  uptime: number | null;
  schema_index: number | null;
  connections: number | null;
  outbox: number | null;
  links: Link[];
  standby: boolean;
  /** Only a standby has these. Its lag in time is null while it has no whole copy. */
  promoted?: boolean;
  lag_seconds?: number | null;
  lag_entries?: number | null;
  complete_until?: number | null;
}

export interface Replica {
  /** A node that is forgotten has no name. */
  node: string | null;
  votes: boolean;
  running: boolean;
  gets_copy: boolean;
  lag: number | null;
}

export interface QueueName {
  vhost: string;
  name: string;
}

export interface Group {
  id: number;
  leader: string | null;
  term: number;
  queues: number;
  /** The first three by name. */
  coordinators?: number;
  first_queues?: QueueName[];
  kinds?: string[];
  replicas: Replica[];
  /** An operator has put its replicas on these nodes. Empty: the cluster places them. */
  chosen: string[];
}

export interface ClusterState {
  clustered: boolean;
  name: string;
  leader: string | null;
  term: number;
  majority: boolean;
  spreading: boolean;
  unreplicated_queues: number;
  nodes: Member[];
  groups: Group[];
}

/** Counts the changes of the schema that the foremost node has and this one has not. */
export const lagOf = (member: Member, { nodes }: ClusterState): number | null =>
  member.schema_index === null ? null : Math.max(...nodes.map(one => one.schema_index ?? 0)) - member.schema_index;

/** Counts what a node has of the groups. Its lag is unknown while it is down. */
export function shareOf(
  member: Member,
  { groups }: ClusterState,
): { leads: number; replicas: number; lag: number | null } {
  const own = groups.flatMap(one => one.replicas).filter(one => one.node === member.name);
  return {
    leads: groups.filter(one => one.leader === member.name).length,
    replicas: own.length,
    lag: member.running ? own.reduce((sum, one) => sum + (one.lag ?? 0), 0) : null,
  };
}

/** These nodes could take the lead of a group now. Those that lead the fewest come first. */
export function heirsOf(group: Group, cluster: ClusterState): Member[] {
  const canLead = ({ name, answers, being_drained }: Member) =>
    answers &&
    !being_drained &&
    name !== group.leader &&
    group.replicas.some(one => one.node === name && one.votes && one.running && !one.gets_copy);
  if (group.leader === null) return [];
  return cluster.nodes.filter(canLead).sort((a, b) => shareOf(a, cluster).leads - shareOf(b, cluster).leads);
}

export function troubleOf(member: Member): { kind: Severity; text: string } | null {
  if (!member.running) return { kind: 'bad', text: 'down' };
  if (member.alarms.length > 0) return { kind: 'bad', text: `low on ${member.alarms.join(' and ')}` };
  if (!member.answers) return { kind: 'trying', text: 'not responding' };
  return member.being_drained ? { kind: 'trying', text: 'being drained' } : null;
}

/** The node reports a standby as a problem from the same lag on. */
const standbyLagMax = 60;

export function troubleOfStandby(standby: Member): { kind: Severity; text: string } | null {
  if (standby.promoted) return { kind: 'bad', text: 'promoted' };
  if (!standby.running) return { kind: 'bad', text: 'down' };
  if (typeof standby.lag_seconds !== 'number') return { kind: 'trying', text: 'without a complete copy' };
  return standby.lag_seconds > standbyLagMax ? { kind: 'trying', text: 'far behind' } : null;
}

/** The nodes of the cluster are those of its main site: a standby counts for no majority. */
export function verdictOf(
  { nodes, groups, leader, majority }: ClusterState,
  standbys: Member[],
): {
  kind: Severity | 'calm';
  title: string;
  detail: string;
} {
  const voters = nodes.filter(one => one.votes);
  const spare = voters.filter(one => one.running).length - Math.floor(voters.length / 2) - 1;
  const down = nodes.filter(one => !one.running);
  const leaderless = groups.filter(one => one.leader === null);
  // The queues of a group with one voter count at its node.
  const shared = leaderless.filter(one => one.replicas.filter(replica => replica.votes).length > 1);
  const lost = [...down, ...shared].reduce((sum, one) => sum + one.queues, 0);
  const queues = lost > 0 ? `${counted(lost, 'queue')} cannot be used. ` : '';
  if (!majority) {
    return {
      kind: 'bad',
      title: `No majority: ${nodes.length - down.length} of ${counted(nodes.length, 'node')} reachable`,
      detail: `${queues}Nothing can be declared, bound or deleted: bring back ${counted(-spare, 'voting node')}.`,
    };
  }
  const leads = leader === null ? 'A leader is being elected.' : `${shortened(leader, 40)} leads.`;
  const margin =
    spare > 0
      ? `The majority survives the loss of ${counted(spare, 'node')}.`
      : 'Losing one more node would lose the majority.';
  const detail = `${queues}${leads} ${margin}`;
  if (down.length > 1) return { kind: 'bad', title: `${down.length} nodes are down`, detail };
  const worst = down[0] ?? nodes.find(one => troubleOf({ ...one, being_drained: false }));
  const trouble = worst && troubleOf(worst);
  if (trouble) return { kind: trouble.kind, title: `${shortened(worst.name, 40)} is ${trouble.text}`, detail };
  if (leaderless.length > 0)
    return { kind: 'bad', title: `No leader for ${counted(leaderless.length, 'Raft group')}`, detail };
  for (const one of standbys) {
    const its = troubleOfStandby(one);
    if (its) return { kind: its.kind, title: `The standby ${shortened(one.name, 40)} is ${its.text}`, detail };
  }
  const drained = nodes.filter(one => one.being_drained);
  if (drained[0]) {
    const who = drained.length > 1 ? `${drained.length} nodes are` : `${shortened(drained[0].name, 40)} is`;
    return { kind: 'trying', title: `${who} being drained`, detail };
  }
  const title =
    nodes.length === 1
      ? 'The only node is running'
      : nodes.length === 2
        ? 'Both nodes are running'
        : `All ${nodes.length} nodes are running`;
  return { kind: leader === null ? 'trying' : 'calm', title, detail };
}
