// A client for tests/e2e/kafka/kafka_clients.py. usage: node with_kafkajs.js produce|consume|delete <JOB
const { CompressionTypes, Kafka, logLevel } = require('kafkajs');

const job = JSON.parse(require('node:fs').readFileSync(0));
const { topic } = job;
const kafka = new Kafka({ brokers: [job.address], connectionTimeout: 30000, logLevel: logLevel.NOTHING });
const text = (bytes) => bytes?.toString() ?? null;

async function connected(client, work) {
  await client.connect();
  await work(client);
  await client.disconnect();
}

async function produce(producer) {
  await connected(kafka.admin(), (admin) => admin.createTopics({ topics: [{ topic, numPartitions: 2 }] }));
  const headers = {};
  for (const [name, value] of job.headers) headers[name] = [...(headers[name] ?? []), value];
  const messages = job.pairs.map(([key, value]) => ({ key, value, headers, partition: 0 }));
  for (const codec of job.codecs) {
    await producer.send({ topic, messages, compression: { none: CompressionTypes.None, gzip: CompressionTypes.GZIP }[codec] });
  }
}

async function consume(consumer) {
  await consumer.subscribe({ topic, fromBeginning: true });
  let left = job.count;
  const last = await new Promise((resolve, reject) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => reject(payload.error));
    const eachMessage = async ({ message: { offset, key, value, headers } }) => {
      if (left === 0) return;
      const pairs = Object.entries(headers).flatMap(([name, values]) => [values].flat().map((each) => [name, text(each)]));
      console.log(JSON.stringify([Number(offset), text(key), text(value), pairs]));
      if (--left === 0) resolve(Number(offset));
    };
    consumer.run({ autoCommit: false, eachMessage }).catch(reject);
  });
  await consumer.commitOffsets([{ topic, partition: 0, offset: String(last + 1) }]);
}

async function remove(admin) {
  await admin.deleteGroups([job.group]);
  await admin.deleteTopics({ topics: [topic], timeout: 30000 });
}

const actions = {
  produce: () => connected(kafka.producer({ idempotent: true }), produce),
  consume: () => connected(kafka.consumer({ groupId: job.group, maxWaitTimeInMs: 200 }), consume),
  delete: () => connected(kafka.admin(), remove),
};
actions[process.argv[2]]();
