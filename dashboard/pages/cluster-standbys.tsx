// The standby site on the page Nodes: what would a disaster cost now?

import { isAdministrator } from '../app/session';
import { type ClusterState, type Member, troubleOfStandby } from '../live/cluster';
import { hello } from '../live/socket';
import { Open } from '../parts/act';
import { Strip } from '../parts/figures';
import { Shape } from '../parts/shapes';
import { openSheet } from '../parts/sheet';
import { When } from '../parts/states';
import { count, counted, duration, micros, shortened } from '../parts/words';
import { Forget } from './cluster-sheets';

export function Standbys({ standbys, cluster }: { standbys: Member[]; cluster: ClusterState }) {
  return (
    <section>
      <div class="bar">
        <h3>Standby site</h3>
        <span class="muted">
          The lag is the most data that a loss of the main site can cost.
          {cluster.unreplicated_queues > 0 &&
            ` It has no messages of ${counted(cluster.unreplicated_queues, 'queue')} with one replica.`}
        </span>
      </div>
      <ul class="members">
        {standbys.map(one => (
          <Standby key={one.number} member={one} mayForget={isAdministrator.value && cluster.majority} />
        ))}
      </ul>
    </section>
  );
}

const lagInWords = (seconds: number): string => (seconds < 1 ? micros(seconds * 1e6) : duration(seconds * 1000));

function Standby({ member, mayForget }: { member: Member; mayForget: boolean }) {
  const trouble = troubleOfStandby(member);
  const { lag_seconds = null, lag_entries = null, complete_until = null } = member;
  return (
    <li class={trouble?.kind} aria-label={member.name}>
      <header>
        <h3>{shortened(member.name, 40)}</h3>
        <span class="tag">standby</span>
        {member.name === hello.value?.node && <span class="tag">this node</span>}
        {trouble && (
          <b>
            <Shape kind={trouble.kind} word="" /> {trouble.text}
          </b>
        )}
      </header>
      <p class="muted name">
        {member.address}
        {complete_until !== null && (
          <>
            , complete up to <When at={complete_until} />
          </>
        )}
      </p>
      <Strip
        figures={{
          lag: lag_seconds === null ? '–' : lagInWords(lag_seconds),
          'entries behind': lag_entries === null ? '–' : count(lag_entries),
        }}
      />
      {!member.running && (
        <footer>
          <p>
            {member.promoted
              ? 'It serves clients in a cluster of its own.'
              : 'Restart it, and it catches up automatically.'}
          </p>
          {mayForget && (
            <Open kind="no" run={() => openSheet(<Forget member={member} />)}>
              Forget…
            </Open>
          )}
        </footer>
      )}
    </li>
  );
}
