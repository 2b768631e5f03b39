"""The content of kafka_transactions-N.tar.gz, from format 24 on: a committed, an aborted and an open transaction of Kafka.

Its node was killed. The open transaction has an offset, and holds back a plain record.
"""
import contextlib
import types

import content  # noqa: F401  pylint: disable=unused-import
import subjects  # noqa: F401  pylint: disable=unused-import
from harness import equal
from kafka_stage import stage
from kafka_transactional import producer, settled, settled_offset


def fill(node):
    with contextlib.ExitStack() as connections:
        s = stage(types.SimpleNamespace(on_exit=connections.callback), [node])
        s.topic("orders", configs={"retention.ms": -1})
        producer(s, "ended").write("orders", [b"committed"]).commit().write("orders", [b"aborted"]).abort()
        producer(s, "open").write("orders", [b"open"]).write_offset("readers", "orders", 1)
        s.produce("orders", [b"plain"])


def check(t, node):
    """The new producer aborts the open transaction, unless its timeout has done that."""
    s = stage(t, [node])
    producer(s, "open").write("orders", [b"new"]).commit()
    equal((settled(s, "orders"), settled_offset(s, "readers", "orders")), ([b"committed", b"plain", b"new"], -1))
