// usage: steady.js QUEUE   (see tests/e2e/cluster/replication/cluster_failover.py)
'use strict';

const amqp = require('amqplib');
const { setTimeout: pause } = require('node:timers/promises');

const HELD = 5;

// Nothing handles errors here, so each of them ends the program.
async function main(queue) {
  const connection = await amqp.connect(process.env.AMQP_URL);
  const channel = await connection.createConfirmChannel();
  await channel.prefetch(2 * HELD);
  let due = 0;
  let isLast = false;

  async function publish() {
    channel.sendToQueue(queue, Buffer.from(String(due)), { persistent: true });
    await channel.waitForConfirms();
    console.log('confirmed');
  }

  process.exitCode = 1;
  await publish();
  await channel.consume(queue, async (message) => {
    if (message === null) throw new Error('the consumer was cancelled');
    const body = message.content.toString();
    if (body === 'end') {
      isLast = true;
      return;
    }
    if (body !== String(due)) throw new Error(`message ${body} came where ${due} was due`);
    if (isLast) {
      channel.ack(message, true);
      await channel.waitForConfirms();
      await channel.close();
      await connection.close();
      process.exitCode = 0;
      return;
    }
    if (due++ >= HELD) channel.ack(message);
    await pause(5);
    await publish();
  });
}

main(process.argv[2]);
