// Shovels and federation links, as /api/links reports them.

export interface LinkEnd {
  uri: string;
  vhost: string;
  local: boolean;
  queue?: string;
  exchange?: string;
  /** An AMQP 1.0 end has this instead of a queue or exchange. */
  address?: string;
}

export interface Link {
  kind: 'shovel' | 'federated_exchange' | 'federated_queue';
  vhost: string;
  /** The name of the shovel or the upstream. */
  name: string;
  /** These two are empty until a node has started the link. */
  id: string;
  node: string;
  source: LinkEnd;
  destination: LinkEnd;
  state: 'starting' | 'running' | 'blocked' | 'down';
  since: number;
  exactly_once: boolean;
  forwarded: number;
  failures: number;
  rate: number;
  pending: number;
  lag: number | null;
  last_error: string | null;
  last_error_at: number | null;
}

export const hasProblem = ({ state }: Link): boolean => state === 'down' || state === 'blocked';

/** The last error without the URI that it begins with, for places that show only its first words. */
export const briefError = (link: Link): string => (link.last_error ?? '').replace(/^\w+ amqps?:\S+: /, '');

/** "queue orders at paris:5672/shop". A local end names its virtual host only if that is not the link's. */
export function endText(link: Link, { queue, exchange, address, local, vhost, uri }: LinkEnd): string {
  const named = exchange !== undefined ? `exchange ${exchange}` : queue ? `queue ${queue}` : 'same exchange';
  const object = address ? `address ${address}` : named;
  if (!local) return `${object} at ${uri.replace(/^amqps?:\/\/|\/%2f$/gi, '')}`;
  return vhost === link.vhost ? object : `${object} in ${vhost}`;
}

/** Builds a URI from the fields of a form. An empty address means `vhost` in this cluster. */
export function uriOf(address: string, user: string, password: string, vhost: string): string {
  if (address === '') return `amqp:///${encodeURIComponent(vhost)}`;
  const [, scheme = 'amqp://', rest = ''] = /^(\w+:\/\/)?(.*)$/s.exec(address)!;
  const login = user === '' ? '' : `${encodeURIComponent(user)}:${encodeURIComponent(password)}@`;
  return scheme + login + rest;
}

/** Takes the login out of a pasted URI, so that the form need not show its password. Null if it has none. */
export function splitLogin(uri: string): { address: string; user: string; password: string } | null {
  const [, scheme = '', user, password = '', rest] = /^(\w+:\/\/)?([^:/?]*)(?::([^/?]*))?@(.*)$/.exec(uri) ?? [];
  const decoded = (text: string): string => {
    try {
      return decodeURIComponent(text);
    } catch {
      return text;
    }
  };
  return user === undefined ? null : { address: scheme + rest, user: decoded(user), password: decoded(password) };
}
