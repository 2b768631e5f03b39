// Who is signed in, and what this user may do. What one may not do is not shown.

import { computed, type Signal, signal } from '@preact/signals';
import { apiPath, ask, onSignedOut, startSession } from './api';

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
  /** The rights come from a token or a directory. A local user of the same name is somebody else. */
  isExternal: boolean;
}

/** `undefined`: not known yet; `null`: nobody. */
export const me = signal<Me | null | undefined>(undefined);
/** The page comes from the node's own machine, the only one from which guest may sign in. */
export const isLocal = signal(false);
/** Why one has to sign in again. */
export const signOutReason = signal('');

interface SingleSignOn {
  /** Why the last attempt failed. */
  error: string;
  /** The session has ended because its token has expired. */
  is_expired: boolean;
}

/** `undefined` if the node has no single sign-on. */
export const singleSignOn = signal<SingleSignOn | undefined>(undefined);
let hasSignedOut = false;

export const isOwnLocalUser = (name: string): boolean => name === me.value?.name && !me.value.isExternal;

export const isAdministrator = computed(() => has('administrator'));
export const isMonitoring = computed(() => has('administrator', 'monitoring'));
export const isPolicymaker = computed(() => has('administrator', 'policymaker'));

function has(...tags: Tag[]): boolean {
  return tags.some(tag => me.value?.tags.includes(tag));
}

interface Known {
  name: string;
  tags: string[];
  /** The virtual hosts of an external user, each with whether the user may declare anything there. */
  vhosts?: Record<string, boolean>;
}

async function enter({ name, tags, vhosts }: Known): Promise<void> {
  // '?' stands for patterns that only the node knows, so `may` asks it.
  const permissions = vhosts
    ? Object.keys(vhosts).map(vhost => ({ vhost, configure: vhosts[vhost] ? '?' : '', write: '?', read: '?' }))
    : await ask<Permission[]>('GET', apiPath('users', name, 'permissions'));
  me.value = { name, tags, permissions, isExternal: !!vhosts };
}

type Nobody = { is_local: boolean; oauth?: SingleSignOn };

function leave(nobody: Nobody): void {
  isLocal.value = nobody.is_local;
  singleSignOn.value = nobody.oauth;
  me.value = null;
}

const askSession = () => ask<Known | Nobody>('GET', '/api/session?optional');
const adopt = (known: Known | Nobody) => ('name' in known ? enter(known) : leave(known));

export async function loadSession(): Promise<void> {
  await adopt(await askSession());
}

/** After a sign-out or a failure, the provider asks for a login even if it has a session, so one can change users. */
export function goToProvider(): void {
  const prompt = hasSignedOut || singleSignOn.value?.error ? '&prompt=login' : '';
  location.assign(`/api/oauth/login?return=${encodeURIComponent(location.pathname + location.search)}${prompt}`);
}

export async function signIn(username: string, password: string): Promise<void> {
  const known = await startSession<Known>(username, password);
  signOutReason.value = '';
  await enter(known);
}

export async function signOut(): Promise<void> {
  await ask('DELETE', '/api/session');
  me.value = null;
  hasSignedOut = true;
  const known = await askSession();
  // Somebody may have signed in meanwhile.
  if (!me.value) await adopt(known);
}

onSignedOut(answer => {
  if (!me.value) return;
  signOutReason.value = 'Your session has ended. Sign in again to continue.';
  leave(answer as Nobody);
  // A provider that still has its own session sends the browser straight back with a new token.
  if (singleSignOn.value?.is_expired) goToProvider();
});

type Right = 'configure' | 'write' | 'read';

interface Judged {
  rights: Signal<Partial<Record<Right, boolean>>>;
  answered: Promise<unknown>;
}

const judged = new WeakMap<Permission, Map<string, Judged>>();
const grantedIn = (vhost: string) => me.value?.permissions.find(one => one.vhost === vhost);
const isPlain = (pattern: string) => pattern === '' || pattern === '.*';

// The node evaluates the patterns, once for each name: the browser's regular expressions are others.
function judge(granted: Permission, name: string): Judged {
  const names = judged.get(granted) ?? new Map<string, Judged>();
  judged.set(granted, names);
  const known = names.get(name);
  if (known) return known;
  const rights: Judged['rights'] = signal({});
  const answered = ask<Record<Right, boolean>>('GET', apiPath('may', granted.vhost, name || 'amq.default')).then(
    answer => {
      rights.value = answer;
    },
    () => names.delete(name),
  );
  names.set(name, { rights, answered });
  return { rights, answered };
}

/** Whether the user has this permission for a queue or an exchange. False until the node has said so; a page then changes. */
export function may(what: Right, vhost: string, name: string): boolean {
  const granted = grantedIn(vhost);
  if (!granted || (name === 'amq.kept' && !isAdministrator.value)) return false;
  return isPlain(granted[what]) ? granted[what] !== '' : judge(granted, name).rights.value[what] === true;
}

/** Waits until `may` knows this name, for callers that ask only once. */
export async function untilJudged(vhost: string, name: string): Promise<void> {
  const granted = grantedIn(vhost);
  if (granted && ![granted.configure, granted.write, granted.read].every(isPlain)) await judge(granted, name).answered;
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
