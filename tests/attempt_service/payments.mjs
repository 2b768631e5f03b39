// The TypeScript service of the table of failures. Each attempt connects to the bank of
// tests/e2e/workers/attempt_bank.py, and follows its commands.
import { once } from 'node:events';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { activity, reject, serve, workflow } from 'posthorn';

async function visit(port, greeting, call) {
  const bank = connect(port, '127.0.0.1');
  bank.write(`${greeting.join('\t')}\n`);
  try {
    for await (const command of createInterface(bank)) {
      if (command === 'return') return { key: call.key };
      if (command === 'heartbeat') call.heartbeat('half');
      if (command === 'await_stop' && !call.signal.aborted) await once(call.signal, 'abort');
      if (command === 'crash') process.kill(process.pid, 'SIGKILL');
      if (command === 'reject') throw reject('declined');
      if (command === 'throw') throw new Error('given up');
      bank.write(`${command}\t${call.key}\n`);
    }
    throw new Error('the bank has closed the connection');
  } finally {
    bank.destroy();
  }
}

const charge = (call, { bank }) => visit(bank, ['call', call.key, call.attempts, call.progress ?? ''], call);
const chargeActivity = activity('charge', charge);

const pay = workflow('pay', async (w, { bank, carrier, attempts, timeout, heartbeat, undo }) => {
  const options = { attempts, timeout: timeout || undefined, heartbeatTimeout: heartbeat || undefined };
  const refund = call => visit(bank, ['undo', call.stepKey ?? ''], call);
  if (undo && carrier === 'activity') w.onFailure('refund', refund);
  try {
    if (carrier === 'activity') return await w.activity(chargeActivity, { bank }, options);
    return await w.step('charge', call => charge(call, { bank }), { ...options, undo: undo ? refund : undefined });
  } catch (error) {
    throw error.code === 'rejected' ? reject(`the code saw: ${error.message}`) : error;
  }
});

await serve('payments', [pay, chargeActivity], { release: '1', shards: 1 });
