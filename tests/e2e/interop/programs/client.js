// usage: client.js publish QUEUE COUNT | consume QUEUE COUNT SECONDS | check QUEUE   (see ../client_languages.py)
'use strict';

const amqp = require('amqplib');
const assert = require('node:assert');
const fs = require('node:fs');

const { AMQP_URL, AMQP_CA } = process.env;
const connect = (parameters = '', options = {}) =>
  amqp.connect(AMQP_URL + parameters, AMQP_CA ? { ...options, ca: [fs.readFileSync(AMQP_CA)] } : options);

async function publish(queue, count) {
  const connection = await connect();
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue(queue, { durable: true });
  for (let number = 0; number < count; number++) {
    channel.sendToQueue(queue, Buffer.from(String(number)), { persistent: true });
  }
  await channel.waitForConfirms();
  console.log(`confirmed ${count}`);
  await connection.close();
}

// amqplib opens a lost connection anew, and then calls `setup` again; what was not acknowledged comes again.
async function consume(queue, count, seconds) {
  let due = 0;
  let channel;
  let end;
  const ended = new Promise((resolve, reject) => { end = { resolve, reject }; });
  const late = setTimeout(() => end.reject(new Error(`only ${due} of ${count} messages came`)), seconds * 1000);

  function take(number, again) {
    if (due === count || (again && number < due)) return;
    if (number !== due) return end.reject(new Error(`message ${number} came where ${due} was due`));
    due++;
    late.refresh();
    if (due % 100 === 0) console.log(`received ${due}`);
    if (due === count) end.resolve();
  }

  async function setup(connection) {
    channel = await connection.createChannel();
    channel.on('error', () => {}); // the connection says it, too
    await channel.assertQueue(queue, { durable: true });
    await channel.prefetch(50);
    await channel.consume(queue, (message) => {
      channel.ack(message);
      take(Number(message.content), message.fields.redelivered);
    });
  }
  const connection = await connect('?heartbeat=1', { recovery: { initialDelay: 100, maxDelay: 100, setup } });
  connection.on('error', () => {});
  connection.on('disconnect', (error) => console.log(`lost the connection: ${error?.message}`));
  await ended;
  clearTimeout(late);
  await channel.close(); // with its last acknowledgements, which the end of the connection would overtake
  await connection.close();
}

async function check(queue) {
  const connection = await connect();
  const channel = await connection.createChannel();
  await channel.assertQueue(queue, { durable: true });

  const headers = {
    text: 'Grüße', bytes: Buffer.from([0, 255]), int: -70_000, long: 5_000_000_000, fraction: 0.1, yes: true, no: false,
    nothing: null, list: [1, 'two', [3]], time: { '!': 'timestamp', value: 1_700_000_000 },
    decimal: { '!': 'decimal', value: { digits: 12345, places: 2 } }, table: { a: { b: 'deep' } },
  };
  channel.sendToQueue(queue, Buffer.alloc(0), { headers });
  const message = await channel.get(queue, { noAck: true });
  assert.deepStrictEqual(message.properties.headers, headers);

  const returned = new Promise((resolve) => { channel.once('return', resolve); });
  channel.publish('', `${queue} that is not there`, Buffer.from('lost'), { mandatory: true });
  const { fields, content } = await returned;
  assert.deepStrictEqual([fields.replyCode, String(content)], [312, 'lost']);

  const other = await connection.createChannel();
  other.on('error', () => {}); // the call fails with it
  await assert.rejects(other.assertQueue(queue, { durable: false }), { code: 406 });
  await channel.checkQueue(queue); // the connection and its other channels live on
  await connection.close();
}

const [command, queue, ...numbers] = process.argv.slice(2);
({ publish, consume, check })[command](queue, ...numbers.map(Number)).catch((error) => {
  console.error(error);
  process.exit(1);
});
