// Shows the queues and exchanges that a policy would change, before and after.

import type { Planned } from '../live/plan';
import { count, counted, printable, shortened } from '../parts/words';

interface Applied {
  policy: string | null;
  operator_policy: string | null;
  definition: Record<string, unknown>;
}

/** What lower limits would erase from the queues. */
export interface Erased {
  messages: number;
  queues: number;
  uncounted_queues: number;
}

export interface PolicyPlan {
  erases: Erased;
  queues: number;
  exchanges: number;
  changes: { kind: string; name: string; before: Applied; after: Applied; kept: Record<string, unknown> }[];
  warnings: string[];
}

export const rulesOf = (definition: Record<string, unknown>): string =>
  printable(
    Object.entries(definition)
      .map(([name, value]) => `${name}: ${typeof value === 'string' ? value : JSON.stringify(value)}`)
      .join(', '),
  );

export const changedBy = ({ queues, exchanges }: PolicyPlan): string =>
  counted(queues, 'queue') + (exchanges ? ` and ${counted(exchanges, 'exchange')}` : '');

/** These properties make a sheet ask for a typed word if messages would be erased. */
export const careFor = (erased: Erased | undefined, typed: string) =>
  erased?.queues ? { isDangerous: true, typed } : {};

export function Erasure({ of }: { of: Erased | undefined }) {
  if (!of?.queues) return null;
  const parts = [
    of.messages > 0 && `up to ${counted(of.messages, 'message')}`,
    of.uncounted_queues > 0 && 'uncounted messages',
  ];
  return (
    <p class="fault">
      This erases {parts.filter(Boolean).join(' and ')} of {counted(of.queues, 'queue')}.
    </p>
  );
}

function Rules({ of }: { of: Applied }) {
  const names = [of.policy, of.operator_policy].filter(Boolean).join(' + ');
  return names ? (
    <>
      {rulesOf(of.definition)}
      <span class="tag">{shortened(names, 30)}</span>
    </>
  ) : (
    <span class="muted">no policy</span>
  );
}

export function Preview({ of: { value: plan, fault, isOld } }: { of: Planned<PolicyPlan> }) {
  const more = plan ? plan.queues + plan.exchanges - plan.changes.length : 0;
  return (
    <section class="preview" aria-label="What would change" aria-busy={isOld}>
      <p role="status" class={fault ? 'fault' : ''}>
        {fault ??
          (plan ? (
            <b>{changedBy(plan)} would change</b>
          ) : (
            <span class="muted">A preview of the changes appears here.</span>
          ))}
      </p>
      <Erasure of={plan?.erases} />
      {plan?.warnings.map(one => (
        <p key={one} class="hint">
          {printable(one)}
        </p>
      ))}
      {plan && plan.changes.length > 0 && (
        <table class="plain">
          <thead>
            <tr>
              <th>Name</th>
              <th>Before</th>
              <th>After</th>
            </tr>
          </thead>
          <tbody>
            {plan.changes.map(one => (
              <tr key={`${one.kind} ${one.name}`}>
                <td>
                  {shortened(one.name, 40)}
                  {one.kind === 'exchange' && <span class="tag">exchange</span>}
                </td>
                <td>
                  <Rules of={one.before} />
                </td>
                <td>
                  <Rules of={one.after} />
                  {rulesOf(one.kept) && <p class="hint">It keeps its own {rulesOf(one.kept)}</p>}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {more > 0 && <p class="hint">And {count(more)} more.</p>}
    </section>
  );
}
