// The button that starts a trace from another page.

import { ApiError, ask } from '../app/api';
import { go } from '../app/router';
import { isAdministrator } from '../app/session';
import { Act } from '../parts/act';
import { namesIn } from '../parts/problem';
import { shortened } from '../parts/words';

type Watch = { vhost: string; queue: string } | { vhost: string; exchange: string };

/** Messages go to a queue, to a durable actor, and to the actors of a kind; other parts of the tree get none. */
export function watchOfPath(path: string): Watch | null {
  const [top, second, third = '', queue] = namesIn(path);
  if (top === 'vhosts' && second && third === 'queues' && queue) return { vhost: second, queue };
  if (top !== 'actors' || !second || ['clients', 'reminders', 'routers'].includes(second)) return null;
  return { vhost: '/', queue: `${second}/${third}` };
}

export function StartTrace({ watch }: { watch: Watch | null }) {
  if (!watch || !isAdministrator.value) return null;
  const start = async () => {
    try {
      await ask('POST', '/api/trace?node=*', watch);
    } catch (error) {
      // The other trace is stopped there, and the form then has this one.
      if (error instanceof ApiError && error.status === 409) go(`/trace?${new URLSearchParams(watch)}`);
      throw error;
    }
    go('/trace');
    return `The next messages to ${shortened('queue' in watch ? watch.queue : watch.exchange)} are traced`;
  };
  return <Act run={start}>Trace</Act>;
}
