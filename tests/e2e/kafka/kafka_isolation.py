"""What readers see of transactions, also after compaction and retention."""
from harness import equal, poll
from kafka_amqp import channel_at, reader
from kafka_batches import CONTROL, TRANSACTIONAL, record
from kafka_feeds import FIRST, feed, take
from kafka_gateway import PATIENT, begin_fetch
from kafka_log import COMPACTED, crash, delete_before
from kafka_raw import DEADLINE, EARLIEST, LATEST, one_partition, only_partition
from kafka_stage import one_node
from kafka_transactional import ABORT_KEY, COMMIT_KEY, producer, read_committed, settled, visible_records


def interleave(s, topic):
    """Writes overlapping transactions. Returns the committed values by their offsets; the last one ends the log."""
    a, b, c = (producer(s, name) for name in "abc")
    for each in (a, b, c, b, a):
        each.write(topic, [b"c" if each is c else b"aborted"])
    a.abort().write(topic, [b"a"]).commit().write(topic, [b"aborted"])
    c.commit()
    b.abort()
    a.abort()
    equal(s.produce(topic, [b"plain"]), 12)
    return {2: b"c", 6: b"a", 12: b"plain"}


def test_an_open_transaction_holds_committed_readers_back(t):
    s = one_node(t)
    topic, client = s.topic(), s.connect()
    s.produce(topic, [record(b"before", timestamp=1)])
    p = producer(s).write(topic, [record(b"open", timestamp=2)])
    s.produce(topic, [record(b"after", timestamp=3)])
    equal((read_committed(s, topic), s.values(topic)), ([b"before"], [b"before", b"open", b"after"]))
    beyond = client.fetch(topic, 2, isolation_level=1)
    equal((beyond.error, beyond.records, beyond.last_stable_offset, beyond.high_watermark), (0, b"", 1, 3))
    for level, expected in enumerate(([3, 0, 1], [1, 0, -1])):
        equal([only_partition(client.call("ListOffsets", isolation_level=level, topics=one_partition(topic, 0, timestamp=each))).offset
               for each in (LATEST, 1, 2)], expected)
    begin_fetch(s.node, lambda: client.send_fetch(topic, 1, isolation_level=1, **PATIENT))
    p.commit()
    equal([each.value for each in visible_records(only_partition(client.receive()))], [b"open", b"after"])
    p.write(topic, [b"aborted"]).abort()
    markers = [(each.attributes, each.producer_id, each.base_sequence, each.records[0][:2]) for each in s.batches(topic)[3::2]]
    equal(markers, [(CONTROL | TRANSACTIONAL, p.identity["producer_id"], -1, (bytes(6), key)) for key in (COMMIT_KEY, ABORT_KEY)])


def test_aborted_records_are_hidden_from_any_offset(t):
    """[kafka 29]"""
    s = one_node(t)
    topic = s.topic()
    committed = interleave(s, topic)
    for start in (0, 4):
        equal(delete_before(s, topic, start).error, 0)
        crash(s.node)
        for offset in range(start, max(committed)):
            for size in (1, 250, 1 << 20):
                equal(read_committed(s, topic, offset=offset, partition_max_bytes=size), [value for at, value in committed.items() if at >= offset],
                      f"from offset {offset}, {size} bytes at a time")


def test_feeds_amqp_consumers_and_shovels_get_committed_records_only(t):
    """[kafka 29]"""
    s = one_node(t)
    topic = s.topic()
    feed(s, topic, "fed", FIRST)
    channel_at(s).queue("shovelled", durable=True)
    shovel = {"src-uri": "amqp://", "src-queue": f"{topic}-0", "src-consumer-args": FIRST, "dest-uri": "amqp://", "dest-queue": "shovelled"}
    s.api("PUT", "parameters/shovel/%2F/copy", {"value": shovel}, 201)
    live = reader(s, f"{topic}-0")
    expected = [*interleave(s, topic).values(), b"last", b"open"]
    p = producer(s).write(topic, [b"last"]).commit().write(topic, [b"open"])
    from_last, from_next = (reader(s, f"{topic}-0", start) for start in ("last", "next"))
    p.commit()
    for got in (live.deliveries(5), reader(s, f"{topic}-0").deliveries(5), take(s, "fed", 5), take(s, "shovelled", 5)):
        equal([each.body for each in got], expected)
    equal([each.deliveries(1)[0].body for each in (from_last, from_next)], [b"last", b"open"])


def test_compaction_keeps_the_last_committed_values(t):
    """[kafka 29]"""
    s = one_node(t)
    topic, p = s.topic(configs=COMPACTED), producer(s)
    for number in range(t.rounds(20)):
        value = b"%0500d" % number
        p.write(topic, [record(value, b"key")]).commit().write(topic, [record(b"aborted", b"key"), record(None, b"key")]).abort()
        seen = read_committed(s, topic)
        equal((seen[-1], {b"aborted", None} & set(seen)), (value, set()))

    def stored():
        return [each.value for batch in s.batches(topic) if not batch.attributes & CONTROL for each in batch.records]
    poll("only the committed value is left", lambda: stored() == [value], DEADLINE, 0.1)
    s.produce(topic, [record(large := bytes(2048), b"key")])
    p.write(topic, [record(b"open", b"key")])
    poll("compaction runs up to the open transaction", lambda: stored() == [large, b"open"], DEADLINE, 0.1)
    p.abort()
    crash(s.node)
    equal(settled(s, topic), [large])


def test_retention_waits_for_an_open_transaction_and_delete_records_does_not(t):
    s = one_node(t)
    topic = s.topic(configs={"segment.bytes": 1024, "retention.bytes": 1, "segment.ms": 2000})
    s.produce(topic, [bytes(800)])
    p = producer(s)
    for _ in range(3):
        p.write(topic, [bytes(800)])
    equal(poll("the first record has expired", lambda: s.offset(topic, EARLIEST), DEADLINE), 1)
    equal(delete_before(s, topic, 2).low_watermark, 2)
    equal(read_committed(s, topic), [])
    p.abort()
    poll("retention goes on", lambda: s.offset(topic, EARLIEST) > 2, DEADLINE)
