/** The caller of an actor or a run, as the node has authenticated it. */
export interface User {
  /** The name of the user, or the subject of a call token. */
  readonly subject: string;
  /** How the user has logged in. Subjects are unique only together with `via` and `issuer`. */
  readonly via: 'local' | 'token' | 'oauth2' | 'ldap';
  /** The local user that has issued the call token. */
  readonly issuer?: string;
  /** The claims of the call token. It is empty for other logins. */
  readonly claims: Readonly<Record<string, unknown>>;
}

/** The protocol has a plain name for a local user, and JSON for any other. */
export function userOf(text: string | undefined): User | undefined {
  if (!text) return undefined;
  return text.startsWith('{') ? { claims: {}, ...JSON.parse(text) } : { subject: text, via: 'local', claims: {} };
}
