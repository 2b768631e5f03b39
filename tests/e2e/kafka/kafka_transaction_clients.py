"""Transactions with real clients. cluster_kafka_transactions.py runs a current librdkafka."""
import os
import sys

from harness import equal, run_program, skip
from kafka_clients import PROGRAMS
from kafka_isolation import interleave
from kafka_stage import current_python, one_node
from kafka_traffic import with_actors
from kafka_transactional import settled_offset
from kafka_transfers import transfers

KAFKA_PYTHON = """
import sys, kafka
address, topic, group = sys.argv[1:]
producer = kafka.KafkaProducer(bootstrap_servers=address, transactional_id="client")
producer.init_transactions()
for offset, value in enumerate((b"first", b"aborted", b"last"), 1):
    producer.begin_transaction()
    producer.send(topic, value).get(60)
    producer.send_offsets_to_transaction({kafka.TopicPartition(topic, 0): kafka.OffsetAndMetadata(offset, "", -1)}, group)
    producer.abort_transaction() if value == b"aborted" else producer.commit_transaction()
for message in kafka.KafkaConsumer(topic, bootstrap_servers=address, group_id="readers", isolation_level="read_committed"):
    print(message.value.decode())
    if message.value == b"last":
        break
"""


def write_and_read(t, *command, **arguments):
    """The client commits, aborts and commits. Then it reads from inside of two aborted transactions, at a record of the younger one."""
    s = one_node(t)
    topic = s.topic()
    interleave(s, topic)
    s.commit("readers", topic, 3)
    equal(run_program(*command, s.bootstrap, topic, "g", **arguments), ["a", "plain", "first", "last"])
    equal(settled_offset(s, "g", topic), 3)


def test_current_kafka_python(t):
    write_and_read(t, current_python(), "-c", KAFKA_PYTHON)


def test_kafkajs(t):
    if not t.suite.options.node_modules:
        raise skip("no --node-modules given")
    write_and_read(t, "node", PROGRAMS / "kafkajs_transactions.js", env={**os.environ, "NODE_PATH": os.path.abspath(t.suite.options.node_modules)})


def test_debians_confluent_kafka_books_each_transfer_once(t):
    s = with_actors(t, [t.node(start=False, listeners=["kafka"])])
    s.node.start()
    load = transfers(s, sys.executable)
    load.make_zombie().finish("fenced")
    load.audit()
