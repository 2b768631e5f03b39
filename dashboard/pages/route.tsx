// Where would a message with this key go? The node answers as if it was published, and nothing is.

import { useEffect, useState } from 'preact/hooks';
import { apiPath, ask, reasonOf } from '../app/api';
import { QueueLink } from '../parts/queue-link';
import { shortened } from '../parts/words';
import { headersOf } from './headers';

interface Binding {
  source: string;
  destination: string;
  destination_type: 'queue' | 'exchange';
  routing_key: string;
  arguments: Record<string, unknown>;
}

export interface Plan {
  routed: boolean;
  queues: string[];
  bindings: Binding[];
  alternates: string[];
  /** An exchange on the way chooses one of these for each message anew. */
  by_chance: string[];
}

export interface Tried {
  vhost: string;
  exchange: string;
  key: string;
  /** One a line. */
  headers: string;
}

type Planned = { plan: Plan; of: Pick<Tried, 'key' | 'headers'> } | { fault: string } | null;

/** Asks anew when what is tried has changed, and not with each letter. */
export function usePlan({ vhost, exchange, key, headers }: Tried): Planned {
  const [planned, setPlanned] = useState<Planned>(null);
  useEffect(() => {
    const abort = new AbortController();
    const timer = setTimeout(async () => {
      try {
        const plan = await ask<Plan>(
          'POST',
          `${apiPath('exchanges', vhost, exchange || 'amq.default', 'publish')}?plan`,
          { properties: { headers: headersOf(headers) }, routing_key: key, payload: '', payload_encoding: 'string' },
          { signal: abort.signal },
        );
        setPlanned({ plan, of: { key, headers } });
      } catch (error) {
        if (!abort.signal.aborted) setPlanned({ fault: reasonOf(error) });
      }
    }, 120);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [vhost, exchange, key, headers]);
  return planned;
}

/** One line, for below a form. */
export function Destination({ tried }: { tried: Tried }) {
  const planned = usePlan(tried);
  if (!planned) return <p class="hint">&nbsp;</p>;
  if ('fault' in planned) return <p class="hint">{planned.fault}</p>;
  const { queues } = planned.plan;
  if (queues.length === 0) return <p class="fault">Unroutable: it would be dropped.</p>;
  const named = queues.slice(0, 3).map(name => shortened(name, 40));
  return (
    <p class="hint">
      It would go to {named.join(', ')}
      {queues.length > 3 && ` and ${queues.length - 3} more`}.
    </p>
  );
}

const rowHeight = 32;
const most = 50;

/** Three columns: exchanges, the bindings that it goes by, and the queues that get it. */
export function RoutePicture({ tried }: { tried: Tried }) {
  const planned = usePlan(tried);
  if (!planned) return null;
  if ('fault' in planned) return <p class="fault">{planned.fault}</p>;
  const { plan } = planned;
  const bindings = plan.bindings.slice(0, most);
  const exchanges = [
    ...new Set([tried.exchange, ...plan.alternates, ...bindings.map(one => one.source), ...exchangesBehind(bindings)]),
  ];
  const isDrawn = (name: string) => plan.by_chance.length > 1 && plan.by_chance.includes(name);
  const isDefault = tried.exchange === '' && plan.routed;
  const ends = [...new Set([...plan.queues, ...plan.by_chance])].slice(0, most);
  const rows = Math.max(exchanges.length, bindings.length, ends.length, 1);
  const height = rows * rowHeight;
  const middle = (index: number) => (index + 0.5) * rowHeight;
  return (
    <div class="route" aria-busy={planned.of.key !== tried.key || planned.of.headers !== tried.headers}>
      <ol aria-label="Exchanges">
        {exchanges.map(name => (
          <li key={name}>
            <b>{shortened(name, 40) || 'default exchange'}</b>
            {plan.alternates.includes(name) && <span class="muted"> as the alternate exchange</span>}
          </li>
        ))}
      </ol>
      <Lines
        height={height}
        lines={
          isDefault
            ? [[middle(0), middle(0)]]
            : bindings.map((one, index) => [middle(exchanges.indexOf(one.source)), middle(index)])
        }
      />
      <ol aria-label="Matching bindings">
        {bindings.length === 0 && <li class="muted">{isDefault ? 'the key is its name' : 'no binding matches'}</li>}
        {bindings.map(one => (
          <li key={`${one.source} ${one.destination_type} ${one.destination} ${whyOf(one)}`}>
            <span class="mono">{isDrawn(one.destination) ? 'one of them, at random' : whyOf(one)}</span>
            {one.destination_type === 'exchange' && <span class="muted"> to {shortened(one.destination, 30)}</span>}
          </li>
        ))}
      </ol>
      <Lines
        height={height}
        lines={
          isDefault
            ? ends.map((_, end) => [middle(0), middle(end)])
            : bindings.flatMap((one, index) => {
                if (isDrawn(one.destination))
                  return ends.flatMap((name, end) => (isDrawn(name) ? [[middle(index), middle(end)]] : []));
                const end = one.destination_type === 'queue' ? ends.indexOf(one.destination) : -1;
                return end < 0 ? [] : [[middle(index), middle(end)]];
              })
        }
      />
      <ol aria-label="Destination queues">
        {ends.map(name => (
          <li key={name}>
            <QueueLink vhost={tried.vhost} name={name} />
          </li>
        ))}
        {ends.length === 0 && (
          <li class={tried.key || tried.headers ? 'fault' : 'muted'}>No queue matches: it is dropped</li>
        )}
      </ol>
      {plan.queues.length > most && <p class="hint">And {plan.queues.length - most} more.</p>}
    </div>
  );
}

const exchangesBehind = (bindings: Binding[]): string[] =>
  bindings.filter(one => one.destination_type === 'exchange').map(one => one.destination);

function whyOf(one: Binding): string {
  const conditions = Object.entries(one.arguments).map(([name, value]) => `${name}: ${value}`);
  return shortened([one.routing_key, ...conditions].filter(Boolean).join(', ') || 'any key', 60);
}

function Lines({ height, lines }: { height: number; lines: number[][] }) {
  return (
    <svg width="48" height={height} viewBox={`0 0 48 ${height}`} preserveAspectRatio="none" aria-hidden="true">
      {lines.map(([from, to]) => (
        <path key={`${from} ${to}`} d={`M0 ${from}C24 ${from} 24 ${to} 48 ${to}`} />
      ))}
    </svg>
  );
}
