"""A replicated partition through changes of its leader."""
from harness import equal, poll
from kafka_amqp import channel_at, offsets, reader
from kafka_batches import build_batch, record
from kafka_feeds import FIRST, feed, take
from kafka_log import COMPACTED, segment_files, wait_compacted, write_keys
from kafka_raw import DEADLINE
from kafka_stage import three_nodes
from replicas import lead_from, wait_whole


def test_a_new_leader_recognizes_five_batches(t):
    """[kafka 10]"""
    s = three_nodes(t)
    topic = s.topic()
    batches = [build_batch([b"a", b"b"], producer_id=9, producer_epoch=0, base_sequence=first) for first in range(0, 14, 2)]
    equal([s.produce(topic, each) for each in batches[:6]], [0, 2, 4, 6, 8, 10])
    s.leader(topic).kill()
    equal([s.produce(topic, each) for each in batches[1:]], [2, 4, 6, 8, 10, 12])
    gap = build_batch([b"a"], producer_id=9, producer_epoch=0, base_sequence=15)
    equal((s.at_leader(topic).produce(topic, gap).error, s.offset(topic)), (45, 14))


def test_amqp_clients_and_a_feed_go_on_with_a_new_leader(t):
    """[kafka 22]"""
    s = three_nodes(t)
    topic = s.topic()
    feed(s, topic, "copy", FIRST, **{"x-queue-type": "quorum"})
    wait_whole(s.cluster)
    leader = s.leader(topic)
    other = next(each for each in s.nodes if each is not leader)
    consumer, publisher = reader(s, topic + "-0", "next", node=other), channel_at(s, other)
    for number in range(2000):
        publisher.publish(topic, "key", b"%d" % number)
        if number == 500:
            publisher.confirm()
        elif number == 1000:
            leader.kill()
    publisher.confirm(timeout=DEADLINE)
    equal([int(each) for each in s.values(topic)], list(range(2000)))
    equal(offsets(consumer.deliveries(2000, DEADLINE)), list(range(2000)))
    equal(offsets(take(s, "copy", 2000, other)), list(range(2000)))


def test_an_absent_replica_revives_no_key(t):
    """[kafka 17]"""
    s, living = three_nodes(t), {}
    topic = s.topic(configs=COMPACTED)
    s.produce(topic, [record(b"secret", b"deleted")])
    write_keys(s, topic, living, 20)
    wait_whole(s.cluster)
    absent = s.leader(topic)
    absent.terminate()
    s.produce(topic, [record(None, b"deleted")])
    write_keys(s, topic, living, 20, "zstd")
    wanted = wait_compacted(s, topic, living)
    s.cluster.start()
    wait_whole(s.cluster)
    lead_from(s.cluster, topic + "-0", absent)
    equal([(each.offset, each.key, each.value) for each in s.read(topic)], wanted)
    poll("all replicas have the same files", lambda: len({frozenset(each.name for each in segment_files(node)) for node in s.nodes}) == 1, DEADLINE)
