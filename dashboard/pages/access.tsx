// Who may do what?

import { useState } from 'preact/hooks';
import { apiPath, ask } from '../app/api';
import { useOrder } from '../app/orders';
import { address, setQuery } from '../app/router';
import { isOwnLocalUser } from '../app/session';
import { isNarrow } from '../app/settings';
import { useWhole } from '../live/lists';
import { usePoll } from '../live/polled';
import { Act, Open } from '../parts/act';
import { Filter, filterOf } from '../parts/filter';
import { closeSheet, openSheet, Sheet } from '../parts/sheet';
import { Answer, Empty } from '../parts/states';
import { type Column, Table } from '../parts/table';
import { count, shortened } from '../parts/words';
import { Question } from './access-question';
import { EditVhost, Vhosts } from './access-vhosts';

const tags: [string, string][] = [
  ['administrator', 'has full access'],
  ['monitoring', 'sees all virtual hosts, queues and actors'],
  ['policymaker', 'sets policies where it has permissions'],
  ['management', 'sees its own virtual hosts and connections'],
];

interface Permission {
  user: string;
  vhost: string;
  configure: string;
  write: string;
  read: string;
}
interface User {
  name: string;
  tags: string[] | string;
  limits: Record<string, number>;
}
export interface Vhost {
  name: string;
  description: string;
  default_queue_type?: string;
  encrypted?: boolean;
}
interface Limits {
  used_bytes?: number;
  vhost: string;
  value: Record<string, number>;
}
export interface Access {
  users: User[];
  permissions: Permission[];
  vhosts: Vhost[];
  limits: Limits[];
}

const tagsOf = (user: User): string[] =>
  typeof user.tags === 'string' ? user.tags.split(',').filter(Boolean) : user.tags;

export function AccessPage() {
  const see = address.value.query.get('see') === 'vhosts' ? 'vhosts' : 'users';
  const chosen = address.value.query.get('user');
  useOrder({ new: () => openSheet(see === 'users' ? <NewUser /> : <EditVhost />) });
  const { answer } = usePoll<Access>(
    async signal => {
      const read = <T,>(what: string) => ask<T>('GET', apiPath(what), undefined, { signal });
      const [users, permissions, vhosts, limits] = await Promise.all([
        read<User[]>('users'),
        read<Permission[]>('permissions'),
        read<Vhost[]>('vhosts'),
        read<Limits[]>('vhost-limits'),
      ]);
      return { users, permissions, vhosts, limits };
    },
    'access',
    5000,
  );
  return (
    <>
      <div class="bar">
        <h1>Access</h1>
        <div class="parts" role="tablist">
          {(['users', 'vhosts'] as const).map(one => (
            <button
              key={one}
              type="button"
              role="tab"
              aria-selected={see === one}
              onClick={() => setQuery({ see: one === 'users' ? null : one, name: null, user: null })}
            >
              {one === 'users' ? 'Users' : 'Virtual hosts'}
            </button>
          ))}
        </div>
        <Filter label="Filter by name" />
        <span class="end">
          <Open run={() => openSheet(see === 'users' ? <NewUser /> : <EditVhost />)}>
            {see === 'users' ? 'New user…' : 'New virtual host…'}
          </Open>
        </span>
      </div>
      <Answer of={answer.value}>
        {access =>
          see === 'users' ? (
            <>
              <Question
                key={chosen}
                chosen={chosen}
                at={answer.value.at}
                users={access.users.map(one => one.name)}
                vhosts={access.vhosts.map(one => one.name)}
              />
              <Users access={access} at={answer.value.at} />
            </>
          ) : (
            <Vhosts access={access} at={answer.value.at} />
          )
        }
      </Answer>
    </>
  );
}

interface UserRow extends User {
  where: Permission[];
}

function Users({ access, at }: { access: Access; at: number }) {
  const sort = address.value.query.get('sort') ?? 'name';
  const chosen = address.value.query.get('user');
  const name = filterOf();
  const rows = access.users.map(
    (user): UserRow => ({ ...user, where: access.permissions.filter(one => one.user === user.name) }),
  );
  const list = useWhole<UserRow>({ value: rows, at, error: null }, { sort, name, textOf: row => row.name });
  const user = rows.find(one => one.name === chosen);
  const columns: Column<UserRow>[] = [
    { title: 'Name', sort: 'name', width: 'minmax(120px, 1fr)', cell: row => shortened(row.name, 60) },
    {
      title: 'Tags',
      width: 'minmax(110px, 1fr)',
      cell: row => tagsOf(row).join(', ') || <span class="muted">none: messaging only</span>,
    },
    {
      title: 'Permissions in',
      width: 'minmax(140px, 2fr)',
      cell: row =>
        row.where.length > 0 ? (
          shortened(row.where.map(one => one.vhost).join(', '), 100)
        ) : (
          <span class="muted">no virtual host</span>
        ),
    },
    {
      title: 'Limits',
      width: 'minmax(110px, 1fr)',
      from: 600,
      cell: row =>
        Object.entries(row.limits)
          .map(([what, most]) => `${count(most)} ${what.replace('max-', '')}`)
          .join(', '),
    },
  ];
  if (user && isNarrow.value) {
    return (
      <section class="panel">
        <UserPanel user={user} vhosts={access.vhosts} />
      </section>
    );
  }
  return (
    <div class={user ? 'beside' : 'whole'}>
      <Table
        label="Users"
        columns={columns}
        list={list}
        keyOf={row => row.name}
        open={row => setQuery({ user: row.name }, chosen ? 'replace' : 'push')}
        isChosen={row => row.name === chosen}
        sort={sort}
        onSort={to => setQuery({ sort: to })}
        filter={name}
        onClear={() => setQuery({ name: null })}
        phone={row => ({
          title: shortened(row.name, 34),
          detail: `${tagsOf(row).join(', ') || 'no tags'}; ${row.where.map(one => one.vhost).join(', ') || 'no permissions'}`,
        })}
        empty={<Empty title="No user" />}
      />
      {user && (
        <aside class="panel">
          <UserPanel user={user} vhosts={access.vhosts} />
        </aside>
      )}
    </div>
  );
}

function UserPanel({ user, vhosts }: { user: UserRow; vhosts: Vhost[] }) {
  const own = tagsOf(user);
  const isMe = isOwnLocalUser(user.name);
  useOrder({
    password: () => openSheet(<Password name={user.name} />),
    delete: !isMe && (() => openSheet(<DeleteUser name={user.name} />)),
  });
  const free = vhosts.filter(vhost => !user.where.some(one => one.vhost === vhost.name));
  return (
    <>
      <header>
        <h2>{shortened(user.name, 60)}</h2>
        <button type="button" class="quiet" aria-label="Close" onClick={() => setQuery({ user: null })}>
          ×
        </button>
      </header>
      <section>
        <h3>Tags</h3>
        <p>
          {own.length > 0
            ? own.join(', ')
            : 'None: this user can use every messaging protocol, but cannot sign in here.'}
        </p>
      </section>
      <section>
        <h3>Permissions</h3>
        {user.where.length === 0 && <p>This user has no access to any virtual host.</p>}
        {user.where.map(one => (
          <div key={one.vhost} class="permission">
            <p>
              <b>{shortened(one.vhost, 40)}</b>
              <button type="button" class="link" onClick={() => openSheet(<EditPermission permission={one} />)}>
                Change…
              </button>
            </p>
            <dl class="facts">
              {(['configure', 'write', 'read'] as const).map(what => (
                <div key={what}>
                  <dt>{what}</dt>
                  <dd>
                    {one[what] === '' ? (
                      <span class="muted">nothing</span>
                    ) : (
                      <span class="mono">{shortened(one[what], 60)}</span>
                    )}
                  </dd>
                </div>
              ))}
            </dl>
          </div>
        ))}
      </section>
      <div class="acts">
        {free.length > 0 && (
          <Open
            run={() =>
              openSheet(
                <EditPermission
                  permission={{ user: user.name, vhost: free[0]!.name, configure: '.*', write: '.*', read: '.*' }}
                  choices={free}
                />,
              )
            }
          >
            Add a virtual host…
          </Open>
        )}
        <Open run={() => openSheet(<EditTags user={user} />)}>Tags…</Open>
        <Open run={() => openSheet(<Password name={user.name} />)}>Password…</Open>
        <Open run={() => openSheet(<UserLimits user={user} />)}>Limits…</Open>
        {own.length > 0 && <Open run={() => openSheet(<SignOut name={user.name} />)}>Sign out everywhere…</Open>}
        {!isMe && (
          <Open kind="no" run={() => openSheet(<DeleteUser name={user.name} />)}>
            Delete…
          </Open>
        )}
      </div>
    </>
  );
}

function TagChoice({ own }: { own: string[] }) {
  return (
    <fieldset class="options">
      <legend>Tags, for the dashboard and the command line</legend>
      {tags.map(([tag, what]) => (
        <label key={tag} class="tags">
          <input type="checkbox" name="tag" value={tag} defaultChecked={own.includes(tag)} />
          <b>{tag}</b>
          <span>{what}</span>
        </label>
      ))}
    </fieldset>
  );
}

/** The tags that were chosen, and those that this page does not know. */
const chosenTags = (fields: FormData, own: string[] = []): string[] => [
  ...fields.getAll('tag').map(String),
  ...own.filter(one => !tags.some(([tag]) => tag === one)),
];

function NewUser() {
  const [name, setName] = useState('');
  return (
    <Sheet
      title="New user"
      verb="Add the user"
      isReady={name !== ''}
      run={async fields => {
        await ask('PUT', `${apiPath('users', name)}?if-new`, {
          password: fields.get('password'),
          tags: chosenTags(fields),
        });
        if (fields.get('all'))
          await ask('PUT', apiPath('permissions', '/', name), { configure: '.*', write: '.*', read: '.*' });
        setQuery({ user: name });
        return `${shortened(name)} may sign in`;
      }}
    >
      <label class="field">
        <span>Name</span>
        <input
          value={name}
          autocomplete="off"
          spellcheck={false}
          onInput={event => setName(event.currentTarget.value)}
        />
      </label>
      <label class="field">
        <span>Password</span>
        <input name="password" type="password" autocomplete="new-password" required />
      </label>
      <TagChoice own={[]} />
      <label class="check">
        <input type="checkbox" name="all" defaultChecked />
        All permissions in the virtual host /
      </label>
    </Sheet>
  );
}

function EditTags({ user }: { user: User }) {
  return (
    <Sheet
      title={`Tags of ${shortened(user.name)}`}
      verb="Save"
      run={async fields => {
        const chosen = chosenTags(fields, tagsOf(user));
        await ask('PUT', apiPath('users', user.name), { tags: chosen });
        return `${shortened(user.name)} has ${chosen.length === 0 ? 'no tags' : chosen.join(', ')}`;
      }}
    >
      <TagChoice own={tagsOf(user)} />
    </Sheet>
  );
}

function Password({ name }: { name: string }) {
  return (
    <Sheet
      title={`New password of ${shortened(name)}`}
      verb="Set the password"
      run={async fields => {
        const user = await ask<User>('GET', apiPath('users', name));
        await ask('PUT', apiPath('users', name), { password: fields.get('password'), tags: user.tags });
        return `${shortened(name)} has a new password`;
      }}
    >
      <p>Existing connections stay open. Browsers have to sign in again.</p>
      <label class="field">
        <span>Password</span>
        <input name="password" type="password" autocomplete="new-password" required />
      </label>
    </Sheet>
  );
}

function EditPermission({ permission, choices }: { permission: Permission; choices?: Vhost[] }) {
  const [vhost, setVhost] = useState(permission.vhost);
  const path = apiPath('permissions', vhost, permission.user);
  return (
    <Sheet
      title={`What ${shortened(permission.user)} may do${choices ? '' : ` in ${shortened(vhost, 40)}`}`}
      verb="Save"
      run={async fields => {
        await ask('PUT', path, {
          configure: fields.get('configure'),
          write: fields.get('write'),
          read: fields.get('read'),
        });
        return `${shortened(permission.user)} now has these permissions in ${shortened(vhost)}`;
      }}
    >
      {choices && (
        <label class="field">
          <span>Virtual host</span>
          <select value={vhost} onChange={event => setVhost(event.currentTarget.value)}>
            {choices.map(one => (
              <option key={one.name}>{one.name}</option>
            ))}
          </select>
        </label>
      )}
      <p class="hint">Regular expressions on queue and exchange names: .* allows all, empty allows none.</p>
      {(
        [
          ['configure', 'Declare and delete'],
          ['write', 'Publish to, and bind queues'],
          ['read', 'Consume from, and bind to exchanges'],
        ] as const
      ).map(([what, text]) => (
        <label key={what} class="field">
          <span>{text}</span>
          <input name={what} class="mono" defaultValue={permission[what]} autocomplete="off" spellcheck={false} />
        </label>
      ))}
      {!choices && (
        <p>
          <Act
            kind="no"
            run={async () => {
              await ask('DELETE', path);
              closeSheet();
              return `${shortened(permission.user)} no longer has access to ${shortened(vhost)}`;
            }}
          >
            Revoke all
          </Act>
        </p>
      )}
    </Sheet>
  );
}

function DeleteUser({ name }: { name: string }) {
  return (
    <Sheet
      title={`Delete the user ${shortened(name)}`}
      verb="Delete the user"
      isDangerous
      typed={name}
      run={async () => {
        await ask('DELETE', apiPath('users', name));
        setQuery({ user: null });
        return `${shortened(name)} is deleted`;
      }}
    >
      <p>Its permissions are removed, and its connections are closed.</p>
    </Sheet>
  );
}

function SignOut({ name }: { name: string }) {
  return (
    <Sheet
      title={`Sign ${shortened(name)} out everywhere`}
      verb="Sign out everywhere"
      isDangerous
      run={async () => {
        await ask('DELETE', apiPath('users', name, 'sessions'));
        return `${shortened(name)} has to sign in again in all browsers`;
      }}
    >
      <p>
        All browsers of this user have to sign in again{isOwnLocalUser(name) && ', this one too'}. Its AMQP connections
        stay open.
      </p>
    </Sheet>
  );
}

const limited = ['connections', 'channels'];

function UserLimits({ user }: { user: User }) {
  return (
    <Sheet
      title={`Limits of ${shortened(user.name)}`}
      verb="Save"
      run={async fields => {
        for (const what of limited) {
          const path = apiPath('user-limits', user.name, `max-${what}`);
          if (fields.get(what) !== '') await ask('PUT', path, { value: Number(fields.get(what)) });
          else if (`max-${what}` in user.limits) await ask('DELETE', path);
        }
        return `The limits of ${shortened(user.name)} apply to new connections and channels`;
      }}
    >
      {limited.map(what => (
        <label key={what} class="field">
          <span>Maximum {what}</span>
          <input
            name={what}
            type="number"
            min="0"
            placeholder="no limit"
            defaultValue={`${user.limits[`max-${what}`] ?? ''}`}
          />
        </label>
      ))}
    </Sheet>
  );
}
