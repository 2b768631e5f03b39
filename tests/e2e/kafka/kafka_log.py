"""The log of a partition: fetches, searches by time, retention and compaction."""
import pathlib

from harness import equal, poll, require
from kafka_batches import CODECS, build_batch, parse_batches, record
from kafka_raw import DEADLINE, EARLIEST, MAX_TIMESTAMP, one_partition, only_partition
from kafka_stage import one_node

COMPACTED = {"cleanup.policy": "compact", "segment.bytes": 2048, "segment.ms": 200, "min.cleanable.dirty.ratio": 0, "delete.retention.ms": 200}


def delete_before(s, topic, offset):
    with s.at_leader(topic) as asked:
        return only_partition(asked.call("DeleteRecords", topics=one_partition(topic, 0, offset=offset), timeout_ms=30000))


def segment_files(node):
    return list(pathlib.Path(node.data_dir).glob("partitions/*/*.seg"))


def crash(node):
    node.kill()
    node.start()


def write_keys(s, topic, living, count, codec="none"):
    """Writes random values and tombstones, and keeps the offset and value of each living key in `living`."""
    chance = s.t.random
    with s.at_leader(topic) as producer:
        for _ in range(count):
            records = [record(chance.choice((None, chance.randbytes(30).hex().encode(), b"v")), b"k%d" % chance.randrange(40)) for _ in range(8)]
            produced = producer.produce(topic, build_batch(records, codec))
            equal(produced.error, 0)
            for offset, each in enumerate(records, produced.base_offset):
                living[each.key] = (offset, each.value)
                if each.value is None:
                    del living[each.key]


def wait_compacted(s, topic, living):
    wanted = sorted((offset, key, value) for key, (offset, value) in living.items())
    poll("only the last values are left", lambda: [(each.offset, each.key, each.value) for each in s.read(topic)] == wanted, DEADLINE, 0.2)
    return wanted


def test_every_fetch_makes_progress(t):
    """[kafka 6]"""
    s = one_node(t)
    topic, client = s.topic(configs=COMPACTED), s.connect()
    for keys in (b"abc", b"dd", b"ed"):
        s.produce(topic, [record(b"v", bytes([key])) for key in keys])
    s.produce(topic, [record(None, b"e")])
    wait_compacted(s, topic, {b"a": (0, b"v"), b"b": (1, b"v"), b"c": (2, b"v"), b"d": (6, b"v")})
    for offset, wanted in enumerate([(0, 3)] * 3 + [(5, 7)] * 4 + [(7, 8)]):
        fetched = client.fetch(topic, offset, partition_max_bytes=1, max_bytes=1)
        equal([(each.base_offset, each.next_offset) for each in parse_batches(fetched.records)], [wanted], f"a fetch at {offset}")
    equal((client.fetch(topic, 8).records, client.fetch(topic, 9).error), (b"", 1))
    equal(s.kcat("-C", "-t", topic, "-e", "-q", "-o", "1", "-f", "%o\n"), ["1", "2", "6"])


def test_offsets_by_time_are_exact(t):
    """[kafka 15]"""
    s = one_node(t)
    topic, client, times = s.topic(configs={"segment.bytes": 1024}), s.connect(), []
    for number, codec in enumerate(list(CODECS) * 3):
        some = [t.random.randrange(100 + 10 * number) for _ in range(10)]
        if number == 4:
            some[2], some[7], some[8] = 900, 800, 800
        s.produce(topic, build_batch([record(b"v", timestamp=each) for each in some], codec, max_timestamp=-1))
        times += some
    for start in (0, 44, 49, 175):
        equal(delete_before(s, topic, start).low_watermark, start)
        kept = list(enumerate(times))[start:]
        for time in (*range(0, 300, 7), 800, 801, 901, MAX_TIMESTAMP):
            least = max(times[start:]) if time == MAX_TIMESTAMP else time
            found = client.list_offset(topic, time)
            equal((found.offset, found.timestamp), next((each for each in kept if each[1] >= least), (-1, -1)), f"time {time} from {start}")


def test_retention_and_delete_records_free_the_disk(t):
    """[kafka 16]"""
    s = one_node(t)
    by_size = s.topic(configs={"segment.bytes": 1024, "retention.bytes": 2500})
    by_age = s.topic(configs={"retention.ms": 300})
    for _ in range(10):
        s.produce(by_size, [bytes(400)] * 2)
    s.produce(by_age, [record(b"from the future", timestamp=2**50)] * 3)
    poll("three segments are left", lambda: len(segment_files(s.node)) == 3, DEADLINE)
    poll("the starts have moved", lambda: (s.offset(by_size, EARLIEST), s.offset(by_age, EARLIEST)) == (14, 3), DEADLINE)
    equal([(each.error, each.low_watermark) for each in (delete_before(s, by_size, offset) for offset in (21, 17, 2))], [(1, -1), (0, 17), (0, 17)])
    crash(s.node)
    equal((s.connect().fetch(by_size, 16).error, s.offset(by_size, EARLIEST), len(segment_files(s.node))), (1, 17, 2))
    equal(delete_before(s, by_size, -1).low_watermark, 20)
    poll("no segment is left", lambda: not segment_files(s.node), DEADLINE)
    crash(s.node)
    equal((s.offset(by_size, EARLIEST), s.produce(by_size, [b"next"]), s.produce(by_age, [b"next"])), (20, 20, 3))


def test_compaction_survives_kills(t):
    """[kafka 17]"""
    s, living = one_node(t), {}
    topic = s.topic(configs={**COMPACTED, "segment.bytes": 20000})

    def generation():
        return max((int(each.name.split(".")[1]) for each in segment_files(s.node)), default=0)
    for codec in list(CODECS) * t.rounds(1):
        before = generation()
        write_keys(s, topic, living, 60, codec)
        poll("a compaction writes", lambda before=before: generation() > before, DEADLINE, 0.001)
        crash(s.node)
        wanted = wait_compacted(s, topic, living)
        equal(s.kcat("-C", "-t", topic, "-e", "-q", "-X", "check.crcs=true", "-f", "%o %k %s\n"), [(b"%d %s %s" % each).decode() for each in wanted])
    poll("small segments are joined", lambda: len(segment_files(s.node)) == 1, DEADLINE)
    s.node.terminate()
    verified = t.posthorn("verify", s.node.data_dir)
    require(verified.returncode == 0, verified.stdout + verified.stderr)


def test_an_unknown_producer_begins_with_its_oldest_batch(t):
    """[kafka 18]"""
    s = one_node(t)
    topic, client = s.topic(), s.connect()

    def send(producer, *sequences):
        return [client.produce(topic, build_batch([b"%d" % each], producer_id=producer, producer_epoch=0, base_sequence=each)).error
                for each in sequences]
    equal(send(1, 1, 2, 0, 1, 2), [19, 19, 0, 0, 0])
    equal(client.delete_topic(topic).error, 0)
    s.topic(topic)
    equal(send(1, 4, 3, 4, 3, 4, 3, 6), [19, 19, 19, 0, 0, 0, 45])
    equal(s.values(topic), [b"3", b"4"])
    equal(send(2, 2**31 - 1, 1, 1, 2**31 - 1), [19, 19, 19, 0])
