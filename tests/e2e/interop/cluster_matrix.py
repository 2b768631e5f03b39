"""Every protocol consumes the messages of every protocol: at once, after a restart of all nodes, and after a failover.

A publisher yields its messages as AMQP 0-9-1 must see them. A consumer converts that by the manual's tables, and yields pairs of what it
received and what it expected. A message of its own protocol must arrive as it was sent.
"""
import json
import uuid
from typing import NamedTuple

import amqp10_raw
import kafka_stage
import mqtt_raw
import replicas
import stomp_clients
import zmtp_peers
from amqp10_scenarios import FROM_FIRST, filtered
from amqp10_wire import encoded, make, message, ulong
from amqp_raw import typed
from behaviours_stage import confirming
from harness import equal, poll, require
from kafka_batches import build_batch, record

BINARY, TEXT, WITHIN = b"\0\xff\n", "Grüße", 60
UUID, SECONDS, HOUR = uuid.UUID(int=5), 1_700_000_000, 3600
PRIORITY = 4  # Any other would change the order in a quorum queue.
COMMON = {"priority": PRIORITY, "content_type": "a/b", "content_encoding": "raw", "user_id": "guest", "correlation_id": "c", "timestamp": SECONDS,
          "type": "Order", "app_id": "shop", "expiration": f"{HOUR}000"}


class sample(NamedTuple):
    key: str  # m.PROTOCOL.NAME
    body: bytes
    properties: dict
    headers: dict
    native: object = None
    is_text: bool = False

    @property
    def origin(self):
        return self.key.split(".")[1]

    def scalars_as_text(self):
        return {name: as_text(value) for name, value in self.headers.items() if not isinstance(value, list)}


def as_text(value):
    return value if isinstance(value, str) else json.dumps(value, separators=(",", ":"), default=bytes.decode)


def plain(value):
    if isinstance(value, typed):
        return value.value
    if isinstance(value, dict):
        return {name: plain(each) for name, each in value.items()}
    return list(map(plain, value)) if isinstance(value, list) else value


def present(**values):
    return {name: value for name, value in values.items() if value is not None}


def mqtt_client(node, client_id):
    def connected():
        made = mqtt_raw.client(mqtt_raw.tcp(node.port))
        return made.connect(client_id, clean=False, session_expiry=HOUR) == 0 and made
    return poll("the session has a leader", connected, WITHIN, 0.1)


def publish_amqp091(s):
    sent = sample("m.amqp091.full", BINARY, {**COMMON, "message_id": "m", "reply_to": "back"},
                  {"note": "n", "count": 7, "yes": True, "list": [1], "x-own": "o", "CC": ["copy"]})
    channel = confirming(s.node.connect().channel())
    channel.publish("amq.topic", sent.key, sent.body, delivery_mode=2, headers=sent.headers, **sent.properties)
    channel.confirm()
    yield sent


def publish_amqp10(s):
    session = amqp10_raw.connect(s.node.port).session()

    def send(sent, annotations=None, **header):
        head = message(header={"durable": True, **header}, **present(annotations=annotations))
        equal(session.sender(f"/exchanges/amq.topic/{sent.key}").send(encoded(head + sent.native)).kind, "accepted")
        return sent
    properties = {"message_id": UUID, "user_id": b"guest", "subject": "only in AMQP 1.0", "reply_to": "/queues/back", "correlation_id": ulong(9),
                  "content_type": "a/b", "content_encoding": "raw", "creation_time": SECONDS * 1000 + 999, "group_id": "shop"}
    scalars, long_id = {"note": "n", "count": 7, "yes": True}, "i" * 256
    yield send(sample("m.amqp10.full", BINARY * 2, {**COMMON, "message_id": UUID.urn, "correlation_id": "9", "reply_to": "back"},
                      {**scalars, "x-own": "o", "CC": ["copy"]},
                      message(BINARY, properties=properties, application=scalars) + message(BINARY, footer={"x-opt-sum": 1})),
               {"x-basic-type": "Order", "x-own": "o", "x-cc": ["copy"]}, priority=PRIORITY, ttl=HOUR * 1000)
    yield send(sample("m.amqp10.text", TEXT.encode(), {}, {"x-message-id": long_id, "x-correlation-id": long_id, "x-reply-to-topic": "r.s"},
                      message(TEXT, properties={"message_id": long_id, "correlation_id": long_id, "reply_to": "/exchanges/amq.topic/r.s"}), True))
    yield send(sample("m.amqp10.map", message({"k": [1]}), {"type": "amqp-1.0"}, {}, message({"k": [1]})))


def publish_mqtt(s):
    native = {"content_type": "a/b", "correlation_data": b"c", "response_topic": "r/s", "message_expiry": HOUR,
              "user_properties": [("note", "first"), ("note", "second"), ("x-own", "o")]}
    for sent in (sample("m.mqtt.full", BINARY, {"content_type": "a/b", "correlation_id": "c", "expiration": f"{HOUR}000"},
                        {"note": "first", "x-own": "o", "x-reply-to-topic": "r.s"}, native),
                 sample("m.mqtt.text", TEXT.encode(), {}, {}, {"payload_format": 1}, True)):
        mqtt_client(s.node, "publisher").publish(sent.key.replace(".", "/"), sent.body, **sent.native)
        yield sent


def publish_stomp(s):
    native = stomp_clients.dashed({**COMMON, "priority": f"00{PRIORITY}", "amqp_message_id": "m", "reply_to": "back", "note": "a:b", "x_own": "o"})
    stomp_clients.client(s.node.port).send("/topic/m.stomp.full", BINARY, persistent="true", **native).close()
    yield sample("m.stomp.full", BINARY, {**COMMON, "message_id": "m", "reply_to": "back"}, {"note": "a:b", "x-own": "o"}, native)


def publish_zmtp(s):
    frames = [b"m.zmtp.full", b"", BINARY]
    with zmtp_peers.connect("XPUB", s.node.ports["zmtp"]) as publisher:
        equal(publisher.recv(), b"\1", "the node subscribes")
        publisher.send_multipart(frames)
        yield sample("m.zmtp.full", BINARY, {}, {"x-zmtp-frames": frames[:-1]}, frames)


def publish_kafka(s):
    """The other protocols read queues and sessions, so a shovel forwards the partition to their exchange."""
    native = record(BINARY, b"m.kafka.full", [("note", b"first"), ("note", b"last"), ("content-type", b"a/b")], SECONDS * 1000, 0)
    s.produce("records", build_batch([native]))
    s.api("PUT", "parameters/shovel/%2F/records", {"value": {
        "src-uri": "amqp://", "src-queue": "records-0", "src-consumer-args": {"x-stream-offset": "first"}, "dest-uri": "amqp://",
        "dest-exchange": "amq.topic"}}, 201)
    yield sample("m.kafka.full", BINARY, {"content_type": "a/b", "timestamp": SECONDS},
                 {"note": "last", "content-type": "a/b", "x-kafka-timestamp": SECONDS * 1000}, native)


def consume_amqp091(_, node, queue, samples):
    channel = node.connect().channel()
    channel.consume(queue, no_ack=True)
    for got, sent in zip(channel.deliveries(len(samples), WITHIN), samples):
        yield ((got.exchange, got.routing_key, got.body, {"headers": {}, **plain(got.properties)}),
               ("amq.topic", sent.key, sent.body, {"delivery_mode": 2, "headers": sent.headers, **sent.properties}))


def consume_amqp10(_, node, queue, samples):
    receiver = amqp10_raw.connect(node.port).session().receiver(f"/queues/{queue}", len(samples))
    for sent in samples:
        got, view, headers = receiver.one().settle(), sent.properties.get, dict(sent.headers)
        topic = headers.pop("x-reply-to-topic", None)
        annotations = present(**{name: value for name, value in headers.items() if name.startswith("x-") and not name.endswith("-id")},
                              **{"x-exchange": "amq.topic", "x-routing-key": sent.key, "x-cc": headers.get("CC"),
                                 "x-basic-type": None if view("type") == "amqp-1.0" else view("type")})
        properties = make("properties", **{name: view(name) for name in ("message_id", "correlation_id", "content_type", "content_encoding")},
                          user_id=view("user_id") and b"guest", group_id=view("app_id"), creation_time=view("timestamp") and SECONDS * 1000,
                          reply_to=f"/exchanges/amq.topic/{topic}" if topic else view("reply_to") and "/queues/back")
        application = {name: value for name, value in headers.items() if not name.startswith("x-") and not isinstance(value, list)}
        converted = properties, application, ("value", TEXT) if sent.is_text else ("data", sent.body)
        is_native = sent.origin == "amqp10"
        yield ((got.header.durable, got.header.priority, got.header.ttl, got.annotations,
                got.bare if is_native else (got.properties, got.application, got.sections[-1])),
               (True, view("priority"), view("expiration") and HOUR * 1000, annotations, sent.native if is_native else converted))


def consume_mqtt(_, node, session, samples):
    subscriber = mqtt_client(node, session)
    for sent in samples:
        got, view, headers = subscriber.take(), sent.properties.get, sent.scalars_as_text()
        if 0 < got.properties.get("message_expiry", 0) <= HOUR:  # It is the remainder.
            got.properties["message_expiry"] = HOUR
        if sent.origin != "mqtt":
            got.properties.get("user_properties", []).sort()
        correlation, topic = headers.pop("x-correlation-id", view("correlation_id")), headers.pop("x-reply-to-topic", None)
        converted = present(content_type="message/vnd.rabbitmq.amqp" if view("type") == "amqp-1.0" else view("content_type"),
                            correlation_data=correlation and correlation.encode(), response_topic=topic and "r/s",
                            message_expiry=view("expiration") and HOUR, payload_format=sent.is_text or None,
                            user_properties=sorted(headers.items()) or None)
        yield ((got.topic, got.qos, got.payload, got.properties),
               (sent.key.replace(".", "/"), 1, sent.body, sent.native if sent.origin == "mqtt" else converted))


def consume_stomp(_, node, queue, samples):
    subscriber = stomp_clients.client(node.port).subscribe(f"/amq/queue/{queue}")
    for sent in samples:
        got, view = subscriber.one(), dict(sent.properties)
        view |= present(amqp_message_id=view.pop("message_id", None), reply_to=view.get("reply_to") and "/reply-queue/back",
                        correlation_id=sent.headers.get("x-correlation-id"))
        headers = sent.native if sent.origin == "stomp" else {**sent.scalars_as_text(), **stomp_clients.dashed(view)}
        yield ((got.body, {name: value for name, value in got.headers.items() if name not in ("message-id", "subscription", "redelivered", "content-length")}),
               (sent.body, {"destination": f"/topic/{sent.key}", "persistent": "true", **{name: str(value) for name, value in headers.items()}}))


def consume_zmtp(_, node, queue, samples):
    for got, sent in zip(zmtp_peers.receive(node.ports["zmtp"], queue, len(samples)), samples):
        yield got, sent.native if sent.origin == "zmtp" else [sent.body]


def consume_kafka(s, _node, _name, samples):
    for got, sent in zip(s.read("messages"), samples, strict=True):
        if sent.origin == "kafka":
            yield s.read("records"), [sent.native]
            continue
        headers = {name: as_text(value) for name, value in sent.headers.items()}
        yield ((got.key, got.value, {name: value.decode() for name, value in got.headers if name != "amqp.properties"}),
               (sent.key.encode(), sent.body, headers))


# The last publisher waits for a confirm, which follows the commits of all earlier messages.
PUBLISHERS = (publish_zmtp, publish_kafka, publish_amqp10, publish_mqtt, publish_stomp, publish_amqp091)
CONSUMERS = {"amqp091": consume_amqp091, "amqp10": consume_amqp10, "mqtt": consume_mqtt, "stomp": consume_stomp, "zmtp": consume_zmtp,
             "kafka": consume_kafka}
PHASES = ("fresh", "restart", "failover")


def subscribe_all(s):
    """Gives each consumer a replicated copy for each phase, and returns the names of these queues."""
    channel, queues = s.node.connect().channel(), [f"{name}-{phase}" for name in CONSUMERS for phase in PHASES if name not in ("mqtt", "kafka")]
    for queue in queues:
        channel.queue(queue, durable=True, arguments=replicas.QUORUM)
        channel.bind(queue, "amq.topic", "m.#")
    for phase in PHASES:
        mqtt_client(s.node, f"mqtt-{phase}").subscribe("m/#").disconnect()
    s.topic("records", configs={"retention.ms": -1})
    channel.call("exchange.bind", source="amq.topic", destination=s.topic("messages", configs={"retention.ms": -1}), routing_key="m.#")
    return [*queues, "messages-0", *(f"mqtt-subscription-mqtt-{phase}qos1" for phase in PHASES)]


def publish_all(s, queues):
    """ZeroMQ and the shovel confirm nothing, so each message is awaited in all queues."""
    samples = []

    def has_arrived():
        counts = {each["name"]: each.get("messages") for each in s.api("GET", "queues")}
        return all(counts.get(name) == len(samples) for name in queues)
    for publish in PUBLISHERS:
        for sent in publish(s):
            samples.append(sent)
            poll(f"{sent.key} is in all queues", has_arrived, WITHIN, 0.05)
    return samples


def consume_all(s, node, phase, samples):
    wrong = [f"{sent.key} to {name}:\n  expected {expected}\n  received {received}" for name, consume in CONSUMERS.items()
             for (received, expected), sent in zip(consume(s, node, f"{name}-{phase}", samples), samples, strict=True) if received != expected]
    require(not wrong, "\n".join([f"in the phase '{phase}':", *wrong]))
    partition = filtered("/queues/records-0", FROM_FIRST)
    equal([(each.body, each.application["note"]) for each in amqp10_raw.connect(node.port).session().receiver(partition).drain()], [(BINARY, "last")],
          "AMQP 1.0 also reads the partition itself")


def lead_all_groups(node):
    def leads():
        others = [each["id"] for each in node.api("GET", "cluster")["groups"] if each["leader"] != node.name]
        for number in others:
            node.api("POST", "cluster/transfer", {"group": number, "to": node.name}, 204)
        return not others
    poll(f"{node} leads all Raft groups", leads, WITHIN, 0.1)


def test_each_protocol_consumes_the_messages_of_each(t):
    """[amqp10 1]"""
    s = kafka_stage.three_nodes(t, listeners=("kafka", "zmtp"), down_after=2)
    mq1, mq2, mq3 = s.nodes
    samples = publish_all(s, subscribe_all(s))
    consume_all(s, mq2, "fresh", samples)
    s.cluster.stop()
    s.cluster.start()
    replicas.wait_whole(s.cluster)
    consume_all(s, mq3, "restart", samples)
    lead_all_groups(mq1)
    mq1.kill()
    consume_all(s, mq2, "failover", samples)
