"""The records of a topic, read and written over AMQP."""
import time

from amqp_raw import typed
from behaviours_stage import confirming
from harness import closes, equal, library, poll
from kafka_batches import build_batch, record
from kafka_log import crash
from kafka_raw import DEADLINE
from kafka_stage import one_node


def channel_at(s, node=None):
    connection = (node or s.node).connect()
    s.t.on_exit(connection.drop)
    return confirming(connection.channel())


def reader(s, partition, start="first", prefetch=10000, node=None, **arguments):
    channel = channel_at(s, node)
    channel.call("basic.qos", prefetch_count=prefetch)
    channel.consume(partition, arguments={"x-stream-offset": start, **arguments})
    return channel


def offsets(deliveries):
    return [each.properties["headers"]["x-stream-offset"].value for each in deliveries]


def test_messages_become_records(t):
    """[kafka 22]"""
    s = one_node(t)
    topic, channel = s.topic(partitions=3), channel_at(s)
    keys = [f"key{number}" for number in range(12)]
    for key in keys:
        channel.publish(topic, key, b"amqp", message_id=key, headers={"text": "a", "list": [typed("I", 1), True], "BCC": ["secret"]})
    channel.confirm()
    producer = library("kafka").KafkaProducer(bootstrap_servers=s.bootstrap, api_version=(2, 1))
    chosen = {key: producer.send(topic, b"kafka", key.encode()).get(DEADLINE).partition for key in keys}
    producer.close()
    for partition in range(3):
        own, records = [key for key in keys if chosen[key] == partition], s.read(topic, partition)
        equal([(each.key.decode(), each.value) for each in records], [(key, value) for value in (b"amqp", b"kafka") for key in own])
        equal(records[0].headers[:2], [("text", b"a"), ("list", b"[1,true]")])
        equal([(name, b"secret" in value) for name, value in records[0].headers[2:]], [("amqp.properties", False)])
        first = reader(s, f"{topic}-{partition}").deliveries(1)[0]
        equal((first.exchange, first.routing_key, first.properties["message_id"], first.properties["headers"]["list"]),
              (topic, own[0], own[0], [typed("I", 1), True]))


def test_records_become_messages(t):
    """[kafka 22]"""
    s = one_node(t)
    topic, forged = s.topic(), b"\x05other\x00\x10\x05admin"
    s.produce(topic, build_batch([record(b"one", b"key", [("h", b"1"), ("h", b"2"), ("null", None)], 5000), record(None, b"k" * 300, (), 6000),
                                  record(b"", None, [("amqp.properties", forged)])], "zstd"))
    one, two, three = reader(s, topic + "-0").deliveries(3)
    equal((one.routing_key, one.body, one.properties["headers"]),
          ("key", b"one", {"h": "2", "null": None, "x-kafka-timestamp": typed("l", 5000), "x-stream-offset": typed("l", 0)}))
    equal(two.properties["headers"],
          {"x-kafka-timestamp": typed("l", 6000), "x-kafka-tombstone": True, "x-kafka-key": "k" * 300, "x-stream-offset": typed("l", 1)})
    equal((three.exchange, three.properties.get("user_id")), (topic, None))


def test_a_partition_is_read_like_a_stream(t):
    s = one_node(t)
    topic = s.topic(configs={"segment.bytes": 4096})
    for _ in range(2):
        s.produce(topic, build_batch([record(b"v", headers=[("n", str(number))]) for number in range(1200)], "lz4"))
    crash(s.node)
    name = topic + "-0"
    starts = (("last", 2399), ("next", 2400), (typed("l", 1190), 1190), ("1h", 0), (typed("T", int(time.time()) + 3600), 2400))
    readers = [(reader(s, name, start), first) for start, first in starts]
    s.produce(topic, [b"new"])
    for channel, first in readers:
        equal(offsets(channel.deliveries(2401 - first)), list(range(first, 2401)))
    equal(offsets(reader(s, name, **{"x-selector": "n = '1100'"}).deliveries(2)), [1100, 2300])
    slow = reader(s, name, prefetch=2)
    for first in (0, 2):
        got = slow.deliveries(2)
        equal(offsets(got), [first, first + 1])
        slow.send("basic.ack", delivery_tag=got[-1].delivery_tag, multiple=True)
    with closes(406, f"PRECONDITION_FAILED - queue '{name}' in vhost '/' is a partition…"):
        channel_at(s).call("queue.delete", queue=name)


def test_a_topic_rejects_what_it_cannot_store(t):
    s = one_node(t)
    topic, channel = s.topic(configs={"cleanup.policy": "compact", "max.message.bytes": 2000}), channel_at(s)
    for key, body, answer in (("", b"no key", "basic.nack"), ("key", bytes(2001), "basic.nack"), ("key", b"", "basic.ack")):
        channel.publish(topic, key, body, headers={"x-kafka-tombstone": True})
        equal(channel.wait("basic.ack", "basic.nack").name, answer)
    equal(s.values(topic), [None])


def test_dead_letters_are_appended_once_without_holes(t):
    s = one_node(t)
    topic = s.topic()
    channel_at(s).queue("dying", durable=True, arguments={"x-message-ttl": 5, "x-dead-letter-exchange": topic})
    for first in range(0, 3000, 1000):
        channel = channel_at(s)
        for number in range(first, first + 1000):
            channel.publish("", "dying", b"%d" % number, delivery_mode=2)
        channel.confirm()
        crash(s.node)
    poll("all have died", lambda: s.offset(topic) >= 3000, DEADLINE)
    equal([(each.offset, int(each.value)) for each in s.read(topic)], list(enumerate(range(3000))))
