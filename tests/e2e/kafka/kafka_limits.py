"""Malformed requests, compression bombs, memory budgets, alarms and quotas."""
import concurrent.futures
import contextlib
import pathlib
import socket
import struct

from harness import equal, poll, require
from kafka_batches import build_batch, compress, unsigned_varint
from kafka_codec import APIS, codec
from kafka_gateway import metric
from kafka_raw import DEADLINE, only_partition
from kafka_stage import one_node


def framed(body):
    return struct.pack(">i", len(body)) + body


def header(key, version):
    return struct.pack(">hhih", key, version, 1, -1)


def wait_budgets_free(s):
    poll("the budgets are free", lambda: metric(s.node, "publishes_bytes") == metric(s.node, "uploads_bytes") == 0, DEADLINE)


def wait_state(s, state):
    poll(f"a connection is in the state {state}", lambda: state in [each["state"] for each in s.api("GET", "connections")], DEADLINE)


def test_a_malformed_request_closes_only_its_connection(t):
    """[kafka 5]"""
    s = one_node(t)
    topic, bystander = s.topic(), s.at_coordinator("g")
    cases = [(struct.pack(">i", -1), "max_request_size"), (struct.pack(">i", (100 << 20) + 1), "max_request_size"),
             (framed(b""), "ends within a field"), (framed(header(4, 0)), "API is not supported"),
             (framed(header(1, 3)), "version is not supported"), (framed(header(3, 13)), "version is not supported"),
             (framed(header(3, 1) + struct.pack(">i", 2**31 - 1)), "remaining bytes"), (framed(header(3, 1) + struct.pack(">i", -2)), "negative"),
             (framed(header(3, 9) + b"\xff" * 6), "varint"), (framed(header(3, 9) + unsigned_varint(2**31)), "tagged fields"),
             (framed(header(3, 1) + struct.pack(">i", 200_001) + bytes(400_002)), "too many elements"),
             (framed(header(18, 0) + bytes(1 << 16)), "before its login")]
    log = pathlib.Path(s.node.log_path)
    for request, reason in cases:
        with s.connect() as client:
            peer = f":{client.sock.getsockname()[1]} closed"
            client.write(request)
            client.wait_closed()
        line = poll("the reason is logged", lambda at=peer: [each for each in log.read_text(encoding="utf-8").splitlines() if at in each], DEADLINE)[-1]
        require(reason in line, f"{reason} is not in {line}")
    equal(bystander.produce(topic, [b"x"]).error, 0)
    wait_budgets_free(s)


def filled(fields, topic):
    """Gives each array one element, and each string the topic's name."""
    simple = {"string": topic, "records": build_batch([b"x"]), "int32": 0}
    values = {each.name: (each, filled(each.fields, topic) if each.fields else simple[each.type]) for each in fields
              if each.fields or each.type in simple}
    return {name: [value] if field.is_array else value for name, (field, value) in values.items()}


def test_mutated_requests_break_nothing(t):
    """[kafka 5]"""
    s = one_node(t)
    kept = s.topic("untouched")
    s.coordinator(s.topic("t"))
    for _ in range(t.rounds(1000)):
        api = t.random.choice([each for each in APIS.values() if each.name not in ("CreateTopics", "CreatePartitions", "DeleteTopics")])
        body = bytearray(codec(api.name, t.random.choice(api.versions)).request(filled(api.request, "t"), client_id="")[4:])
        for _ in range(t.random.randrange(3)):
            body[t.random.randrange(8, len(body))] = t.random.choice((0, 1, 2, 0x7f, 0x80, 0xff))
        with s.connect() as client, contextlib.suppress(ConnectionError):
            client.write(framed(body))
            with contextlib.suppress(OSError):
                client.sock.shutdown(socket.SHUT_WR)
            client.read_frame()
    equal(s.produce(kept, [b"x"]), 0)
    require(metric(s.node, 'protocol_errors_total{protocol="kafka"}') > 0, "some requests were malformed")
    equal([each for each in pathlib.Path(s.node.log_path).read_text(encoding="utf-8").splitlines() if "error" in each.lower().split()[:3]], [])
    wait_budgets_free(s)


def test_compression_bombs_are_refused(t):
    """[kafka 5]"""
    s = one_node(t)
    topic, zeros = s.topic(configs={"max.message.bytes": 8 << 20}), bytes(65 << 20)
    bombs = [(each, compress(each, zeros)) for each in ("gzip", "snappy", "xerial", "lz4", "zstd")]
    for name, payload in (*bombs, ("zstd", bombs[-1][1] * 200), ("snappy", unsigned_varint(2**32 - 1) + bytes(9))):
        client = s.connect()
        equal(client.produce(topic, build_batch([b""], name, payload=payload)).error, 10, name)
        client.wait_closed()
    peak = pathlib.Path(f"/proc/{s.node.process.pid}/status").read_text(encoding="utf-8").split("VmHWM:")[1].split()[0]
    require(int(peak) < 2 << 20, f"13 GB of zeros took {peak} KiB")
    t.note(f"peak memory {int(peak) >> 10} MiB")
    equal(s.produce(topic, [b"x"]), 0)


def test_producers_share_small_budgets(t):
    s = one_node(t, "--memory-publishes-max", "1 MiB", "--memory-messages-max", "1 MiB")
    topic, batch = s.topic(), build_batch([bytes(300_000)])

    def send(client):
        for _ in range(5):
            client.send_produce(topic, batch)
        return [only_partition(client.receive()).base_offset for _ in range(5)]
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        with s.connect() as unfinished:
            unfinished.write(struct.pack(">i", 2 << 20) + header(0, 3) + bytes(2000))
            poll("the request is reserved", lambda: metric(s.node, "uploads_bytes") == 2 << 20, DEADLINE)
            results = pool.map(send, [s.connect() for _ in range(4)])
            poll("producers wait", lambda: metric(s.node, "publishers_waits_total"), DEADLINE)
        equal(sorted(sum(results, [])), list(range(20)))
    wait_budgets_free(s)
    slow, fetches = s.connect(), 'kafka_requests_total{api="Fetch"}'
    for _ in range(200):
        slow.send_fetch(topic, 0, partition_max_bytes=50 << 20)
    equal(len(s.batches(topic, offset=18)), 2)
    require(metric(s.node, fetches) < 100, "the node stops serving a client that does not read")
    equal({only_partition(slow.receive()).error for _ in range(5)}, {0})


def test_an_alarm_or_a_byte_quota_holds_producers_and_then_refuses_them(t):
    """[kafka 26]"""
    s = one_node(t)
    topic, client, quota = s.topic(), s.connect(), "vhost-limits/%2F/quota-bytes"
    s.produce(topic, [bytes(5000)])
    for end, (block, unblock, reason) in enumerate(((("POST", "alarms/memory/raise"), ("POST", "alarms/memory/clear"), "memory"),
                                                    (("PUT", quota, {"value": 1000}), ("DELETE", quota), "quota-bytes")), 1):
        s.api(*block, status=204)
        refused = client.produce(topic, [b"refused"], timeout_ms=100)
        equal((refused.error, refused.base_offset, reason in refused.error_message), (19, -1, True))
        client.send_produce(topic, [b"held"], timeout_ms=600_000)
        wait_state(s, "blocked")
        equal(len(s.values(topic)), end)
        s.api(*unblock, status=204)
        equal(only_partition(client.receive()).base_offset, end)


def test_a_rate_quota_counts_records(t):
    s = one_node(t)
    topic = s.topic()
    s.api("PUT", "vhost-limits/%2F/quota-rate", {"value": 1}, 204)
    first = s.connect().send_produce(topic, [b"x"] * 500).receive()
    require(400_000 < first.throttle_time_ms <= 500_000, f"the throttle time is {first.throttle_time_ms} ms")
    second = s.connect().send_produce(topic, [b"x"])
    wait_state(s, "flow")
    equal((s.offset(topic), metric(s.node, 'quota_publishes_total{vhost="/"}')), (500, 500))
    s.api("DELETE", "vhost-limits/%2F/quota-rate", status=204)
    equal(only_partition(second.receive()).base_offset, 500)
