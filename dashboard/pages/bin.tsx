// What can be undone?

import { useEffect } from 'preact/hooks';
import { useWhole } from '../live/lists';
import { type BinEntry, goesOn, type Move } from '../live/moves';
import { usePath } from '../live/polled';
import { Act, Open } from '../parts/act';
import { followMove, undo } from '../parts/moves';
import { openSheet } from '../parts/sheet';
import { Empty, When } from '../parts/states';
import { type Column, Table } from '../parts/table';
import { bytes, count, counted, shortened } from '../parts/words';
import { EmptyBin, EraseEntries } from './bin-sheets';

/** Moves that began elsewhere, or before the page was loaded, get their line at the foot, too. */
export function useRunningMoves(): Move[] {
  const running = (usePath<Move[]>('/api/moves', 5000).answer.value.value ?? []).filter(goesOn);
  useEffect(() => {
    for (const move of running) if (!move.try) void followMove(move);
  }, [running.map(move => move.id).join()]);
  return running;
}

const nameOf = (entry: BinEntry) =>
  shortened(entry.queue) + (entry.vhost === '/' ? '' : ` in ${shortened(entry.vhost, 30)}`);

const columns: Column<BinEntry>[] = [
  { title: 'Queue', width: 'minmax(140px, 3fr)', cell: nameOf },
  { title: 'Action', width: '64px', cell: one => one.action },
  { title: 'Messages', width: '84px', isNumber: true, cell: one => count(one.messages) },
  { title: 'Size', width: '74px', isNumber: true, cell: one => bytes(one.bytes) },
  { title: 'By', width: 'minmax(60px, 1fr)', from: 760, cell: one => shortened(one.user, 30) },
  { title: 'At', width: '130px', from: 900, cell: one => <When at={one.at} /> },
  { title: 'Kept until', width: '130px', from: 680, cell: one => <When at={one.until} /> },
];

export function Bin() {
  const answer = usePath<BinEntry[]>('/api/bin', 2000).answer.value;
  const list = useWhole<BinEntry>(answer, { sort: '', name: '', textOf: () => '' });
  const running = useRunningMoves();
  const acts = (entry: BinEntry) =>
    running.some(move => move.id === entry.id) ? (
      <span class="muted">in progress</span>
    ) : (
      <span class="in-row">
        <Act run={() => undo(entry.id)}>Undo</Act>
        <Open kind="no" run={() => openSheet(<EraseEntries entries={[entry]} typed={entry.queue} />)}>
          Erase…
        </Open>
      </span>
    );
  return (
    <>
      <div class="bar">
        <h1>Trash</h1>
        <span class="muted">
          {answer.value?.length ? `${counted(answer.value.length, 'action')} can be undone` : ''}
        </span>
        <span class="end">
          <EmptyBin />
        </span>
      </div>
      <Table
        label="Trash"
        columns={[...columns, { title: 'Actions', width: '130px', cell: acts }]}
        list={list}
        keyOf={one => `${one.id}`}
        sort=""
        onSort={() => {}}
        phone={one => ({
          title: nameOf(one),
          figure: acts(one),
          detail: `${counted(one.messages, 'message')} ${one.action}`,
        })}
        empty={
          <Empty title="The trash is empty">
            <p>
              What you empty, move or delete on the page of a <a href="/queues">queue</a> is kept here for 24 hours.
            </p>
          </Empty>
        }
      />
    </>
  );
}
