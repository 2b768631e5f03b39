// Lists the virtual hosts with their limits, and changes them.

import { useState } from 'preact/hooks';
import { apiPath, ask } from '../app/api';
import { address, setQuery } from '../app/router';
import { useWhole } from '../live/lists';
import { usePath } from '../live/polled';
import { filterOf } from '../parts/filter';
import { openSheet, Sheet } from '../parts/sheet';
import { Empty } from '../parts/states';
import { type Column, Table } from '../parts/table';
import { bytes, counted, shortened } from '../parts/words';
import type { Access, Vhost } from './access';

interface VhostRow extends Vhost {
  users: number;
  limits: Record<string, number>;
  used: number | undefined;
}

const quotaOf = ({ used, limits }: VhostRow): string =>
  used === undefined ? '' : `${bytes(used)} of ${bytes(limits['quota-bytes'] ?? 0)}`;

export function Vhosts({ access, at }: { access: Access; at: number }) {
  const sort = address.value.query.get('sort') ?? 'name';
  const name = filterOf();
  const rows = access.vhosts.map(
    (vhost): VhostRow => ({
      ...vhost,
      users: access.permissions.filter(one => one.vhost === vhost.name).length,
      limits: access.limits.find(one => one.vhost === vhost.name)?.value ?? {},
      used: access.limits.find(one => one.vhost === vhost.name)?.used_bytes,
    }),
  );
  const list = useWhole<VhostRow>({ value: rows, at, error: null }, { sort, name, textOf: row => row.name });
  const columns: Column<VhostRow>[] = [
    { title: 'Name', sort: 'name', width: 'minmax(120px, 1fr)', cell: row => shortened(row.name, 60) },
    {
      title: 'Description',
      sort: 'description',
      width: 'minmax(120px, 2fr)',
      from: 800,
      cell: row => <span class="muted">{shortened(row.description ?? '', 100)}</span>,
    },
    { title: 'Encrypted', width: '80px', from: 700, cell: row => (row.encrypted ? 'yes' : 'no') },
    { title: 'Users', sort: 'users', width: '60px', isNumber: true, cell: row => row.users || '' },
    { title: 'Max connections', width: '140px', isNumber: true, cell: row => row.limits['max-connections'] ?? '' },
    { title: 'Max queues', width: '110px', isNumber: true, cell: row => row.limits['max-queues'] ?? '' },
    { title: 'Quota used', width: '150px', from: 1000, isNumber: true, cell: quotaOf },
    { title: 'Publishes/s', width: '100px', from: 1000, isNumber: true, cell: row => row.limits['quota-rate'] ?? '' },
  ];
  return (
    <Table
      label="Virtual hosts"
      columns={columns}
      list={list}
      keyOf={row => row.name}
      open={row => openSheet(<EditVhost vhost={row} />)}
      sort={sort}
      onSort={to => setQuery({ sort: to })}
      filter={name}
      onClear={() => setQuery({ name: null })}
      phone={row => ({
        title: shortened(row.name, 34),
        detail: counted(row.users, 'user') + (row.encrypted ? ', encrypted' : ''),
      })}
      empty={<Empty title="No virtual host" />}
    />
  );
}

const limitNames: [string, string][] = [
  ['max-connections', 'Max connections'],
  ['max-queues', 'Max queues'],
  ['quota-bytes', 'Quota in bytes'],
  ['quota-rate', 'Publishes per second'],
];

export function EditVhost({ vhost }: { vhost?: VhostRow }) {
  const [name, setName] = useState(vhost?.name ?? '');
  return (
    <Sheet
      title={vhost ? `Virtual host ${shortened(vhost.name)}` : 'New virtual host'}
      verb={vhost ? 'Save' : 'Create'}
      isReady={name !== ''}
      run={async fields => {
        await ask('PUT', `${apiPath('vhosts', name)}${vhost ? '' : '?if-new'}`, {
          description: fields.get('description'),
        });
        for (const [limit] of limitNames) {
          const value = String(fields.get(limit));
          const before = vhost?.limits[limit];
          if (value !== '') await ask('PUT', apiPath('vhost-limits', name, limit), { value: Number(value) });
          else if (before !== undefined) await ask('DELETE', apiPath('vhost-limits', name, limit));
        }
        return vhost
          ? `${shortened(name)} was updated`
          : `${shortened(name)} was created. Give a user permissions in it`;
      }}
    >
      {!vhost && (
        <label class="field">
          <span>Name</span>
          <input
            value={name}
            autocomplete="off"
            spellcheck={false}
            onInput={event => setName(event.currentTarget.value)}
          />
        </label>
      )}
      <label class="field">
        <span>Description</span>
        <input name="description" defaultValue={vhost?.description ?? ''} autocomplete="off" />
      </label>
      <div class="pair">
        {limitNames.map(([limit, text]) => (
          <label key={limit} class="field">
            <span>{text}</span>
            <input
              name={limit}
              type="number"
              min="0"
              placeholder="no limit"
              defaultValue={vhost?.limits[limit] === undefined ? '' : `${vhost.limits[limit]}`}
            />
          </label>
        ))}
      </div>
      {vhost && vhost.name !== '/' && (
        <p>
          <button type="button" class="no" onClick={() => openSheet(<DeleteVhost name={vhost.name} />)}>
            Delete this virtual host…
          </button>
        </p>
      )}
    </Sheet>
  );
}

function DeleteVhost({ name }: { name: string }) {
  const queues = usePath<{ messages: number | null }[]>(`${apiPath('queues', name)}?columns=messages`, 5000).answer
    .value.value;
  const messages = queues?.reduce((sum, one) => sum + (one.messages ?? 0), 0);
  return (
    <Sheet
      title={`Delete the virtual host ${shortened(name)}`}
      verb="Delete it and its contents"
      isDangerous
      typed={name}
      run={async () => {
        await ask('DELETE', apiPath('vhosts', name));
        return `${shortened(name)} is deleted`;
      }}
    >
      <p>Its queues, messages, exchanges and policies are deleted, and its connections are closed.</p>
      {messages !== undefined && (
        <p>
          Its queues have <b>{counted(messages, 'message')}</b>.
        </p>
      )}
    </Sheet>
  );
}
