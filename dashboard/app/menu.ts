// The pages that there are, and who sees them.

import { isAdministrator, isMonitoring, isPolicymaker } from './session';

export interface Entry {
  path: string;
  name: string;
  /** A page with this name has a tab on a phone. */
  short?: string;
  key?: string;
  isSeen(): boolean;
}

const all = () => true;
const monitoring = () => isMonitoring.value;
const administrator = () => isAdministrator.value;

/** The entries by the heading of their section. */
export const sections: Record<string, Entry[]> = {
  '': [{ path: '/', name: 'Overview', short: 'Overview', key: 'o', isSeen: monitoring }],
  Services: [
    { path: '/services', name: 'Services', short: 'Services', key: 'm', isSeen: monitoring },
    { path: '/workflows', name: 'Workflows', key: 'w', isSeen: monitoring },
    { path: '/actors', name: 'Durable actors', key: 'd', isSeen: monitoring },
    { path: '/supervision', name: 'Supervision', short: 'Actors', key: 's', isSeen: monitoring },
    { path: '/flow', name: 'Flow', key: 'f', isSeen: monitoring },
  ],
  Messaging: [
    { path: '/queues', name: 'Queues', short: 'Queues', key: 'q', isSeen: all },
    { path: '/exchanges', name: 'Exchanges', key: 'e', isSeen: all },
    { path: '/connections', name: 'Connections', key: 'c', isSeen: all },
    { path: '/streams', name: 'Streams', key: 't', isSeen: all },
    { path: '/topics', name: 'Topics', key: 'i', isSeen: all },
    { path: '/consumer-groups', name: 'Consumer groups', key: 'u', isSeen: all },
    { path: '/transactions', name: 'Transactions', key: 'x', isSeen: all },
    { path: '/links', name: 'Shovels and federation', key: 'l', isSeen: () => monitoring() || isPolicymaker.value },
    { path: '/trace', name: 'Trace', key: 'r', isSeen: administrator },
  ],
  Cluster: [
    { path: '/cluster', name: 'Nodes', key: 'n', isSeen: monitoring },
    { path: '/events', name: 'Events', key: 'v', isSeen: monitoring },
  ],
  Administration: [
    { path: '/access', name: 'Access', key: 'a', isSeen: administrator },
    { path: '/policies', name: 'Policies', key: 'p', isSeen: all },
    { path: '/bin', name: 'Trash', key: 'b', isSeen: all },
  ],
};
export const entries = Object.values(sections).flat();
export const seenEntries = (): Entry[] => entries.filter(entry => entry.isSeen());
export const tabEntries = (): Entry[] =>
  seenEntries().filter((entry, index) => (monitoring() ? entry.short : index < 3));
