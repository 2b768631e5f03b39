// The shards of a kind of durable actors, with their leaders, load and size.

import { useRef } from 'preact/hooks';
import { chosenNode } from '../app/scope';
import type { Count } from '../live/durable';
import { usePath } from '../live/polled';
import { NoLeader } from '../parts/node';
import { Answer } from '../parts/states';
import { rate, shortened } from '../parts/words';
import { atLeast } from './actor-list';

interface Shard {
  id: number;
  name: string;
  share: number;
  leader: string | null;
  /** Counted by the leader since its start. */
  turns: number;
  actors: Count | null;
  rate?: number;
}

export function Shards({ kind }: { kind: string }) {
  const answer = usePath<{ shards: Shard[] }>(`/api/actors/load?name=${encodeURIComponent(kind)}`, 2000).answer.value;
  const last = useRef(answer);
  if (last.current.value !== answer.value) {
    for (const one of answer.value?.shards ?? []) {
      const before = last.current.value?.shards.find(old => old.id === one.id && old.leader === one.leader);
      if (before && one.leader)
        one.rate = (Math.max(0, one.turns - before.turns) * 1000) / (answer.at - last.current.at);
    }
    last.current = answer;
  }
  const top = Math.max(1, ...(answer.value?.shards ?? []).map(one => one.rate ?? 0));
  return (
    <Answer of={answer}>
      {({ shards }) => (
        <table class="plain shards" aria-label="Shards">
          <caption class="hint">
            Turns and actors are those of all kinds of {shortened(shards[0]?.name ?? kind)}.
          </caption>
          <thead>
            <tr>
              <th>Shard</th>
              <th>Leader</th>
              <th class="number">Keys</th>
              <th class="number">Actors</th>
              <th class="number">Turns/s</th>
              <th>Load</th>
            </tr>
          </thead>
          <tbody>
            {shards
              .filter(one => !chosenNode.value || one.leader === chosenNode.value)
              .map(one => (
                <tr key={one.id}>
                  <td>{one.id}</td>
                  <td>{one.leader ? shortened(one.leader, 30) : <NoLeader />}</td>
                  <td class="number">{rate(one.share * 100)} %</td>
                  <td class="number">{one.actors ? atLeast(one.actors) : '–'}</td>
                  <td class="number">{one.rate === undefined ? '–' : rate(one.rate)}</td>
                  <td>
                    <div class="meter">
                      <i style={{ width: `${((one.rate ?? 0) * 100) / top}%` }} />
                    </div>
                  </td>
                </tr>
              ))}
          </tbody>
        </table>
      )}
    </Answer>
  );
}
