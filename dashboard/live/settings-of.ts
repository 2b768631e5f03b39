// A queue's settings are its declaration, its policy and its operator policy, merged as docs/broker/policies.md says.

export interface Setting {
  name: string;
  value: unknown;
  from: string;
  /** Another source says this, and is overruled. */
  other: string;
}

interface Laid {
  type: string;
  arguments: Record<string, unknown>;
  effective_policy_definition: Record<string, unknown>;
}

/** The smaller number holds for these settings. A negative delivery limit is none. */
const limits = [
  'message-ttl',
  'expires',
  'max-length',
  'max-length-bytes',
  'delivery-limit',
  'consumer-timeout',
  'delayed-retry-min',
  'delayed-retry-max',
];
/** A quorum queue takes these settings from its policy. */
const quorumFollowsPolicy = ['overflow', 'delayed-retry-type'];

const shown = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value));

/** `policySource` says where a value of the merged policies is from. */
export function settingsOf(queue: Laid, policySource: (name: string) => string): Setting[] {
  const declared = new Map(Object.entries(queue.arguments).map(([name, value]) => [name.replace(/^x-/, ''), value]));
  const laidDown = new Map(Object.entries(queue.effective_policy_definition));
  const names = [...new Set([...declared.keys(), ...laidDown.keys()])].sort();
  return names.map(name => {
    const own = declared.get(name);
    const policy = laidDown.get(name);
    const isOwn = policy === undefined || (own !== undefined && ownHolds(queue.type, name, own, policy));
    const [value, other] = isOwn ? [own, policy] : [policy, own];
    const from = isOwn ? 'its declaration' : policySource(name);
    const otherSource = isOwn ? policySource(name) : 'its declaration';
    return {
      name,
      value,
      from,
      other: other === undefined || shown(other) === shown(value) ? '' : `${otherSource} says ${shown(other)}`,
    };
  });
}

function ownHolds(type: string, name: string, own: unknown, policy: unknown): boolean {
  if (type === 'stream') return false;
  if (limits.includes(name)) {
    const size = (value: unknown) => (Number(value) < 0 ? Number.POSITIVE_INFINITY : Number(value));
    return size(own) <= size(policy);
  }
  return !(type === 'quorum' && quorumFollowsPolicy.includes(name));
}
