"""Topics on a node that encrypts its store."""
import ctypes
import struct

from cluster_harness import write_secret
from harness import equal, poll, require, skip
from kafka_batches import CODECS, build_batch, parse_batches, record
from kafka_log import crash, segment_files
from kafka_raw import DEADLINE
from kafka_stage import one_node
from markers import marker_set

MESSAGE_TOO_LARGE, STORAGE_ERROR, INVALID_RECORD = 10, 56, 87
RECORD_HEADER_SIZE = 56


def xxh3(data, seed=0):
    signature = ctypes.CFUNCTYPE(ctypes.c_uint64, ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64)
    return signature(("XXH3_64bits_withSeed", ctypes.CDLL("libxxhash.so.0")))(data, len(data), seed)


def test_clear_and_encrypted_batches_mix_within_the_same_limits(t):
    if t.suite.options.encrypted:
        raise skip("needs a node without a key")
    s = one_node(t)
    sent = [build_batch([record(t.random.randbytes(200), timestamp=time)], codec) for time, codec in enumerate(list(CODECS) * 2)]
    size_max = max(map(len, sent))
    topic = s.topic(configs={"max.message.bytes": size_max})
    mark = marker_set(t)
    mark.derived = {number: each[-100:-20] for number, each in enumerate(sent)}
    s.commit(mark("early group"), topic, 1)
    for number, batch in enumerate(sent):
        if number == len(CODECS):
            s.node.options += ["--store-key-file", write_secret(t.directory)]
            crash(s.node)
        s.produce(topic, batch)
    s.commit(mark("late group"), topic, 2)
    s.node.kill()
    equal(set(mark.find(s.node.data_dir)), {"early group", *range(len(CODECS))}, "what is stored in the clear")
    s.node.start()

    equal([each.data[16:] for each in s.batches(topic)], [each[16:] for each in sent])
    equal([s.offset(topic, time) for time in range(len(sent))], list(range(len(sent))))
    equal([s.committed(mark(group), topic) for group in ("early group", "late group")], [1, 2])
    client, size = s.at_leader(topic), sum(map(len, sent))
    equal([len(parse_batches(client.fetch(topic, 0, partition_max_bytes=each).records)) for each in (size - 1, size)], [len(sent) - 1, len(sent)])
    framing = len(build_batch([bytes(200)])) - 200
    equal([client.produce(topic, [bytes(size_max - framing + more)]).error for more in (0, 1)], [0, MESSAGE_TOO_LARGE])
    s.node.terminate(DEADLINE)
    equal(t.posthorn("verify", s.node.data_dir).returncode, 0, "verify without a key")


def test_a_stored_batch_cannot_be_produced_and_an_altered_one_is_damage(t):
    key = write_secret(t.directory)
    s = one_node(t, "--store-key-file", key)
    topic = s.topic()
    s.produce(topic, [b"first"])
    s.node.terminate(DEADLINE)
    path, = segment_files(s.node)
    stored = path.read_bytes()
    altered = stored[8:-1] + bytes([stored[-1] ^ 1])
    path.write_bytes(struct.pack("<Q", xxh3(altered, xxh3(bytes(24)))) + altered)
    require("the previous batch is invalid" in t.posthorn("verify", "--json", "--key-file", key, s.node.data_dir).stdout, "verify checks the tag")
    s.node.start()

    client = s.at_leader(topic)
    equal(client.produce(topic, stored[RECORD_HEADER_SIZE:]).error, INVALID_RECORD)
    equal(client.fetch(topic, 0).error, STORAGE_ERROR)
    poll("the problem is listed", lambda: "cannot decrypt the batch at offset 0" in str(s.api("GET", "problems")), DEADLINE)
    s.produce(topic, [b"second"])
    equal(s.values(topic, offset=1), [b"second"])
