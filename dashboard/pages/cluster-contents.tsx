// The queues or kinds that a group contains: the first few in its row, and all of them in a sheet.

import { useState } from 'preact/hooks';
import { link } from '../app/router';
import type { Group, QueueName } from '../live/cluster';
import { usePath } from '../live/polled';
import { Open } from '../parts/act';
import { closeSheet, openSheet, Sheet } from '../parts/sheet';
import { Answer } from '../parts/states';
import { count, counted, shortened } from '../parts/words';

const queueLink = ({ vhost, name }: QueueName) => (
  <li key={link(vhost, name)}>
    <a href={link('queues', vhost, name)} onClick={closeSheet}>
      {shortened(name, 40)}
    </a>
    {vhost !== '/' && <span class="muted"> in {shortened(vhost, 20)}</span>}
  </li>
);

export function Contents({ group }: { group: Group }) {
  const { kinds = [], first_queues: first = [] } = group;
  const more = group.queues - first.length;
  return (
    <ul class="contents">
      {kinds.length > 0 && <li class="muted">{kinds.length === 1 ? 'kind' : 'kinds'}</li>}
      {kinds.map(kind => (
        <li key={kind}>
          <a href={`/actors?name=${encodeURIComponent(`${kind}/`)}`}>{shortened(kind, 40)}</a>
        </li>
      ))}
      {first.map(queueLink)}
      {more > 0 && (
        <li>
          <Open kind="link" run={() => openSheet(<GroupQueues group={group} />)}>
            and {count(more)} more…
          </Open>
        </li>
      )}
      {group.coordinators ? (
        <li class="muted">consumer groups</li>
      ) : (
        kinds.length + group.queues === 0 && <li class="muted">no queues</li>
      )}
    </ul>
  );
}

function GroupQueues({ group }: { group: Group }) {
  const [part, setPart] = useState('');
  const path = `/api/cluster/groups/${group.id}/queues?name=${encodeURIComponent(part)}`;
  const { answer } = usePath<{ total: number; queues: QueueName[] }>(path, 5000);
  return (
    <Sheet title={`Queues of Raft group ${group.id}`}>
      <label class="field">
        <span>Name contains</span>
        <input type="search" maxLength={60} onInput={event => setPart(event.currentTarget.value)} />
      </label>
      <div class="group-queues">
        <Answer of={answer.value}>
          {({ total, queues }) => (
            <>
              <p class="muted">
                {total > queues.length && `The first ${queues.length} of `}
                {counted(total, 'queue')}
              </p>
              <ul>{queues.map(queueLink)}</ul>
            </>
          )}
        </Answer>
      </div>
    </Sheet>
  );
}
