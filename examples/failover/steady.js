// Sends numbers through a quorum queue with amqplib, and goes on at another node when its own fails.
//
// usage: node steady.js COUNT HOST:PORT...      the login is in AMQP_USER and AMQP_PASSWORD (guest)
'use strict';

const amqp = require('amqplib');
const { setTimeout: pause } = require('node:timers/promises');

const QUEUE = 'steady-node';
const ROUNDS_MAX = 60;

/** This outlives a connection. */
const done = { confirmed: 0, received: 0 };

/** @param {import('amqplib').ChannelModel} connection @param {number} count @returns {Promise<void>} */
async function work(connection, count) {
  const channel = await connection.createConfirmChannel();
  channel.on('error', () => {}); // The close follows.
  await channel.assertQueue(QUEUE, { durable: true, arguments: { 'x-queue-type': 'quorum' } });
  await channel.prefetch(10);
  await new Promise((resolve, reject) => {
    channel.on('close', () => reject(new Error('the channel was closed')));
    // A publish without a confirm is sent again, although it may have arrived.
    const send = () => {
      const number = done.received;
      if (number === count) return resolve(undefined);
      if (number < done.confirmed) return;
      channel.sendToQueue(QUEUE, Buffer.from(String(number)), { persistent: true }, (error) => {
        if (error) return reject(error);
        done.confirmed = Math.max(done.confirmed, number + 1);
      });
    };
    const receive = (/** @type {import('amqplib').ConsumeMessage | null} */ message) => {
      if (message === null) return reject(new Error('the consumer was cancelled'));
      channel.ack(message);
      // So a number may come twice, and is handled once.
      if (Number(message.content) !== done.received) return;
      console.log('received', done.received++);
      send();
    };
    send();
    channel.consume(QUEUE, receive).catch(reject);
  });
  await channel.close();
}

/** @param {number} count @param {string[]} addresses */
async function main(count, addresses) {
  const login = [process.env.AMQP_USER, process.env.AMQP_PASSWORD].map((word) => encodeURIComponent(word ?? 'guest')).join(':');
  for (let round = 0; round < ROUNDS_MAX; ++round) {
    let connection;
    try {
      // amqplib takes one address. Only heartbeats and deadlines find a node that is frozen or cut off.
      connection = await amqp.connect(`amqp://${login}@${addresses[round % addresses.length]}?heartbeat=2`, { timeout: 2000 });
      connection.on('error', () => {}); // The channel's close follows.
      await work(connection, count);
      return await connection.close();
    } catch (error) {
      if (String(error).includes('ACCESS_REFUSED')) throw error;
      console.log(`going on at another node: ${error}`);
      connection?.close().catch(() => {});
      await pause(500);
    }
  }
  throw new Error('no node serves');
}

if (process.argv.includes('--help')) {
  console.log('usage: node steady.js COUNT HOST:PORT...');
  process.exit();
}
const [count, ...addresses] = process.argv.slice(2);
if (!/^\d+$/.test(count ?? '') || addresses.length === 0) {
  console.error('usage: node steady.js COUNT HOST:PORT...');
  process.exit(2);
}
// The socket to a frozen node may stay open, and would keep the program alive.
main(Number(count), addresses).then(
  () => process.exit(0),
  (error) => {
    console.error(String(error));
    process.exit(1);
  },
);
