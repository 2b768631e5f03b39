"""The content of topics-N.tar.gz, from format 15 on: a topic with an index entry, an idempotent producer and a group's offset.

Its node was killed, so the last batches and the offset are only in the log.
"""
import content  # noqa: F401  pylint: disable=unused-import
import subjects  # noqa: F401  pylint: disable=unused-import
from harness import equal, poll
from kafka_batches import build_batch, records_of
from kafka_raw import DEADLINE, client

VALUES = [bytes([number]) * 100_000 for number in range(6)] + [b"logged", b"too"]
SMALL_VALUES = [value[:100] for value in VALUES]  # for the encrypted store, which cannot be compressed


def batch_of(offset, value):
    return build_batch([value], producer_id=7, producer_epoch=0, base_sequence=offset)


def fill(node, values=tuple(VALUES)):
    with client(node.ports["kafka"]) as asked:
        equal(asked.create_topic("orders", configs={"segment.bytes": 450_000, "retention.ms": -1}).error, 0)
        poll("the group has a coordinator", lambda: not asked.call("FindCoordinator", 3, key="readers").error, DEADLINE)
        for offset, value in enumerate(values):
            equal(asked.produce("orders", batch_of(offset, value)).base_offset, offset)
        equal(asked.commit("readers", "orders", 3).error, 0)


def check(node, values=tuple(VALUES)):
    with client(node.ports["kafka"]) as asked:
        for offset, value in enumerate(values):
            equal(records_of(asked.fetch("orders", offset).records)[0].value, value)
        equal(asked.produce("orders", batch_of(len(values), b"new")).base_offset, len(values))
        # The offset itself expires after a week.
        poll("the coordinator has read its records", lambda: not asked.committed("readers", "orders").error, DEADLINE)
