"""Sends markers through each feature that stores content.

A feature takes a `sender`, and returns `read(node, nodes)`, which returns its content and leaves it stored. Only Kafka's
clients need the other nodes.
"""
import contextlib
import ctypes
import struct

import amqp10_raw
import mqtt_stage
import stomp_clients
import zmtp_wire
from actor_markers import expect
from amqp10_queues import modify_in_transaction
from behaviours_stage import confirming
from harness import equal, poll
from kafka_batches import build_batch, record
from kafka_log import COMPACTED
from kafka_members import member
from kafka_raw import one_partition, only_partition
from kafka_stage import stage as kafka_stage
from mqtt_raw import will_of
from replicas import QUORUM, WITHIN

CLASSIC, STREAM = {"x-queue-leader-locator": "client-local"}, {"x-queue-type": "stream"}
FIRST = {"x-stream-offset": "first"}
A_DAY = 86_400  # In seconds.
MEMORY_MAX = 1 << 20
OPTIONS, LISTENERS = ["--password-hash", "sha256", "--memory-messages-max", str(MEMORY_MAX)], ["kafka", "zmtp"]


class sender:
    """Sends the markers of one feature through the first node. Queues, exchanges and topics are named after the feature."""

    def __init__(self, t, nodes, markers, name):
        self.t, self.nodes, self.node, self.markers, self.name, self.sent = t, nodes, nodes[0], markers, name, {}
        self.channel = confirming(self.node.connect().channel())

    def mark(self, part):
        return self.sent.setdefault(part, self.markers(f"{self.name}: {part}"))

    def bytes(self, part):
        return self.mark(part).encode()

    def derive(self, part, form):
        self.markers.derived[f"{self.name}: {part}"] = form

    def queue(self, arguments, suffix=""):
        self.channel.queue(self.name + suffix, durable=True, arguments=arguments, timeout=WITHIN)
        return self.name + suffix

    def exchange(self, *queues, kind="fanout", arguments=None):
        self.channel.exchange(self.name, kind, durable=True, arguments=arguments or {}, timeout=WITHIN)
        for queue in queues:
            self.bind(queue, self.name)
        return self

    def bind(self, queue, exchange, key="", arguments=None):
        self.channel.call("queue.bind", WITHIN, queue=queue, exchange=exchange, routing_key=key, arguments=arguments or {})

    def publish(self, size=0, headers=None, **properties):
        body = (self.mark("body").ljust(1000) * (size // 1000)) or self.mark("body")
        self.channel.publish(self.name, self.mark("routing key"), body, **{"delivery_mode": 2, **properties},
                             headers={self.mark("header name"): self.mark("header"), **(headers or {})}, message_id=self.mark("property"))
        self.channel.confirm(timeout=WITHIN)


def consumer_of(queue, arguments=None, **connection_arguments):
    def read(node, _nodes=()):
        with node.connect(**connection_arguments) as connection:
            channel = connection.channel()
            channel.call("basic.qos", prefetch_count=1)
            channel.consume(queue, arguments=arguments or {}, timeout=WITHIN)
            message, = channel.deliveries(1, WITHIN)
            return message.routing_key, message.properties, message.body
    return read


def through_queue(arguments, **message):
    def feature(s):
        s.exchange(s.queue(arguments)).publish(**message)
        return consumer_of(s.name, FIRST if arguments is STREAM else None)
    return feature


def fan_out(arguments):
    def feature(s):
        s.exchange(s.queue(arguments), s.queue(arguments, "-2"), s.queue(CLASSIC, "-3")).publish(size=2000)
        return consumer_of(s.name + "-2")
    return feature


def transient(s):
    """A queue writes transient messages when they exceed its memory."""
    s.exchange(s.queue(CLASSIC))
    for _ in range(12):
        s.publish(size=MEMORY_MAX // 4, delivery_mode=1)
    return consumer_of(s.name)


def new_vhost(s):
    s.node.api("PUT", f"vhosts/{s.name}", {}, 201)
    s.channel = confirming(s.node.connect(vhost=s.name).channel())
    s.exchange(s.queue(QUORUM)).publish()
    return consumer_of(s.name, vhost=s.name)


def transaction(s):
    channel = s.channel.owner.channel(2)
    channel.call("tx.select")
    for queue in (s.queue(QUORUM), s.queue(CLASSIC, "-2")):
        channel.publish("", queue, s.mark("body"), delivery_mode=2)
    channel.call("tx.commit", WITHIN)
    return consumer_of(s.name)


def expire_into(s, target, arguments):
    dying = {"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": target}
    s.exchange(s.queue({**arguments, **dying}, "-dying")).publish()
    return consumer_of(target)


def dead_letter(source, target):
    return lambda s: expire_into(s, s.queue(target), source)


def waiting(s, exchange, header):
    s.channel.publish(s.name, s.mark("message"), s.mark("message"), delivery_mode=2, message_id=s.mark("message"), headers={header: A_DAY * 1000})
    s.channel.confirm(timeout=WITHIN)
    return lambda node, _: node.api("GET", f"delayed/%2F/{exchange}")


def delayed(s):
    return waiting(s.exchange(kind="x-delayed-message", arguments={"x-delayed-type": "fanout"}), s.name, "x-delay")


def scheduled(s):
    return waiting(s.exchange(), "posthorn.scheduled", "x-scheduled-delay")


def unkeyed_hash(value):
    """Returns the hash under which a node without a key remembers this deduplication header."""
    class both(ctypes.Structure):
        _fields_ = [("low", ctypes.c_uint64), ("high", ctypes.c_uint64)]
    made = ctypes.CFUNCTYPE(both, ctypes.c_char_p, ctypes.c_size_t)(("XXH3_128bits", ctypes.CDLL("libxxhash.so.0")))(b"S" + value, len(value) + 1)
    return struct.pack(">QQ", made.high, made.low)


def deduplicated(s):
    headers = {"x-deduplication-header": s.mark("id")}
    s.derive("hash", unkeyed_hash(s.bytes("id")))
    s.exchange(s.queue(QUORUM), kind="x-message-deduplication", arguments={"x-cache-size": 10, "x-cache-persistence": "disk"}).publish(headers=headers)
    return consumer_of(s.name)


def trash(arguments):
    def feature(s):
        def entries(node):
            return [each["id"] for each in node.api("GET", "bin") if each["queue"] == s.name and each["messages"]]

        def empty(node):
            poll("the message is in the trash", lambda: expect(node, "POST", f"/api/queues/%2F/{s.name}/empty", [], {}) and entries(node), WITHIN, 0.1)

        def read(node, _):
            for each in entries(node):
                node.api("POST", f"bin/{each}/undo")
            equal(len(node.api("GET", f"queues/%2F/{s.name}/messages")), 1, "messages after the undo")
            found = consumer_of(s.name)(node)
            empty(node)
            return found
        s.exchange(s.queue(arguments)).publish()
        empty(s.node)
        return read
    return feature


def edited(s):
    """An operator publishes over HTTP, and changes the message while moving it."""
    source = s.queue(CLASSIC, "-source")
    s.node.api("POST", "exchanges/%2F/amq.default/publish", {
        "routing_key": source, "properties": {"delivery_mode": 2}, "payload": s.mark("body"), "payload_encoding": "string"})
    expect(s.node, "POST", f"/api/queues/%2F/{source}/move", [], {"queue": s.queue(QUORUM), "set_headers": {"note": s.mark("edit")}})
    return consumer_of(s.name)


def shovel(s):
    source = s.queue(QUORUM, "-source")
    s.channel.publish("", source, s.mark("body"), delivery_mode=2, headers={"note": s.mark("header")})
    s.channel.confirm(timeout=WITHIN)
    s.node.api("PUT", f"parameters/shovel/%2F/{s.name}", {"value": {
        "src-uri": "amqp://", "src-queue": source, "dest-uri": "amqp://", "dest-queue": s.queue(QUORUM)}}, 201)
    return consumer_of(s.name)


def traced(s):
    """Only the firehose routes the message to a queue."""
    s.bind(s.queue(QUORUM), "amq.rabbitmq.trace", f"publish.{s.name}")
    s.exchange()
    s.node.api("PUT", "vhosts/%2F", {"tracing": True}, 204)
    equal(s.node.posthorn("trace", "start", "--exchange", s.name).returncode, 0)
    s.publish()
    s.node.api("PUT", "vhosts/%2F", {"tracing": False}, 204)
    return consumer_of(s.name)


def amqp10_receiver_of(address):
    def read(node, _):
        with contextlib.closing(amqp10_raw.connect(node.port)) as connection:
            return connection.session().receiver({"address": address, "distribution_mode": "copy"}, credit=1).one().payload
    return read


def amqp10(arguments):
    def feature(s):
        address, one = "/queues/" + s.queue(arguments), amqp10_raw.connect(s.node.port).session()
        equal(one.sender(address).send(
            s.mark("value"), header={"durable": True}, properties={"subject": s.mark("property")}, application={"note": s.mark("application")},
            annotations={"x-opt-note": s.mark("annotation")}, footer={"x-opt-note": s.mark("footer")}).kind, "accepted")
        modify_in_transaction(one, [(one.receiver(address, credit=1).one(), {"x-opt-why": s.mark("modification")})])
        one.connection.close()
        return amqp10_receiver_of(address)
    return feature


def stomp(s):
    frame = f"SEND\ndestination:/amq/queue/{s.queue(QUORUM)}\npersistent:true\nreceipt:r\nnote:{s.mark('header')}\n\n{s.mark('body')}\0"
    with contextlib.closing(stomp_clients.wire(s.node.port)) as line:
        line.connect().write(frame.encode()).expect("RECEIPT")
    return consumer_of(s.name)


def zeromq(s):
    with contextlib.closing(zmtp_wire.opened(s.node.ports["zmtp"], "REQ", queue=s.queue(QUORUM), confirm="true")) as line:
        equal(line.write(zmtp_wire.message(b"", s.bytes("first frame"), s.bytes("last frame"))).read(), [b"", b"OK"])
    return consumer_of(s.name)


def mqtt_clients(s, node):
    # With two entries, the stage tries again while a session's queue has no leader.
    return contextlib.closing(mqtt_stage.stage(s.t, [node, node]))


def mqtt_properties(s):
    return {"user_properties": [("note", s.mark("user property"))], "correlation_data": s.mark("correlation"), "response_topic": s.mark("response topic")}


def mqtt_retained(s):
    def read(node, _):
        with mqtt_clients(s, node) as clients:
            return clients.connect().subscribe(s.name).take()
    with mqtt_clients(s, s.node) as first:
        first.connect().publish(s.name, s.mark("payload"), retain=True, **mqtt_properties(s))
    return read


def mqtt_session(s):
    def read(node, _):
        with mqtt_clients(s, node) as clients:
            return clients.persistent(client_id=s.name).wait("publish")
    with mqtt_clients(s, s.node) as first:
        first.persistent(client_id=s.name).subscribe(s.name + "/#", 2).disconnect()
        first.persistent().publish(f"{s.name}/{s.mark('topic')}", s.mark("payload"), 2, **mqtt_properties(s))
    return read


def mqtt_will(s):
    """A clean start publishes the will that waits, and leaves the next one."""
    will = will_of(f"{s.name}/{s.mark('topic')}", s.mark("payload"), will_delay=A_DAY, **mqtt_properties(s))

    def read(node, _):
        with mqtt_clients(s, node) as clients:
            witness = clients.connect().subscribe(s.name + "/#")
            clients.persistent(client_id=s.name, clean=True, will=will)
            return witness.take()
    with mqtt_clients(s, s.node) as first:
        first.persistent(client_id=s.name, will=will)
    return read


def topic_with(s, **arguments):
    """Creates a topic with one marked record."""
    brokers = kafka_stage(s.t, s.nodes)
    batch = build_batch([record(s.bytes("value"), s.bytes("key"), [(s.mark("header name"), s.bytes("header"))])])
    brokers.produce(brokers.topic(s.name, **arguments), batch)


def fetcher_of(s):
    return lambda _, nodes: kafka_stage(s.t, nodes).read(s.name)


def kafka(s):
    topic_with(s)
    s.publish()
    packed = build_batch([s.t.random.randbytes(20).hex().encode() * 10], "gzip")
    s.derive("compressed", packed[-40:-8])
    kafka_stage(s.t, s.nodes).produce(s.name, packed)
    return fetcher_of(s)


def kafka_unreplicated(s):
    topic_with(s, factor=1)
    kafka_stage(s.t, s.nodes).produce(s.name, [s.bytes("large value").ljust(100_000)])
    return fetcher_of(s)


def kafka_compacted(s):
    """Compaction copies one batch, and rebuilds another."""
    brokers = kafka_stage(s.t, s.nodes)
    topic_with(s, configs=COMPACTED)
    brokers.produce(s.name, [record(b"replaced", b"k"), record(s.bytes("last value"), b"k")])
    poll("the topic is compacted", lambda: b"replaced" not in brokers.values(s.name), WITHIN, 0.2)
    return fetcher_of(s)


def kafka_feed(s):
    topic_with(s)
    s.bind(s.queue(QUORUM, "-fed"), s.name, arguments=FIRST)
    readers = consumer_of(s.name + "-fed"), consumer_of(s.name + "-0", FIRST)

    def read(node, _):
        fed, consumed = (each(node) for each in readers)
        browsed, = node.api("GET", f"streams/%2F/{s.name}-0/messages?offset=0")
        equal((consumed[0], browsed["routing_key"]), (fed[0], fed[0]))
        return fed
    return read


def kafka_group(s):
    def read(_, nodes):
        with kafka_stage(s.t, nodes).at_coordinator(s.name) as asked:
            return asked.committed(s.name, s.name), asked.call("DescribeGroups", groups=[s.name])
    brokers = kafka_stage(s.t, s.nodes)
    offsets = one_partition(brokers.topic(s.name), 0, offset=0, metadata=s.mark("offset metadata"))
    with brokers.at_coordinator(s.name) as client:
        equal(only_partition(client.call("OffsetCommit", group_id=s.name, topics=offsets)).error, 0)
        one = member(client, s.name).enter(protocols=[{"name": "range", "metadata": s.bytes("member metadata")}])
        one.joined()
        equal(one.sync([(one, s.bytes("assignment"))]).error, 0)
    return read


# A standby has only the first of these, a backup the first two, and a restart loses the third.
REPLICATED = {
    "quorum": through_queue(QUORUM), "quorum-large": through_queue(QUORUM, size=200_000), "quorum-fan-out": fan_out(QUORUM),
    "quorum-transient": through_queue(QUORUM, delivery_mode=1), "stream": through_queue(STREAM), "new-vhost": new_vhost,
    "transaction": transaction, "quorum-dead-letter": dead_letter(QUORUM, QUORUM), "delayed": delayed, "scheduled": scheduled,
    "deduplicated": deduplicated, "quorum-trash": trash(QUORUM), "edited": edited, "shovel": shovel, "traced": traced,
    "quorum-amqp10": amqp10(QUORUM), "stomp": stomp, "zeromq": zeromq,
    "mqtt-retained": mqtt_retained, "mqtt-session": mqtt_session, "mqtt-will": mqtt_will,
    "kafka": kafka, "kafka-compacted": kafka_compacted, "kafka-feed": kafka_feed, "kafka-group": kafka_group}
UNREPLICATED = {
    "classic": through_queue(CLASSIC), "classic-large": through_queue(CLASSIC, size=200_000), "classic-fan-out": fan_out(CLASSIC),
    "priority": through_queue({**CLASSIC, "x-max-priority": 5}, priority=3), "classic-dead-letter": dead_letter(CLASSIC, CLASSIC),
    "classic-trash": trash(CLASSIC), "classic-amqp10": amqp10(CLASSIC), "kafka-unreplicated": kafka_unreplicated}
TRANSIENT = {"transient": transient}
