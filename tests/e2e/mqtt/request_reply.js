// Exercises MQTT 5 with MQTT.js, and prints each URL that has passed.
// usage: request_reply.js PREFIX CA_FILE URL...
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const mqtt = require("mqtt");

const [prefix, caFile, ...urls] = process.argv.slice(2);

async function exercise(url, name) {
  const connect = (options) => mqtt.connectAsync(url, {
    protocolVersion: 5, reconnectPeriod: 0, ca: fs.readFileSync(caFile), autoAssignTopicAlias: true,
    properties: { topicAliasMaximum: 4 }, ...options,
  });
  const device = await connect({ clientId: name, will: { topic: `${name}/out/will`, payload: "gone", qos: 1 } });
  const caller = await connect({});
  device.on("message", (_, payload, { qos, properties: { responseTopic, correlationData } }) =>
    device.publish(responseTopic, payload, { qos, properties: { correlationData } }));
  await device.subscribeAsync(`${name}/in`, { qos: 2 });
  await caller.subscribeAsync(`${name}/out/+`, { qos: 2, properties: { subscriptionIdentifier: 7 } });

  for (const qos of [2, 1, 0]) {
    const properties = { responseTopic: `${name}/out/reply`, correlationData: Buffer.from([0, 255, qos]) };
    const request = Buffer.alloc(100000, qos);
    const [[topic, payload, reply]] = await Promise.all([
      once(caller, "message"), caller.publishAsync(`${name}/in`, request, { qos, properties }),
    ]);
    assert.ok(payload.equals(request));
    assert.deepEqual([topic, reply.qos, reply.properties.correlationData, reply.properties.subscriptionIdentifier],
      [properties.responseTopic, qos, properties.correlationData, 7]);
  }

  const [[notice], [, will], successor] = await Promise.all([
    once(device, "disconnect"), once(caller, "message"), connect({ clientId: name }),
  ]);
  assert.deepEqual([notice.reasonCode, String(will)], [0x8e, "gone"]);
  await Promise.all([device, caller, successor].map((client) => client.endAsync(true)));
}

(async () => {
  for (const [index, url] of urls.entries()) {
    await exercise(url, prefix + index);
    console.log(url);
  }
})();
