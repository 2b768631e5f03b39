// The forms that create a shovel, and a federation upstream with its policy.

import { useState } from 'preact/hooks';
import { apiPath, ask, reasonOf } from '../app/api';
import { ownVhosts } from '../app/session';
import { splitLogin, uriOf } from '../live/links';
import { usePlan } from '../live/plan';
import { Sheet } from '../parts/sheet';
import { shortened } from '../parts/words';
import { type PolicyPlan, Preview } from './policy-plan';

/** The values of a form by key, and the controls that edit them. */
function useForm(initial: Record<string, string>) {
  const [values, setValues] = useState<Record<string, string>>({ vhost: ownVhosts.value[0] ?? '/', ...initial });
  const get = (key: string): string => values[key] ?? '';
  const set = (key: string, value: string): void => {
    const login = key.endsWith('address') && splitLogin(value.trim());
    const changes = login
      ? Object.entries(login).map(([part, text]) => [key.replace('address', part), text])
      : [[key, value]];
    setValues(before => ({ ...before, ...Object.fromEntries(changes) }));
  };
  const input = (key: string, label: string, placeholder = '') => (
    <label class="field">
      <span>{label}</span>
      <input
        {...(key.endsWith('password') ? { type: 'password', autocomplete: 'new-password' } : { autocomplete: 'off' })}
        value={get(key)}
        placeholder={placeholder}
        spellcheck={false}
        onInput={event => set(key, event.currentTarget.value)}
      />
    </label>
  );
  const choice = (key: string, label: string, options: string[]) => (
    <label class="field">
      <span>{label}</span>
      <select value={get(key)} onChange={event => set(key, event.currentTarget.value)}>
        {options.map(one => (
          <option key={one} value={one}>
            {one}
          </option>
        ))}
      </select>
    </label>
  );
  return {
    get,
    input,
    choice,
    head: (
      <div class="pair">
        {input('name', 'Name')}
        {ownVhosts.value.length > 1 && choice('vhost', 'Virtual host', ownVhosts.value)}
      </div>
    ),
    broker: (prefix: string, placeholder: string) => (
      <>
        {input(`${prefix}address`, 'URI', placeholder)}
        {get(`${prefix}address`) && (
          <div class="pair">
            {input(`${prefix}user`, 'User', 'guest')}
            {input(`${prefix}password`, 'Password')}
          </div>
        )}
      </>
    ),
    uri: (prefix: string): string => {
      const password = get(`${prefix}password`);
      return uriOf(
        get(`${prefix}address`).trim(),
        get(`${prefix}user`) || (password && 'guest'),
        password,
        get('vhost'),
      );
    },
  };
}

/** A PUT would silently replace an entry of the list at `path`. */
async function requireUnused(path: string, name: string, what: string): Promise<void> {
  const all = await ask<{ name: string }[]>('GET', path);
  if (all.some(one => one.name === name)) throw new Error(`The ${what} ${shortened(name)} already exists`);
}

const endTypes: Record<string, string> = { queue: 'Queue', exchange: 'Exchange', 'AMQP 1.0': 'Address' };

export function NewShovel() {
  const { get, input, choice, head, broker, uri } = useForm({ 'src-type': 'queue', 'dest-type': 'queue' });
  const fields = (prefix: string, legend: string, key: string, keyDefault: string) => (
    <fieldset class="link-end">
      <legend>{legend}</legend>
      {broker(prefix, 'empty for this virtual host')}
      <div class="pair">
        {choice(`${prefix}type`, 'Type', Object.keys(endTypes))}
        {input(`${prefix}name`, endTypes[get(`${prefix}type`)]!)}
        {get(`${prefix}type`) === 'exchange' && input(`${prefix}key`, key, keyDefault)}
      </div>
    </fieldset>
  );
  const keysOf = (prefix: string, key: string): Record<string, string> => ({
    [`${prefix}uri`]: uri(prefix),
    [prefix + endTypes[get(`${prefix}type`)]!.toLowerCase()]: get(`${prefix}name`),
    ...(get(`${prefix}type`) === 'AMQP 1.0' && { [`${prefix}protocol`]: 'amqp10' }),
    ...(get(`${prefix}type`) === 'exchange' && key && { [`${prefix}exchange-key`]: key }),
  });
  return (
    <Sheet
      title="New shovel"
      verb="Create"
      isWide
      isReady={['name', 'src-name', 'dest-name'].every(get)}
      run={async form => {
        await requireUnused(apiPath('parameters', 'shovel', get('vhost')), get('name'), 'shovel');
        const value = {
          ...keysOf('src-', get('src-key') || '#'),
          ...keysOf('dest-', get('dest-key')),
          'src-delete-after': form.has('once') ? 'queue-length' : 'never',
        };
        await ask('PUT', apiPath('parameters', 'shovel', get('vhost'), get('name')), { value });
        return `${shortened(get('name'))} was created`;
      }}
    >
      {head}
      {fields('src-', 'Source', 'Binding key', '#')}
      {fields('dest-', 'Destination', 'Routing key', 'unchanged')}
      {get('src-type') === 'queue' && (
        <label class="check">
          <input type="checkbox" name="once" />
          Move only the messages that are there now, then delete the shovel
        </label>
      )}
    </Sheet>
  );
}

export function NewUpstream() {
  const { get, input, choice, head, broker, uri } = useForm({ target: 'exchanges', priority: '0', hops: '1' });
  const name = get('name');
  const policyName = `federate-${name}`;
  const policyPath = apiPath('policies', get('vhost'), policyName);
  const policy = {
    pattern: get('pattern'),
    'apply-to': get('target'),
    priority: Number(get('priority')),
    definition: { 'federation-upstream': name },
  };
  const plan = usePlan<PolicyPlan>(
    name && policy.pattern ? signal => ask('PUT', `${policyPath}?plan`, policy, { signal }) : null,
    JSON.stringify([policyPath, policy]),
  );
  async function create(): Promise<string> {
    const upstreams = ['parameters', 'federation-upstream', get('vhost')];
    await requireUnused(apiPath(...upstreams), name, 'upstream');
    if (policy.pattern) await requireUnused(apiPath('policies', get('vhost')), policyName, 'policy');
    await ask('PUT', apiPath(...upstreams, name), { value: { uri: uri(''), 'max-hops': Number(get('hops')) } });
    try {
      if (policy.pattern) await ask('PUT', policyPath, policy);
    } catch (error) {
      await ask('DELETE', apiPath(...upstreams, name)).catch(() => {
        throw new Error(`The upstream was created, but its policy was not: ${reasonOf(error)}`);
      });
      throw error;
    }
    return `${shortened(name)} was created`;
  }
  return (
    <Sheet
      title="New federation upstream"
      verb="Create"
      isWide
      isReady={!!name && !!get('address').trim()}
      run={create}
    >
      {head}
      {broker('', 'amqp://host/vhost')}
      <div class="pair">
        {choice('target', 'Federate', ['exchanges', 'queues', 'all'])}
        {input('pattern', 'Whose names match', '^events\\.')}
      </div>
      <div class="pair">
        {input('priority', 'Policy priority')}
        {input('hops', 'Maximum hops')}
      </div>
      <p class="hint">
        A pattern creates the policy {shortened(name ? policyName : 'federate-NAME')}. Of several policies that match a
        name, only the one with the highest priority applies.
      </p>
      <Preview of={plan} />
    </Sheet>
  );
}
