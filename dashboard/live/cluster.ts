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
  votes: boolean;
  running: boolean;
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
}

export interface Replica {
  /** A node that is forgotten has no name. */
  node: string | null;
  votes: boolean;
  running: boolean;
  gets_copy: boolean;
  lag: number | null;
}

export interface Group {
  id: number;
  leader: string | null;
  term: number;
  queues: number;
  replicas: Replica[];
}

export interface ClusterState {
  clustered: boolean;
  name: string;
  leader: string | null;
  term: number;
  majority: boolean;
  nodes: Member[];
  groups: Group[];
}

/** Counts the changes of the schema that the foremost node has and this one has not. */
export const lagOf = (member: Member, { nodes }: ClusterState): number | null =>
  member.schema_index === null ? null : Math.max(...nodes.map(one => one.schema_index ?? 0)) - member.schema_index;

export function troubleOf(member: Member): { kind: Severity; text: string } | null {
  if (!member.running) return { kind: 'bad', text: 'down' };
  if (member.alarms.length > 0) return { kind: 'bad', text: `low on ${member.alarms.join(' and ')}` };
  return member.answers ? null : { kind: 'trying', text: 'not answering' };
}

export function verdictOf({ nodes, groups, leader, majority }: ClusterState): {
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
      title: `No majority: ${nodes.length - down.length} of ${nodes.length} nodes within reach`,
      detail: `${queues}Nothing can be declared, bound or deleted: bring back ${counted(-spare, 'voting node')}.`,
    };
  }
  const leads = leader === null ? 'A leader is being elected.' : `${shortened(leader, 40)} leads.`;
  const margin =
    spare > 0
      ? `The majority survives the loss of ${counted(spare, 'node')}.`
      : 'The majority holds, with no node to spare.';
  const detail = `${queues}${leads} ${margin}`;
  if (down.length > 1) return { kind: 'bad', title: `${down.length} nodes are down`, detail };
  const worst = down[0] ?? nodes.find(troubleOf);
  const trouble = worst && troubleOf(worst);
  if (trouble) return { kind: trouble.kind, title: `${shortened(worst.name, 40)} is ${trouble.text}`, detail };
  if (leaderless.length > 0)
    return { kind: 'bad', title: `No leader for ${counted(leaderless.length, 'group')}`, detail };
  const title =
    nodes.length === 1 ? 'The only node runs' : nodes.length === 2 ? 'Both nodes run' : `All ${nodes.length} nodes run`;
  return { kind: leader === null ? 'trying' : 'calm', title, detail };
}
