"""kcat, confluent-kafka, kafka-python and KafkaJS. The Python libraries run in Debian's release and in a current one."""
import contextlib
import json
import os
import select
import socket
import socketserver
import sys
import threading

from harness import equal, free_port, library, require, run_program, skip
from kafka_batches import CODECS, build_batch, record
from kafka_stage import current_python, one_node
from subjects import HERE

PROGRAMS = HERE / "interop" / "programs"
TOPIC, GROUP, UNKNOWN_TOPIC = "orders", "readers", 3
ALL_CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
# Clients send a batch uncompressed if compression does not shrink it. The long header makes every record compressible.
HEADERS = [["twice", "1"], ["twice", "2"], ["long", "x" * 500], ["null", None]]
PAIRS = [["key", "value"], [None, "no key"], ["no value", None], ["ключ", "größer " * 6000], ["", ""]]
UNCHANGED_FROM = 16  # The node fills in the base offset and the leader epoch, which come before this byte.


def behind_a_recorder(t):
    """Starts a node that advertises a relay. Returns the stage, the relay's address, and the bytes that each connection has sent."""
    port, streams = free_port(), []
    s = one_node(t, environment={"POSTHORN_KAFKA_ADVERTISE": f"127.0.0.1:{port}"})

    def relay(near, *_):
        streams.append(sent := bytearray())
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", s.node.ports["kafka"])) as far:
            while data := (source := select.select([near, far], [], [])[0][0]).recv(1 << 16):
                if source is near:
                    sent.extend(data)
                (far if source is near else near).sendall(data)

    server = socketserver.ThreadingTCPServer(("127.0.0.1", port), relay)
    threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
    t.on_exit(server.server_close)
    t.on_exit(server.shutdown)
    return s, f"127.0.0.1:{port}", streams


def as_text(each):
    def text(data):
        return None if data is None else data.decode()
    return [text(each.key), text(each.value), [[name, text(value)] for name, value in each.headers]]


def play(t, run, codecs=ALL_CODECS, pairs=tuple(PAIRS), headers=tuple(HEADERS)):
    """run(address, action, **job) is the client. The bare-socket client checks each of its steps. Returns the stage and the address."""
    s, address, streams = behind_a_recorder(t)
    run(address, "produce", codecs=codecs, pairs=pairs, headers=headers)
    batches = s.batches(TOPIC)
    equal([(batch.codec, as_text(each)) for batch in batches for each in batch.records],
          [(codec, [*pair, list(headers)]) for codec in codecs for pair in pairs])
    for batch in batches:
        require(any(batch.data[UNCHANGED_FROM:] in sent for sent in streams), f"the {batch.codec} batch differs from the one that was sent")

    for codec in CODECS if codecs == ALL_CODECS else codecs:
        s.produce(TOPIC, build_batch([record(value, key, HEADERS) for key, value in PAIRS], codec))
    stored = [[each.offset, *as_text(each)] for each in s.read(TOPIC)]
    for expected in (stored[:7], stored[7:]):  # The second member continues at the first one's commit.
        consumed = run(address, "consume", count=len(expected))
        equal([each[0] for each in consumed], [each[0] for each in expected], "consumed offsets")
        for pair in zip(consumed, expected):
            equal(*pair)
        equal(s.committed(GROUP, TOPIC), expected[-1][0] + 1, "the committed offset")
    return s, address


def play_program(t, *command, environment=None, **arguments):
    def run(address, action, **job):
        job |= {"address": address, "topic": TOPIC, "group": GROUP}
        return list(map(json.loads, run_program(*command, action, input=json.dumps(job), env=environment)))
    s, address = play(t, run, **arguments)
    equal(len(s.connect().metadata(TOPIC).partitions), 2)
    run(address, "delete")
    equal(s.connect().metadata(TOPIC).error, UNKNOWN_TOPIC)


def test_debians_confluent_kafka(t):
    """[kafka 2] [kafka 4]"""
    library("confluent_kafka")
    play_program(t, sys.executable, PROGRAMS / "with_confluent_kafka.py")


def test_current_confluent_kafka(t):
    """[kafka 2] [kafka 4]"""
    play_program(t, current_python(), PROGRAMS / "with_confluent_kafka.py")


def test_debians_kafka_python(t):
    """[kafka 2] [kafka 4] It reads null headers, but cannot write them."""
    library("kafka.admin")
    play_program(t, sys.executable, PROGRAMS / "with_kafka_python.py", headers=HEADERS[:-1])


def test_current_kafka_python(t):
    """[kafka 2] [kafka 4]"""
    play_program(t, current_python(), PROGRAMS / "with_kafka_python.py", headers=HEADERS[:-1])


def test_kafkajs(t):
    """[kafka 2] [kafka 4] Its only built-in codec is gzip, and it cannot write null headers."""
    if not t.suite.options.node_modules:
        raise skip("no --node-modules given")
    environment = {**os.environ, "NODE_PATH": os.path.abspath(t.suite.options.node_modules)}
    play_program(t, "node", PROGRAMS / "with_kafkajs.js", environment=environment, codecs=("none", "gzip"), headers=HEADERS[:-1])


def run_kcat(address, action, codecs=(), pairs=(), headers=(), count=0):
    if action == "consume":
        lines = run_program("kcat", "-b", address, "-G", GROUP, "-X", "auto.offset.reset=earliest", "-J", "-c", count, TOPIC)
        return [[each["offset"], each["key"], each["payload"], list(map(list, zip(each["headers"][::2], each["headers"][1::2])))]
                for each in map(json.loads, lines)]
    options = [f"-H{name}" if value is None else f"-H{name}={value}" for name, value in headers]
    for codec in codecs:
        run_program("kcat", "-b", address, "-P", "-t", TOPIC, "-K:", "-Z", "-z", codec, *options,
                    input="".join(f"{key or ''}:{value or ''}\n" for key, value in pairs))
    return []


def test_kcat(t):
    """[kafka 2] [kafka 4] It creates the topic by producing, and cannot delete it. With -Z, it writes null for an empty string."""
    play(t, run_kcat, pairs=PAIRS[:-1])


def test_batches_of_every_codec_return_byte_for_byte_after_a_restart(t):
    """[kafka 4]"""
    s = one_node(t)
    topic, records = s.topic(), [record(None), *(record(value, key, HEADERS) for key, value in PAIRS)]
    sent = [build_batch([*records, t.random.randbytes(size)], codec) for codec in CODECS for size in (10, 200_000)]
    offsets = [s.produce(topic, each) for each in sent]
    s.node.kill()
    s.node.start()
    fetched = s.batches(topic)
    equal([each.base_offset for each in fetched], offsets)
    equal([each.codec for each, data in zip(fetched, sent) if each.data[UNCHANGED_FROM:] != data[UNCHANGED_FROM:]], [], "changed batches")
