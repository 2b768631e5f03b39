// The links from a run to everything that it has touched.

import { address, link } from '../app/router';
import { shortened } from '../parts/words';
import { runLink, viewLink } from './workflow-parts';

const roles = {
  starter: 'Started by',
  parent: 'Parent',
  caller: 'Joined by',
  sender: 'Signalled by',
  child: 'Children',
  asked: 'Asked',
  told: 'Told',
  called: 'Activities',
  compensated: 'Compensated',
};

export interface RunLink {
  role: keyof typeof roles;
  type: string;
  name: string;
}

/** A router has no page, and neither has a client whose user is unknown. */
function pageOf({ type, name }: RunLink): string | undefined {
  const escaped = encodeURIComponent(name);
  return {
    run: runLink(name),
    actor: `/actors?name=${escaped}&actor=${escaped}`,
    activity: `/actors?name=${escaped}/`,
    schedule: viewLink('schedules', name),
    job: viewLink('jobs', name),
    queue: link('queues', '/', name),
    exchange: link('exchanges', '/', name),
    client: name && `/connections?name=${escaped}`,
  }[type];
}

function labelOf({ type, name }: RunLink): string {
  if (type === 'client') return name ? `user ${name}` : 'a client';
  return /schedule|job|queue|exchange/.test(type) ? `${type} ${name}` : name;
}

/** `from` is the name of the run. */
export function LinkOfRun({ from, to, label = labelOf(to) }: { from: string; to: RunLink; label?: string }) {
  const page = pageOf(to);
  const text = shortened(label, 80);
  const after = address.value.query.get('after');
  const back = new URLSearchParams({ back: from, ...(after && { back_after: after }) });
  return page ? <a href={`${page}${page.includes('?') ? '&' : '?'}${back}`}>{text}</a> : <span>{text}</span>;
}

export function RunLinks({ from, all, isComplete }: { from: string; all: RunLink[]; isComplete: boolean }) {
  return (
    <nav class="related" aria-label="Related">
      <dl class="values">
        {Object.entries(roles).map(([role, title]) => {
          const links = all.filter(one => one.role === role);
          return (
            links.length > 0 && (
              <div key={role}>
                <dt>{title}</dt>
                <dd class="acts">
                  {links.map(one => (
                    <LinkOfRun key={one.type + one.name} from={from} to={one} />
                  ))}
                </dd>
              </div>
            )
          );
        })}
      </dl>
      {!isComplete && <p class="hint">This list is incomplete. Each step has its own link.</p>}
    </nav>
  );
}
