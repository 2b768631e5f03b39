// A client for tests/e2e/kafka/kafka_transaction_clients.py. usage: node kafkajs_transactions.js ADDRESS TOPIC GROUP
const { Kafka, logLevel } = require('kafkajs');

const [address, topic, groupId] = process.argv.slice(2);
const kafka = new Kafka({ brokers: [address], connectionTimeout: 30000, logLevel: logLevel.NOTHING });

async function produce() {
  const producer = kafka.producer({ transactionalId: 'client', idempotent: true, maxInFlightRequests: 1 });
  await producer.connect();
  for (const [offset, value] of ['first', 'aborted', 'last'].entries()) {
    const transaction = await producer.transaction();
    await transaction.send({ topic, messages: [{ value }] });
    const partitions = [{ partition: 0, offset: String(offset + 1) }];
    await transaction.sendOffsets({ consumerGroupId: groupId, topics: [{ topic, partitions }] });
    await (value === 'aborted' ? transaction.abort() : transaction.commit());
  }
  await producer.disconnect();
}

async function consume() {
  const consumer = kafka.consumer({ groupId: 'readers', maxWaitTimeInMs: 200 });
  await consumer.connect();
  await consumer.subscribe({ topic });
  await new Promise((resolve, reject) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => reject(payload.error));
    const eachMessage = async ({ message }) => {
      console.log(String(message.value));
      if (String(message.value) === 'last') resolve();
    };
    consumer.run({ autoCommit: false, eachMessage }).catch(reject);
  });
  await consumer.disconnect();
}

produce().then(consume);
