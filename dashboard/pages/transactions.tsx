// The unfinished transactions, in Kafka and over queues, and aborting one.

import { apiPath, ask } from '../app/api';
import { go, link, names } from '../app/router';
import { isAdministrator, may } from '../app/session';
import { usePath } from '../live/polled';
import { Open } from '../parts/act';
import { figureColumn, Strip } from '../parts/figures';
import { openSheet, Sheet } from '../parts/sheet';
import { Answer, Empty } from '../parts/states';
import { count, duration, shortened } from '../parts/words';
import { ListPage, type Named, textColumn } from './topic-parts';

interface Transaction extends Named {
  protocol: 'kafka' | 'queues';
  state: 'open' | 'prepared' | 'committing' | 'aborting';
  age_ms: number;
  participants: string[];
  coordinator: string | null;
  timeout_ms?: number;
}

const protocols = { kafka: 'Kafka', queues: 'AMQP or STOMP' };

const participantsOf = ({ participants: [first = '–', ...others] }: Transaction) =>
  shortened(first, 24) + (others.length ? ` and ${count(others.length)} more` : '');

export function Transactions() {
  return (
    <ListPage<Transaction>
      what="transactions"
      label="Transactions"
      columns={[
        { title: 'Protocol', sort: 'protocol', width: '130px', cell: row => protocols[row.protocol] },
        { title: 'State', sort: 'state', width: '100px', cell: row => row.state },
        textColumn('Participants', '', participantsOf),
        figureColumn('Age', 'age_ms', 76, duration),
      ]}
      phone={row => ({
        title: shortened(row.name, 34),
        figure: duration(row.age_ms),
        detail: `${row.state} · ${participantsOf(row)}`,
      })}
      empty={
        <Empty title="No unfinished transaction">
          <p>A Kafka transaction is listed while it is open. An AMQP or STOMP commit is listed while it waits.</p>
        </Empty>
      }
    />
  );
}

const meanings: Record<Transaction['state'], string> = {
  open: 'Readers of committed records wait until its producer ends it.',
  prepared: 'Its queues hold the acked messages until the coordinator decides.',
  committing: 'It is committed, and a participant has not confirmed that yet.',
  aborting: 'It is aborted, and a participant has not confirmed that yet.',
};

const mayAbort = (one: Transaction) =>
  one.state === 'open'
    ? may('configure', one.vhost, `transaction:${one.name}`)
    : one.state === 'prepared' && isAdministrator.value;

export function TransactionPage() {
  const [, vhost = '', name = ''] = names.value;
  const path = apiPath('transactions', vhost, name);
  const answer = usePath<Transaction>(path, 2000).answer.value;
  if (answer.error?.status === 404) {
    return (
      <Empty title="This transaction has ended">
        <p>
          {shortened(name, 100)} is not among the <a href={link('transactions')}>unfinished transactions</a>.
        </p>
      </Empty>
    );
  }
  return (
    <Answer of={answer}>
      {one => (
        <>
          <div class="title">
            <div>
              <h1>{shortened(name, 100)}</h1>
              <p class="muted">
                A transaction{vhost !== '/' && ` in ${shortened(vhost, 40)}`}
                {one.coordinator && `, coordinated by ${one.coordinator}`}. {meanings[one.state]}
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
              ...(one.timeout_ms ? { timeout: duration(one.timeout_ms) } : {}),
            }}
          />
          <section>
            <h2>Participants</h2>
            <p>{shortened(one.participants.join(', '), 1000)}</p>
          </section>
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
