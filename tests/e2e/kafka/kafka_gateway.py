"""Requests to one node: versions, order, waiting, and the errors of Metadata, Produce and Fetch."""
import re
import socket
import struct

from harness import equal, poll, require
from kafka_batches import CONTROL, build_batch, parse_batches, records_of
from kafka_codec import APIS, codec, errors_in
from kafka_raw import DEADLINE, one_partition, only_partition
from kafka_stage import one_node
from kafka_storage import restored

PATIENT = {"max_wait_ms": 200_000, "min_bytes": 1}  # The client's socket times out earlier.


def metric(node, series):
    found = re.search(rf"^posthorn_{re.escape(series)} (\S+)", node.http_get("/metrics", DEADLINE)[1], re.MULTILINE)
    return float(found[1]) if found else 0


def begin_fetch(node, send):
    """Returns the client once the node has begun its request."""
    series = 'kafka_requests_total{api="Fetch"}'
    before, client = metric(node, series), send()
    poll("the fetch has arrived", lambda: metric(node, series) > before, DEADLINE)
    return client


def from_start(topic, indexes, max_bytes=1 << 20):
    return [{"name": topic, "partitions": [{"index": each, "max_bytes": max_bytes} for each in indexes]}]


def values_in(response):
    equal(list(errors_in(response)), [])
    return [[one.value for one in records_of(each.records)] for each in response.topics[0].partitions]


def test_the_details_that_clients_depend_on(t):
    """[kafka 3] The test's codec fails on any tagged field, and on a null where the table has none."""
    s = one_node(t)
    client = s.connect()
    table = {each.key: (each.versions[0], each.versions[-1]) for each in APIS.values()}
    client.write(struct.pack(">ihhi", 11, 18, 99, 7) + b"new")
    for response, code in ((codec("ApiVersions", 0).response(client.read_frame(), 7), 35), (client.call("ApiVersions", 4), 0)):
        equal((response.error, {each.key: (each.min_version, each.max_version) for each in response.apis}), (code, table))
    for version in (5, 6, 7):
        created = client.call("CreateTopics", version, topics=[{"name": f"t{version}"}]).topics[0]
        require("retention.ms" in [each.name for each in created.configs], f"the settings in {created}")
    equal([client.produce("t5", [b"x"], version=each).error for each in range(4)], [35, 35, 35, 0])
    equal(client.fetch(client.metadata("t5").id, 0, current_leader_epoch=1).error, 75)
    s.commit("g", "t5", 1)
    equal([client.committed("g", each).metadata for each in ("t5", "t6")], ["", ""])


def test_pipelined_requests_keep_their_order(t):
    s = one_node(t)
    topic, client = s.topic(), s.connect()
    # Large batches are checked on other threads, and an unknown topic is refused at once.
    values = [bytes([each]) * (300_000 if each % 10 == 0 else 1) for each in range(80)]
    for number, value in enumerate(values):
        client.send_produce(topic, build_batch([value], "lz4" if number % 20 else "none")).send_produce("missing", [b"x"])
    client.send("ListOffsets", topics=one_partition(topic, 0, timestamp=-1))
    equal([(only_partition(client.receive()).base_offset, only_partition(client.receive()).error) for _ in values], [(each, 3) for each in range(80)])
    equal(only_partition(client.receive()).offset, 80)
    require(s.values(topic) == values, "the records are in order")


def test_acks_0_gets_no_response(t):
    s = one_node(t)
    topic, client = s.topic(), s.connect()
    equal(client.send_produce(topic, [b"a"], acks=0).list_offset(topic).offset, 1)
    client.send_produce(topic, build_batch([bytes(20 << 20)], "zstd"), acks=0).close()
    poll("the batch of a closed connection is stored", lambda: s.offset(topic) == 2, DEADLINE)
    s.connect().send_produce("missing", [b"x"], acks=0).wait_closed()


def test_a_waiting_fetch_wakes_on_commit(t):
    """[kafka 7]"""
    s = one_node(t)
    topic = s.topic(partitions=6)
    equal(values_in(s.connect().send_fetch(topic, 0, min_bytes=1, max_wait_ms=20).receive()), [[]])
    one = begin_fetch(s.node, lambda: s.connect().send_fetch(topic, 0, 5, **PATIENT))
    many = begin_fetch(s.node, lambda: s.connect().send("Fetch", 12, topics=from_start(topic, range(6)), **{**PATIENT, "min_bytes": 1000}))
    s.produce(topic, [b"a"], 5)
    equal(values_in(one.receive()), [[b"a"]])
    s.produce(topic, [bytes(500)], 5)
    s.produce(topic, [bytes(500)], 0)
    equal(values_in(many.receive()), [[bytes(500)], [], [], [], [], [b"a", bytes(500)]])
    begin_fetch(s.node, lambda: one.send_fetch(topic, 0, 1, **PATIENT))
    many.delete_topic(topic)
    require(only_partition(one.receive()).error in (3, 6), "deleting the topic ends the wait")


def test_only_the_first_batch_exceeds_the_limits_of_a_fetch(t):
    s = one_node(t)
    topic, client, batch = s.topic(partitions=7), s.connect(), build_batch([bytes(100)])
    for partition in [*range(1, 7)] * 2:
        equal(client.produce(topic, batch, partition).error, 0)

    def counts(indexes, each, total):
        return [len(one) for one in values_in(client.call("Fetch", 12, topics=from_start(topic, indexes, each), max_bytes=total, **PATIENT))]
    equal(counts(range(7), 1 << 20, 1 << 30), [0, 2, 2, 2, 2, 2, 2])
    equal(counts(range(7), len(batch), 1 << 30), [0, 1, 1, 1, 1, 1, 1])
    equal(counts([6, 5, 4], 1 << 20, 3 * len(batch)), [2, 1, 0])
    for limits in ((1, 1 << 30), (1 << 20, 1), (0, 0), (-1, -1)):
        equal(counts([0, 2, 1], *limits), [0, 1, 0], str(limits))


def test_errors_of_produce_and_fetch(t):
    """[kafka 26]"""
    s = one_node(t)
    topic, client = s.topic(configs={"max.message.bytes": 2000}), s.connect()
    compacted, zstd = s.topic(configs={"cleanup.policy": "compact"}), build_batch([b"z"], "zstd")

    def numbered(epoch, sequence):
        return client.produce(topic, build_batch([b"x"], producer_id=1, producer_epoch=epoch, base_sequence=sequence))
    equal((numbered(1, 0).error, client.produce(topic, zstd, version=7).error), (0, 0))
    for code, result in ((2, client.produce(topic, build_batch([b"x"], crc=1))), (87, client.produce(topic, build_batch([b"x"], flags=CONTROL))),
                         (87, client.produce(topic, build_batch([b"x"], count=2))), (87, client.produce(compacted, [b"x"])),
                         (3, client.produce("missing", [b"x"])), (3, client.produce(topic, [b"x"], 1)), (3, client.produce(topic, [b"x"], -1)),
                         (10, client.produce(topic, [bytes(2000)])), (21, client.produce(topic, [b"x"], acks=2)),
                         (45, numbered(1, 2)), (47, numbered(0, 1)), (76, client.produce(topic, zstd, version=6))):
        equal((result.error, result.base_offset), (code, -1))
    s.coordinator("g")
    for code, result in ((1, client.fetch(topic, 3, **PATIENT)), (1, client.fetch(topic, -1)), (3, client.fetch(topic, 0, 1, **PATIENT)),
                         (3, client.fetch("amq.groups", 0)), (100, client.fetch(b"x" * 16, 0)),
                         (75, client.fetch(topic, 0, current_leader_epoch=1)),
                         (76, client.fetch(s.topic(configs={"compression.type": "zstd"}), 0, version=9))):
        equal((result.error, result.high_watermark, result.records), (code, -1, b""))
    equal([len(parse_batches(client.fetch(topic, 0, version=each).records)) for each in (4, 10)], [2, 2])
    equal(client.call("Fetch", session_id=5, session_epoch=1).error, 70)
    declined = client.send_fetch(topic, 0, session_epoch=0).receive()
    equal((declined.error, declined.session_id, only_partition(declined).last_stable_offset), (0, 0, 2))
    equal(len({client.call("InitProducerId").producer_id for _ in range(5)}), 5)
    equal(metric(s.node, 'kafka_errors_total{api="Produce",code="87"}'), 3)


def test_metadata_creates_topics_where_allowed(t):
    """[kafka 26]"""
    s = one_node(t)
    client = s.connect()
    s.api("PUT", "exchanges/%2F/taken", {"type": "direct"}, 201)
    equal([client.metadata("new").error, *(client.metadata(each, True).error for each in ("a b", "amq.groups", "taken"))], [3, 17, 17, 17])
    created = client.metadata("new", True)
    equal([(each.error, each.leader_id, each.leader_epoch, each.in_sync_replicas) for each in created.partitions], [(0, 0, 0, [0])])
    s.coordinator("g")
    for version, topics, names in ((0, [], ["new"]), (1, [], []), (1, None, ["new"]), (12, [{"id": created.id}, {"name": "new"}], ["new"]),
                                   (3, [{"name": "old"}], ["old"])):
        equal([(each.error, each.name) for each in client.call("Metadata", version, topics=topics).topics], [(0, each) for each in names])
    equal(client.call("Metadata", topics=[{"id": b"x" * 16}]).topics[0].error, 100)
    equal([(each.host, each.port) for each in client.call("DescribeCluster").brokers], [("127.0.0.1", s.node.ports["kafka"])])


def test_settings_take_effect(t):
    s = one_node(t, "--kafka-auto-create", "false", "--kafka-advertise", "kafka.invalid:1", "--kafka-anonymous-user", "none",
                 "--kafka-max-connections", "1", "--kafka-max-request-size", "2 KiB", "--kafka-vhost", "shop", "--default-vhost", "shop")
    s.connect().send("Metadata").wait_closed()
    client, second = s.connect(), s.connect()
    equal((client.login("guest", "guest").error, client.metadata("new", True).error), (0, 3))
    equal([(each.host, each.port) for each in client.call("Metadata").brokers], [("kafka.invalid", 1)])
    equal([each["vhost"] for each in s.api("GET", "connections")], ["shop"])
    second.call("SaslHandshake", mechanism="PLAIN")
    second.send("SaslAuthenticate", token="\0guest\0guest").wait_closed()
    client.send_produce("new", [bytes(2048)]).wait_closed()
    with socket.create_connection(("127.0.0.1", s.node.port), DEADLINE) as shared:
        shared.sendall(codec("ApiVersions").request({}))
        equal(shared.recv(4), b"AMQP", "the shared port does not serve Kafka")


def test_an_idle_client_stays_and_is_reported(t):
    s = one_node(t, "--amqp-handshake-timeout", "2 s")
    idle, unfinished = s.connect(client_id="billing"), s.connect()
    request = codec("ApiVersions").request({"client_software_name": "raw", "client_software_version": "1"}, client_id="billing")
    for byte in request:
        idle.write(bytes([byte]))
    sizes = [len(request), 4 + len(idle.read_frame())]
    unfinished.call("SaslHandshake", mechanism="PLAIN")
    unfinished.wait_closed()
    shown, = poll("the connection is listed", lambda: s.api("GET", "connections"), DEADLINE)
    equal((shown["protocol"], shown["user"], shown["user_provided_name"], shown["client_properties"]["product"]), ("Kafka", "guest", "billing", "raw"))
    equal([metric(s.node, f'kafka_{each}_bytes_total{{api="ApiVersions"}}') for each in ("received", "sent")], sizes)
    equal(idle.metadata("missing").error, 3)
    s.api("DELETE", "connections/username/guest", status=204)
    idle.wait_closed()


def test_metadata_has_the_epoch_of_a_restored_partition(t):
    """[kafka 26]"""
    s, backup = one_node(t), f"{t.directory}/backup"
    s.produce(s.topic("t"), [bytes(900_000)])
    s.produce("t", [b"b"])
    equal(t.posthorn("backup", s.node.data_dir, backup).returncode, 0)
    client = restored(t, backup, "restored").connect()
    epoch = poll("Metadata has a new epoch", lambda: max(client.metadata("t").partitions[0].leader_epoch, 0), DEADLINE)
    equal([client.fetch("t", 0, current_leader_epoch=each).error for each in (0, epoch, epoch + 1)], [74, 0, 75])
    equal(client.produce("t", [b"c"]).base_offset, 2)
    ended = only_partition(client.call("OffsetForLeaderEpoch", topics=one_partition("t", 0, current_leader_epoch=epoch, leader_epoch=0)))
    equal((ended.leader_epoch, ended.end_offset), (0, 2))
