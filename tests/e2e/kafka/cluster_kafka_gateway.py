"""Leaders in Metadata, forwarding, and clients behind one address."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

from harness import equal, library, poll, require, run_program, skip
from kafka_batches import records_of
from kafka_clients import PROGRAMS
from kafka_codec import errors_in
from kafka_gateway import PATIENT, begin_fetch, from_start, metric, values_in
from kafka_raw import DEADLINE, client, one_partition, only_partition
from kafka_stage import three_nodes
from ports import free_port
from replicas import lead_from, leader_of, wait_whole

SINGLE = ("--kafka-single-address", "true")
HAPROXY_CONFIG = pathlib.Path(__file__).resolve().parents[3] / "deploy" / "front" / "haproxy.cfg"


def leader_ports(asked, topic):
    response = asked.call("Metadata", topics=[{"name": topic}])
    ports = {each.node_id: each.port for each in response.brokers}
    return [ports.get(each.leader_id) for each in response.topics[0].partitions]


def test_every_node_names_the_true_leaders(t):
    """[kafka 26]"""
    s = three_nodes(t, start=False, down_after=2)
    for each in s.nodes:
        each.options += ["--cluster-zone", f"zone-{each.name}"]
    s.cluster.start()
    topic, lone = s.topic(partitions=3), s.topic(factor=1)
    for node in s.nodes:
        asked = s.connect(node)
        poll("Metadata names the leaders", lambda at=asked: leader_ports(at, topic) == [s.leader(topic, each).ports["kafka"] for each in range(3)], DEADLINE)
        poll("FindCoordinator names the coordinator", lambda at=asked: at.call("FindCoordinator", 3, key="g").port == s.coordinator("g").ports["kafka"], DEADLINE)
        equal({each.port: each.rack for each in asked.call("Metadata").brokers}, {each.ports["kafka"]: f"zone-{each.name}" for each in s.nodes})
        equal([(each.leader_epoch, len(each.in_sync_replicas)) for each in asked.metadata(topic).partitions], [(0, 3)] * 3)
    equal(len({s.connect(each).call("DescribeCluster").cluster_id for each in s.nodes}), 1)
    leader = s.leader(lone)
    other = s.connect(next(each for each in s.nodes if each is not leader))
    equal([other.produce(lone, [b"x"]).error, other.fetch(lone, 0, **PATIENT).error, other.list_offset(lone).error], [6, 6, 6])
    leader.kill()
    s.cluster.wait_formed()
    poll("the others take over", lambda: set(leader_ports(s.connect(), topic)) <= {each.ports["kafka"] for each in s.running()}, DEADLINE, 0.2)
    poll("the node's metadata is current", lambda: s.connect().metadata("missing").error == 3, DEADLINE, 0.2)
    equal([(each.leader_epoch, len(each.offline_replicas)) for each in other.metadata(topic).partitions], [(0, 1)] * 3)
    equal((other.metadata(lone).partitions[0].error, len(other.call("Metadata").brokers)), (5, 2))
    # Without a listener, the node's partitions are served by another one.
    leader.ports.clear()
    leader.restart()
    with client(poll("a broker serves the partition", lambda: leader_ports(other, lone)[0], DEADLINE)) as forwarder:
        poll("the record is stored", lambda: forwarder.produce(lone, [b"x"]).error == 0, DEADLINE)
        equal(values_in(forwarder.send_fetch(lone, 0).receive()), [[b"x"]])


def test_a_cut_off_leader_acknowledges_nothing_and_reports_no_stale_end(t):
    """[kafka 11] [kafka 26]"""
    s = three_nodes(t, relayed=True, down_after=2)
    topic = s.topic()
    s.produce(topic, [b"before"])
    old = s.leader(topic)
    producer, asked = s.connect(old), s.connect(old)
    waiting = begin_fetch(old, lambda: s.connect(old).send_fetch(topic, 1, **PATIENT))
    equal([each.list_offset(topic).offset for each in (producer, asked)], [1, 1])
    s.cluster.relays.isolate(old)
    producer.send_produce(topic, [b"cut off"], timeout_ms=300)
    new = s.connect(s.leader(topic, among=[each for each in s.nodes if each is not old]))
    equal(new.produce(topic, [b"after"]).base_offset, 1)
    end, beyond, lost = asked.list_offset(topic), asked.fetch(topic, 2), only_partition(producer.receive())
    equal((end.error, end.offset, beyond.error, beyond.high_watermark), (6, -1, 6, -1))
    require(lost.error in (6, 7) and lost.base_offset == -1, f"the cut-off leader answered {lost}")
    equal([only_partition(waiting.receive()).error, asked.produce(topic, [b"late"]).error], [6, 6])
    equal(new.create_topic("newer").error, 0)
    for each in s.nodes:
        if each is not old:
            old.wait_down(each)
    outdated = asked.call("Metadata", topics=[{"name": "newer"}])
    equal((outdated.topics[0].error, len(outdated.brokers)), (5, 3), "the client can still find the other nodes")
    asked.wait_closed()
    s.cluster.relays.mend()
    s.cluster.wait_formed()
    lead_from(s.cluster, f"{topic}-0", old)
    equal(s.values(topic), [b"before", b"after"])


def test_one_node_serves_all_partitions_and_groups(t):
    """[kafka 7] [kafka 26]"""
    s = three_nodes(t, *SINGLE)
    topic, groups, asked = s.topic(partitions=3), [f"g{each}" for each in range(10)], s.connect()
    for each in groups:
        s.commit(each, topic, 7)
    wait_whole(s.cluster)
    for node in s.nodes:
        at = s.connect(node)
        equal((leader_ports(at, topic), len(at.call("Metadata").brokers)), ([node.ports["kafka"]] * 3, 1))
        equal({each.port for each in at.call("FindCoordinator", keys=groups).coordinators}, {node.ports["kafka"]})
        for response in (at.call("ListGroups"), at.call("DescribeGroups", groups=groups), at.call("OffsetFetch", groups=[{"group_id": each} for each in groups])):
            equal((list(errors_in(response)), sorted(each.group_id for each in response.groups)), ([], groups))
        equal({at.committed(each, topic).offset for each in groups}, {7})
    equal(([each.error for each in asked.call("DeleteGroups", groups=groups).groups], asked.call("ListGroups").groups), ([0] * 10, []))
    waiting = [begin_fetch(node, lambda at=node: s.connect(at).send("Fetch", 12, topics=from_start(topic, range(3)), **PATIENT)) for node in s.nodes]
    for _ in range(300):  # These make the node sweep its list of waiting fetches.
        asked.call("Fetch", 12, topics=from_start(topic, range(3)))
    remote = next(each for each in range(3) if leader_of(s.cluster, f"{topic}-{each}") is not s.node)
    s.produce(topic, [b"first"], remote)
    equal([values_in(each.receive())[remote] for each in waiting], [[b"first"]] * 3)
    for number in range(30):
        asked.send_produce(topic, [bytes(100_000 * (number % 2))], remote)
    equal([only_partition(asked.receive()).base_offset for _ in range(30)], list(range(1, 31)))
    equal(only_partition(asked.call("DeleteRecords", topics=one_partition(topic, remote, offset=30))).low_watermark, 30)
    equal(only_partition(asked.call("OffsetForLeaderEpoch", topics=one_partition(topic, remote))).end_offset, 31)
    equal([each.offset for each in records_of(asked.fetch(topic, 30, remote).records)], [30])


def test_a_forwarded_batch_is_never_sent_again(t):
    """[kafka 26]"""
    s = three_nodes(t, *SINGLE, down_after=60)
    topic = s.topic(factor=1)
    leader = leader_of(s.cluster, f"{topic}-0")
    other = next(each for each in s.nodes if each is not leader)
    asked = s.connect(other)
    poll("the first record is stored", lambda: asked.produce(topic, [b"kept"]).error == 0, DEADLINE)
    leader.freeze()
    asked.send_produce(topic, [b"lost"], timeout_ms=600_000)
    poll("the batch is on its way", lambda: asked.is_readable() or metric(other, "publishes_bytes"), DEADLINE)
    leader.kill()
    lost = only_partition(asked.receive())
    require(lost.error in (6, 7) and lost.base_offset == -1, f"the response is {lost}")
    t.note(f"error {lost.error}")
    leader.restart()
    equal(s.values(topic), [b"kept"])


def behind_haproxy(t):
    """Runs the Kafka section of the supplied file in front of three nodes. Returns the stage and the proxy's port."""
    if not (program := shutil.which("haproxy", path=os.environ["PATH"] + ":/usr/sbin")):
        raise skip("there is no haproxy")
    port = free_port()
    s = three_nodes(t, *SINGLE, "--kafka-advertise", f"127.0.0.1:{port}", "--amqp-proxy-trusted", "127.0.0.1")
    supplied = HAPROXY_CONFIG.read_text(encoding="utf-8")
    defaults, section = (re.search(pattern, supplied, re.DOTALL)[0] for pattern in (r"\ndefaults\n.*?\n\n", r"# listen kafka\n.*?(?=# +server)"))
    servers = "".join(f"    server {each.name} 127.0.0.1:{each.ports['kafka']} port {each.port}\n" for each in s.nodes)
    config = pathlib.Path(t.directory) / "haproxy.cfg"
    config.write_text("global\n    maxconn 100" + defaults + section.replace("# ", "").replace(":9092", f"127.0.0.1:{port}") + servers, encoding="utf-8")
    with open(config.with_suffix(".log"), "wb") as log:
        proxy = subprocess.Popen([program, "-db", "-f", config], stdout=log, stderr=log)
    t.on_exit(lambda: (proxy.kill(), proxy.wait()))

    def responds():
        with contextlib.suppress(OSError), client(port) as asked:
            return asked.call("Metadata").brokers
        return None
    poll("the proxy serves clients", responds, DEADLINE)
    return s, port


def test_kafka_python_and_kafkajs_work_behind_haproxy(t):
    """[kafka 24]"""
    library("kafka.admin")
    if not t.suite.options.node_modules:
        raise skip("no --node-modules given")
    s, port = behind_haproxy(t)
    environment = {**os.environ, "NODE_PATH": os.path.abspath(t.suite.options.node_modules)}
    for program, name in ((sys.executable, "with_kafka_python.py"), ("node", "with_kafkajs.js")):
        job = json.dumps({"address": f"127.0.0.1:{port}", "topic": name, "group": name, "codecs": ["gzip"], "pairs": [["k", "v"]], "headers": [], "count": 1})
        _, consumed = (run_program(program, PROGRAMS / name, each, input=job, env=environment) for each in ("produce", "consume"))
        equal((list(map(json.loads, consumed)), s.committed(name, name)), ([[0, "k", "v", []]], 1), name)


def test_clients_behind_haproxy_go_on_through_a_rolling_restart(t):
    """[kafka 24]"""
    kafka = library("confluent_kafka")
    s, port = behind_haproxy(t)
    topic, sent, received = s.topic(partitions=3), [], {}
    s.coordinator("g")
    common = {"bootstrap.servers": f"127.0.0.1:{port}", "reconnect.backoff.max.ms": 500, "log_level": 2}
    producer = kafka.Producer({**common, "enable.idempotence": True})
    consumer = kafka.Consumer({**common, "group.id": "g", "auto.offset.reset": "earliest", "auto.commit.interval.ms": 200})

    def exchange(sends=True):
        if sends:
            sent.append(str(len(sent)).encode())
            producer.produce(topic, sent[-1], partition=int(sent[-1]) % 3)
        producer.poll(0)
        received.update({(each.offset(), each.partition()): each.value() for each in consumer.consume(500, 0.03) if not each.error()})
        return True

    def wait_for_new_records():
        offset = len(sent) // 3 + 1
        poll("all partitions deliver new records", lambda: exchange() and all((offset, each) in received for each in range(3)), DEADLINE)

    with contextlib.closing(consumer):
        consumer.subscribe([topic])
        for node in s.nodes:
            wait_for_new_records()
            wait_whole(s.cluster)
            node.process.terminate()
            wait_for_new_records()
            equal(node.process.wait(DEADLINE), 0)
            wait_for_new_records()
            s.cluster.start()
        poll("the group commits all records", lambda: exchange(sends=False) and sum(s.committed("g", topic, each) for each in range(3)) >= len(sent), DEADLINE)
        equal([each.port for each in producer.list_topics(timeout=DEADLINE).brokers.values()], [port])
    equal([value for _, value in sorted(received.items())], sent)
    equal(sum(s.offset(topic, partition=each) for each in range(3)), len(sent))
    t.note(f"{len(sent)} records")
