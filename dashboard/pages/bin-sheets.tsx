// These sheets put messages and queues into the trash, and erase the trash.

import { useState } from 'preact/hooks';
import { apiPath, ask } from '../app/api';
import { go } from '../app/router';
import { useMovePlan } from '../live/move-plan';
import type { BinEntry } from '../live/moves';
import { usePath } from '../live/polled';
import type { QueueRow } from '../live/queue';
import { Open } from '../parts/act';
import { startMove } from '../parts/moves';
import { openSheet, Sheet } from '../parts/sheet';
import { When } from '../parts/states';
import { bytes, counted, shortened } from '../parts/words';
import { ForFilter } from './move-sheet';

const day = 24 * 3600 * 1000;

function Keeping({ erases, onChange }: { erases: boolean; onChange(erases: boolean): void }) {
  const [until] = useState(Date.now() + day);
  return (
    <>
      {!erases && (
        <p>
          Undo until <When at={until} />, unless disk space runs low.
        </p>
      )}
      <label class="check">
        <input type="checkbox" checked={erases} onChange={event => onChange(event.currentTarget.checked)} />
        Erase at once, and keep nothing in the trash
      </label>
    </>
  );
}

export function EmptyQueue({ queue, filter = '' }: { queue: QueueRow; filter?: string }) {
  const [erase, setErase] = useState(false);
  const path = apiPath('queues', queue.vhost, queue.name, 'empty');
  const { plan, fault, fields } = useMovePlan(path, { filter });
  const messages = plan ? `${counted(plan.count, 'message')}${plan.complete ? '' : ' and more'}` : '';
  return (
    <Sheet
      title={`Empty ${shortened(queue.name)}`}
      verb={`${erase ? 'Erase' : 'Empty'} ${messages}`}
      isDangerous
      isReady={plan !== undefined && (plan.count > 0 || !plan.complete)}
      {...(erase ? { typed: queue.name } : {})}
      run={() => startMove(path, { ...(filter ? fields : {}), erase })}
    >
      <ForFilter filter={filter} />
      <p>
        {plan ? <b>{`${messages}, ${bytes(plan.bytes)}.`}</b> : (fault ?? 'Counting…')}
        {queue.messages_unacknowledged > 0 &&
          ` Consumers keep the ${counted(queue.messages_unacknowledged, 'message')} already delivered to them.`}
      </p>
      <Keeping erases={erase} onChange={setErase} />
    </Sheet>
  );
}

export function DeleteQueue({ queue }: { queue: QueueRow }) {
  const [erase, setErase] = useState(queue.group !== undefined);
  const messages = counted(queue.messages, 'message');
  return (
    <Sheet
      title={`Delete ${shortened(queue.name)}`}
      verb={queue.messages > 0 ? `Delete it with ${messages}` : 'Delete it'}
      isDangerous
      {...(erase ? { typed: queue.name } : {})}
      run={async () => {
        // The page of the queue would ask for it once more.
        go(queue.type === 'stream' ? '/streams' : '/queues');
        return startMove(apiPath('queues', queue.vhost, queue.name, 'delete'), { erase });
      }}
    >
      <p>
        This also deletes its bindings and <b>{`${messages}, ${bytes(queue.message_bytes)}`}</b>.
        {queue.consumers > 0 && ` ${counted(queue.consumers, 'consumer')} will be cancelled.`}
      </p>
      {queue.group ? (
        <p>This cannot be undone: the trash does not keep a replicated queue.</p>
      ) : (
        <Keeping erases={erase} onChange={setErase} />
      )}
    </Sheet>
  );
}

const sumOf = (entries: BinEntry[], field: 'messages' | 'bytes') => entries.reduce((sum, one) => sum + one[field], 0);

export function EraseEntries({ entries, typed }: { entries: BinEntry[]; typed: string }) {
  const messages = counted(sumOf(entries, 'messages'), 'message');
  return (
    <Sheet
      title="Erase from the trash"
      verb={`Erase ${messages}`}
      isDangerous
      typed={typed}
      run={async () => {
        for (const { id } of entries) await ask('DELETE', apiPath('bin', `${id}`));
        return `${messages} erased`;
      }}
    >
      <p>
        This frees <b>{bytes(sumOf(entries, 'bytes'))}</b>, and {counted(entries.length, 'action')} can no longer be
        undone.
      </p>
    </Sheet>
  );
}

/** This button is there while the trash has something. */
export function EmptyBin() {
  const entries = usePath<BinEntry[]>('/api/bin', 2000).answer.value.value ?? [];
  if (entries.length === 0) return null;
  return (
    <Open kind="no" run={() => openSheet(<EraseEntries entries={entries} typed="bin" />)}>
      Empty the trash: {bytes(sumOf(entries, 'bytes'))}…
    </Open>
  );
}
