// Operates sockets of zeromq.js, by the commands that tests/e2e/zmtp/zmtp_peers.py describes.
const zmq = require("zeromq");
const readline = require("node:readline");

const TYPES = {
  PUSH: zmq.Push, PULL: zmq.Pull, PUB: zmq.Publisher, XPUB: zmq.XPublisher, SUB: zmq.Subscriber, XSUB: zmq.XSubscriber,
  REQ: zmq.Request, DEALER: zmq.Dealer, REP: zmq.Reply, ROUTER: zmq.Router,
};
const ZMQ_METADATA = 95;
const sockets = {};

async function run(verb, id, words) {
  const frames = words.map((word) => Buffer.from(word, "base64"));
  if (verb === "open") {
    const [type, address, ...properties] = frames.map(String);
    sockets[id] = new TYPES[type]({ linger: 0 });
    for (const property of properties) sockets[id].setStringOption(ZMQ_METADATA, property);
    sockets[id].connect(address);
  } else if (verb === "send") {
    await sockets[id].send(frames);
  } else if (verb === "receive") {
    return sockets[id].receive();
  } else {
    sockets[id][verb](...frames);
  }
  return [];
}

(async () => {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [verb, id, ...words] = line.split(",");
    console.log(["ok", ...(await run(verb, id, words)).map((frame) => frame.toString("base64"))].join(","));
  }
})();
