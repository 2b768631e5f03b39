// The service that cluster_worker_bank.py audits, and its clients. Arguments: a role, and the file of the outside system.
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { actor, connect, reject, serve, signal, workflow } from 'posthorn';

const [role, outsideFile] = process.argv.slice(2);
const accountCount = 10;
const outside = line => appendFileSync(outsideFile, `${JSON.stringify(line)}\n`);

// The pause keeps turns open, so that kills hit them.
async function book(turn, what, number, change) {
  turn.state.balance += change;
  turn.send('turns', 'booking', { account: turn.id, what, number, change, balance: turn.state.balance });
  await sleep(5);
}

const account = actor('account', {
  state: { balance: 0 },
  on: {
    withdraw: (turn, { number, cents }) => book(turn, 'withdraw', number, -cents),
    deposit: (turn, { number, cents }) => book(turn, 'deposit', number, cents),
    refund: (turn, { number, cents }) => book(turn, 'refund', number, cents),
  },
  queries: { balance: state => state.balance },
});

const approve = signal('approve');
const transfer = workflow('transfer', async (w, { number, waits }) => {
  const payment = { number, cents: number + 1 };
  await w.call(account, `${number % accountCount}`).withdraw(payment, { undo: from => from.refund(payment) });
  const report = async ({ key }) => {
    outside({ what: 'report', number, key });
    await sleep(30);
  };
  await w.step('report', report, { undo: ({ stepKey }) => outside({ what: 'retract', number, key: stepKey }) });
  await (waits ? w.signal(approve) : w.sleep(200));
  if (number % 7 === 0) throw reject('declined');
  const isChanged = process.env.POSTHORN_RELEASE === '2' && w.version('review', 1) === 1;
  if (isChanged) await w.step('review', ({ key }) => outside({ what: 'review', number, key }));
  await w.call(account, `${(3 * number + 1) % accountCount}`).deposit(payment);
  return isChanged ? 'reviewed' : 'paid';
});

const tally = actor('tally', {
  state: { numbers: [] },
  on: {
    add(turn, { number }) {
      if (number === 5432) process.kill(process.pid, 'SIGKILL');
      turn.state.numbers.push(number);
    },
  },
  queries: { numbers: state => state.numbers },
});

// Runs until SIGUSR2. The first ten runs wait until then, so the new release has to adopt them.
async function makeTransfers(client) {
  let next = 0;
  let goesOn = true;
  const stopped = new Promise(resolve => process.once('SIGUSR2', resolve)).then(() => {
    goesOn = false;
  });
  const makeOne = async number => {
    const waits = number < 10;
    const run = await client.start(transfer, `${number}`, { number, waits });
    if (waits) await stopped.then(() => run.signal(approve, {}));
    const outcome = await run.result().catch(error => (/declined/.test(error.message) ? 'declined' : error.message));
    console.log(JSON.stringify({ number, outcome }));
  };
  await Promise.all(
    Array.from({ length: 20 }, async () => {
      while (goesOn) await makeOne(next++);
    }),
  );
}

function sendNumbers(client) {
  const sendOne = (_, number) => client.send(tally, `${number % 100}`).add({ number });
  return Promise.all(Array.from({ length: 10_000 }, sendOne));
}

if (role === 'worker') {
  await serve('bank', [account, transfer, tally], { shards: 6 });
  console.log('serving');
} else {
  const client = await connect({ timeout: '3m' });
  await (role === 'transfers' ? makeTransfers : sendNumbers)(client);
  await client.close();
}
