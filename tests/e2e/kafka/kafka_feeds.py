"""Feeds: bindings that forward the records of a topic."""
import turn_ledger
from harness import equal, poll
from injection import injector
from kafka_amqp import channel_at, offsets
from kafka_batches import build_batch, record
from kafka_log import crash, delete_before
from kafka_raw import DEADLINE, EARLIEST
from kafka_stage import one_node

FIRST = {"x-stream-offset": "first"}


def feed(s, topic, queue, arguments=None, **queue_arguments):
    channel = channel_at(s)
    channel.queue(queue, durable=True, arguments=queue_arguments)
    channel.bind(queue, topic, **arguments or {})
    return channel


def take(s, queue, count, node=None):
    with (node or s.node).connect() as connection:
        channel = connection.channel()
        channel.consume(queue, no_ack=True)
        return channel.deliveries(count, DEADLINE)


def test_a_feed_forwards_each_record_once_through_kills(t):
    s = one_node(t)
    topic = s.topic()
    s.produce(topic, [b"old"] * 10)
    feed(s, topic, "all", FIRST)
    feed(s, topic, "new", {"x-type": "Note"})
    for _ in range(3):
        s.produce(topic, build_batch([b"{}"] * 1500, "gzip"))
        crash(s.node)
    s.produce(topic, [b"last"])
    equal(offsets(take(s, "all", 4511)), list(range(4511)))
    new = take(s, "new", 4501)
    equal(offsets(new), list(range(10, 4511)))
    equal([(each.properties["type"], each.properties.get("content_type")) for each in new[-2:]], [("Note", "application/json"), ("Note", None)])

    channel = channel_at(s)
    channel.call("queue.unbind", queue="new", exchange=topic, routing_key="", arguments={"x-type": "Note"})
    s.produce(topic, [b"unseen"])
    feed(s, topic, "new", {"x-type": "Note"})
    s.produce(topic, [b"seen"])
    equal(take(s, "new", 1)[0].body, b"seen")


def test_a_feed_waits_for_a_full_queue_and_retention_waits_for_the_feed(t):
    s = one_node(t)
    topic = s.topic(configs={"segment.bytes": 1024, "retention.ms": 1})
    channel = feed(s, topic, "short", **{"x-max-length": 3, "x-overflow": "reject-publish"})
    for _ in range(10):
        s.produce(topic, [bytes(800)])
    poll("the forwarded records have expired", lambda: s.offset(topic, EARLIEST) >= 3, DEADLINE)
    equal((s.offset(topic, EARLIEST), channel.count("short")[0]), (3, 3))
    equal(offsets(take(s, "short", 10)), list(range(10)))
    poll("the rest has expired", lambda: s.offset(topic, EARLIEST) == 10, DEADLINE)


def test_an_unusable_key_is_dead_lettered_or_stops_the_feed(t):
    s = one_node(t, start=False)
    s.node.binary = turn_ledger.ledger_node(t)
    s.node.start()
    turn_ledger.declare_turns(s.node)
    strict, lenient, channel = s.topic(), s.topic(), channel_at(s)
    channel.queue("unusable", durable=True)
    channel.bind("unusable", "amq.fanout")
    channel.bind("first/", strict, **{"x-type": "Add"})
    channel.bind("first/", lenient, **{"x-type": "Add", "x-dead-letter-exchange": "amq.fanout"})

    def reasons():
        return [each["reason"] for each in s.api("GET", "problems") if each["code"] == "partition"]

    def actors():
        return str(s.api("GET", "actors/names?prefix=first/"))
    s.produce(lenient, [record(b'{"number": 1}', key) for key in (None, b"a/b", b"k" * 300, b"alice")])
    equal(offsets(take(s, "unusable", 3)), [0, 1, 2])
    poll("alice has had a turn", lambda: "first/alice" in actors(), DEADLINE)
    s.produce(strict, [record(b'{"number": 1}', key) for key in (b"two words", b"bob", b"", b"carol")])
    equal(poll("the feed reports its problem", reasons, DEADLINE)[0].split(":")[0], "the feed to 'first/' has stopped at offset 0")
    equal("first/bob" in actors(), False)
    delete_before(s, strict, 1)
    poll("the feed goes on", lambda: "first/bob" in actors() and "offset 2" in str(reasons()), DEADLINE)
    channel.bind("first/", strict, **{"x-type": "Add", "x-dead-letter-exchange": "amq.fanout"})
    equal(offsets(take(s, "unusable", 1)), [2])
    poll("the feed ends its problem", lambda: "first/carol" in actors() and not reasons(), DEADLINE)


def test_a_partition_that_fails_or_is_killed_loses_and_doubles_nothing(t):
    s = one_node(t, start=False)
    inject = injector(t, s.node)
    s.node.start()
    client = s.connect()
    for thrown, site in enumerate(("mailbox.batch_taken", "mailbox.batch_sent", "mailbox.written")):
        topic = s.topic()
        feed(s, topic, site, FIRST)
        inject.throw(site, f"queue '{topic}-0' in vhost '/'")
        count = 0
        while count < 10 or len(inject.thrown()) == thrown:
            batch = build_batch([b"%d" % count], producer_id=1, producer_epoch=0, base_sequence=count)
            poll("the batch is written", lambda topic=topic, batch=batch: not client.produce(topic, batch).error, DEADLINE)
            count += 1
        s.api("POST", f"actors/kill?path=/vhosts/%252F/queues/{topic}-0", status=204)
        equal(s.produce(topic, [b"%d" % count]), count)
        equal([int(each.body) for each in take(s, site, count + 1)], list(range(count + 1)))
