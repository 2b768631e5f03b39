// The unfinished transactions, in Kafka and over queues, and aborting one.

import { apiPath, ask } from '../app/api';
import { go, names } from '../app/router';
import { isAdministrator, may } from '../app/session';
import { usePath } from '../live/polled';
import { Open } from '../parts/act';
import { figureColumn, Strip } from '../parts/figures';
import { openSheet, Sheet } from '../parts/sheet';
import { Answer, Empty } from '../parts/states';
import { duration, shortened } from '../parts/words';
import { ListPage, type Named, textColumn } from './topic-parts';

interface Transaction extends Named {
  protocol: 'kafka' | 'queues';
  state: 'open' | 'prepared' | 'committing' | 'aborting';
  age_ms: number;
  participants: string[];
  coordinator: string | null;
  timeout_ms?: number;
}

export function Transactions() {
  return (
    <ListPage<Transaction>
      what="transactions"
      label="Transactions"
      columns={[
        textColumn('Protocol', 'protocol', row => row.protocol),
        textColumn('State', 'state', row => row.state),
        textColumn('Participants', '', row => shortened(row.participants.join(', '))),
        figureColumn('Age', 'age_ms', 76, duration),
      ]}
      phone={row => ({ title: shortened(row.name, 34), figure: duration(row.age_ms), detail: row.state })}
      empty={
        <Empty title="No unfinished transaction">
          <p>A Kafka transaction is listed while it is open. An AMQP or STOMP commit is listed while it waits.</p>
        </Empty>
      }
    />
  );
}

const mayAbort = (one: Transaction) =>
  one.state === 'open'
    ? may('configure', one.vhost, `transaction:${one.name}`)
    : one.state === 'prepared' && isAdministrator.value;

export function TransactionPage() {
  const [, vhost = '', name = ''] = names.value;
  const path = apiPath('transactions', vhost, name);
  return (
    <Answer of={usePath<Transaction>(path, 2000).answer.value}>
      {one => (
        <>
          <div class="title">
            <div>
              <h1>{shortened(name, 100)}</h1>
              <p class="muted">
                A transaction{vhost !== '/' && ` in ${shortened(vhost, 40)}`}
                {one.coordinator && `, coordinated by ${one.coordinator}`}. Its participants are{' '}
                {shortened(one.participants.join(', '), 1000)}.
              </p>
            </div>
            {mayAbort(one) && (
              <div class="acts">
                <Open kind="no" run={() => openSheet(<Abort name={name} path={path} />)}>
                  Abort…
                </Open>
              </div>
            )}
          </div>
          <Strip
            figures={{
              state: one.state,
              age: duration(one.age_ms),
              timeout: one.timeout_ms ? duration(one.timeout_ms) : '–',
            }}
          />
        </>
      )}
    </Answer>
  );
}

function Abort({ name, path }: { name: string; path: string }) {
  return (
    <Sheet
      title={`Abort the transaction ${shortened(name)}`}
      verb="Abort it"
      isDangerous
      run={async () => {
        await ask('DELETE', path);
        go('/transactions');
        return `${shortened(name)} was aborted`;
      }}
    >
      <p>None of its work takes effect, and its client gets an error. This cannot be undone.</p>
    </Sheet>
  );
}
