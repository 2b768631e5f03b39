// "May this user write to that name?" The node answers, because a browser reads patterns in another way.

import { useState } from 'preact/hooks';
import { apiPath, ask } from '../app/api';
import { usePlan } from '../live/plan';
import { printable, shortened } from '../parts/words';

const verbs: Record<string, string> = { write: 'write to', read: 'read from', configure: 'configure' };

export function Question({
  users,
  vhosts,
  chosen,
  at,
}: {
  at: number;
  users: string[];
  vhosts: string[];
  chosen: string | null;
}) {
  const [asked, setAsked] = useState({ user: chosen ?? '', vhost: '/', permission: 'write', name: '', key: '' });
  const { vhost, permission, name, key } = asked;
  const user = users.includes(asked.user) ? asked.user : (users[0] ?? '');
  const field = (what: keyof typeof asked, label: string) => ({
    'aria-label': label,
    value: what === 'user' ? user : asked[what],
    onInput: (event: Event) => setAsked({ ...asked, [what]: (event.target as HTMLInputElement).value }),
  });
  const options = (all: string[], wordOf = (one: string) => shortened(one, 24)) =>
    all.map(one => (
      <option key={one} value={one}>
        {wordOf(one)}
      </option>
    ));
  const path = `${apiPath('permissions', vhost, user)}?plan&permission=${permission}&name=${encodeURIComponent(name)}${key && `&routing_key=${encodeURIComponent(key)}`}`;
  const { value, fault } = usePlan<{ allowed: boolean; reason: string }>(
    name ? signal => ask('GET', path, undefined, { signal }) : null,
    `${path} ${at}`,
  );
  return (
    <section class="question" aria-label="Check a user’s permissions">
      <div class="bar">
        May
        <select {...field('user', 'User')}>{options(users)}</select>
        <select {...field('permission', 'Operation')}>{options(Object.keys(verbs), one => verbs[one]!)}</select>
        <input {...field('name', 'Queue or exchange')} placeholder="queue or exchange" spellcheck={false} />
        <input {...field('key', 'Routing key')} placeholder="routing key, if any" spellcheck={false} />
        {vhosts.length > 1 && (
          <>
            in <select {...field('vhost', 'Virtual host')}>{options(vhosts)}</select>
          </>
        )}
      </div>
      <p role="status" class="name">
        {value ? (
          <>
            <b>{value.allowed ? 'Yes' : 'No'}:</b> {printable(value.reason)}.
          </>
        ) : (
          <span class="muted">{fault ?? 'Type a name to see which permission pattern applies.'}</span>
        )}
      </p>
    </section>
  );
}
