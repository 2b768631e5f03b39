// Who is signed in, and what this user may do. What one may not do is not shown.

import { computed, signal } from '@preact/signals';
import { apiPath, ask, onSignedOut } from './api';

export type Tag = 'administrator' | 'monitoring' | 'policymaker' | 'management';

interface Permission {
  vhost: string;
  configure: string;
  write: string;
  read: string;
}

export interface Me {
  name: string;
  tags: string[];
  permissions: Permission[];
}

/** `undefined`: not known yet; `null`: nobody. */
export const me = signal<Me | null | undefined>(undefined);
/** The page comes from the node's own machine, the only one from which guest may sign in. */
export const isLocal = signal(false);
/** Why one has to sign in again. */
export const signOutReason = signal('');

export const isAdministrator = computed(() => has('administrator'));
export const isMonitoring = computed(() => has('administrator', 'monitoring'));
export const isPolicymaker = computed(() => has('administrator', 'policymaker'));

function has(...tags: Tag[]): boolean {
  return tags.some(tag => me.value?.tags.includes(tag));
}

interface Known {
  name: string;
  tags: string[];
}

async function enter({ name, tags }: Known): Promise<void> {
  me.value = { name, tags, permissions: await ask<Permission[]>('GET', apiPath('users', name, 'permissions')) };
}

export async function loadSession(): Promise<void> {
  const known = await ask<Known | { is_local: boolean }>('GET', '/api/session?optional');
  if ('name' in known) return enter(known);
  isLocal.value = known.is_local;
  me.value = null;
}

export async function signIn(username: string, password: string): Promise<void> {
  const known = await ask<Known>('POST', '/api/session', { username, password });
  signOutReason.value = '';
  await enter(known);
}

export async function signOut(): Promise<void> {
  await ask('DELETE', '/api/session');
  me.value = null;
}

onSignedOut(() => {
  if (!me.value) return;
  signOutReason.value = 'Your session has ended. Sign in again, and you are where you were.';
  me.value = null;
});

const patterns = new Map<string, RegExp | null>();

// The node decides; this only spares its users buttons that would be refused. A pattern that browsers do not know allows here
// nothing that an administrator could miss: it is taken as one that fits.
function fits(pattern: string, name: string): boolean {
  if (pattern === '') return false;
  let compiled = patterns.get(pattern);
  if (compiled === undefined) {
    try {
      compiled = new RegExp(pattern);
    } catch {
      compiled = null;
    }
    patterns.set(pattern, compiled);
  }
  return compiled?.test(name) ?? true;
}

/** Whether the user has this permission for a queue or an exchange. */
export function may(what: 'configure' | 'write' | 'read', vhost: string, name: string): boolean {
  const granted = me.value?.permissions.find(one => one.vhost === vhost);
  return granted !== undefined && fits(granted[what], name);
}

const vhostsWhere = (fits: (one: Permission) => boolean): string[] =>
  (me.value?.permissions ?? [])
    .filter(fits)
    .map(one => one.vhost)
    .sort();
/** The virtual hosts in which the user has permissions. */
export const ownVhosts = computed(() => vhostsWhere(() => true));
/** Those in which the user may make queues and exchanges of some name. */
export const openVhosts = computed(() => vhostsWhere(one => one.configure !== ''));
