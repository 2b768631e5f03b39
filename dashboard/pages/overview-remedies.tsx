// Some problems need more than a sentence: the largest queues, the consumers that do not answer, why letters died.

import { apiPath } from '../app/api';
import { link } from '../app/link';
import { isAdministrator, may } from '../app/session';
import { deathWord, type Message } from '../live/message';
import { activityOf } from '../live/names';
import { usePath } from '../live/polled';
import type { Problem } from '../live/protocol';
import { bytes, shortened, summaryOf } from '../parts/words';

export function Particulars({ problem }: { problem: Problem }) {
  if (problem.code === 'memory' || problem.code === 'disk') return <Largest />;
  const { code, vhost = '/', path = '' } = problem;
  if (code === 'dead_letters' && may('read', vhost, path)) return <Deaths vhost={vhost} queue={path} />;
  return code === 'stuck' ? <Silent vhost={vhost} queue={path} /> : null;
}

function Deaths({ vhost, queue }: { vhost: string; queue: string }) {
  const { value = [] } = usePath<Message[]>(`${apiPath('queues', vhost, queue, 'messages')}?count=50`, 30_000).answer
    .value;
  const reasons = new Set(
    value.flatMap(({ death }) =>
      death
        ? shortened(
            `${summaryOf(death.text) || deathWord(death.reason)} (${activityOf(death.queue)?.kind ?? death.queue})`,
            120,
          )
        : [],
    ),
  );
  return reasons.size > 0 ? <p>Reasons for the oldest: {[...reasons].slice(0, 3).join('; ')}</p> : null;
}

function Largest() {
  const { value } = usePath<{ items: { name: string; vhost: string; message_bytes: number }[] }>(
    '/api/queues?page=1&page_size=5&sort=message_bytes&sort_reverse=true&columns=name,vhost,message_bytes',
    5000,
  ).answer.value;
  return (
    <p class="particulars">
      {value?.items
        .filter(one => one.message_bytes > 0)
        .map(one => (
          <a key={`${one.vhost} ${one.name}`} href={link('queues', one.vhost, one.name)}>
            {shortened(one.name, 30)}: {bytes(one.message_bytes)}
          </a>
        ))}
    </p>
  );
}

interface Consumer {
  queue: { name: string };
  channel_details: {
    connection_name: string;
    user_provided_name?: string;
    user: string;
    peer_host: string;
    peer_port: number;
  };
}

function Silent({ vhost, queue }: { vhost: string; queue: string }) {
  const { value = [] } = usePath<Consumer[]>(`${apiPath('consumers', vhost)}?columns=queue,channel_details`, 10_000)
    .answer.value;
  const clients = new Map(
    value.filter(one => one.queue.name === queue).map(({ channel_details: one }) => [one.connection_name, one]),
  );
  const mayClose = isAdministrator.value;
  return (
    <p class="particulars">
      {[...clients].slice(0, 5).map(([name, one]) => (
        <a key={name} href={link('connections', name) + (mayClose ? '?do=close' : '')}>
          {mayClose && 'Close '}
          {shortened(one.user_provided_name || one.user, 30)} from {one.peer_host}:{one.peer_port}
          {mayClose && '…'}
        </a>
      ))}
    </p>
  );
}
