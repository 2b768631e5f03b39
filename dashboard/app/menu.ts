// The pages that there are, and who sees them.

import { isAdministrator, isMonitoring, isPolicymaker } from './session';

export interface Entry {
  path: string;
  name: string;
  /** On a phone's tab. */
  short?: string;
  key?: string;
  isSeen(): boolean;
}

const all = () => true;
const monitoring = () => isMonitoring.value;
export const entries: (Entry | null)[] = [
  { path: '/', name: 'Overview', key: 'o', isSeen: monitoring },
  { path: '/supervision', name: 'Supervision', short: 'Actors', key: 's', isSeen: monitoring },
  { path: '/queues', name: 'Queues', key: 'q', isSeen: all },
  { path: '/flow', name: 'Flow', key: 'f', isSeen: monitoring },
  { path: '/exchanges', name: 'Exchanges', key: 'e', isSeen: all },
  { path: '/connections', name: 'Connections', key: 'c', isSeen: all },
  { path: '/streams', name: 'Streams', key: 't', isSeen: all },
  { path: '/topics', name: 'Topics', key: 'i', isSeen: all },
  { path: '/consumer-groups', name: 'Groups', key: 'u', isSeen: all },
  { path: '/actors', name: 'Durable actors', key: 'd', isSeen: monitoring },
  { path: '/workflows', name: 'Workflows', key: 'w', isSeen: monitoring },
  null,
  { path: '/cluster', name: 'Cluster', key: 'n', isSeen: monitoring },
  { path: '/links', name: 'Links', key: 'l', isSeen: () => isMonitoring.value || isPolicymaker.value },
  { path: '/access', name: 'Access', key: 'a', isSeen: () => isAdministrator.value },
  { path: '/policies', name: 'Policies', key: 'p', isSeen: all },
  { path: '/events', name: 'Events', key: 'v', isSeen: monitoring },
  { path: '/trace', name: 'Trace', key: 'r', isSeen: () => isAdministrator.value },
  { path: '/bin', name: 'Trash', key: 'b', isSeen: all },
];
export const seenEntries = (): Entry[] => entries.filter(entry => entry?.isSeen()) as Entry[];
