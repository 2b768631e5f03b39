"""The content of amqp10-N.tar.gz, from format 16 on: two AMQP 1.0 messages that a consumer has modified, one of them with a delay that is over."""
import content  # noqa: F401  pylint: disable=unused-import
from amqp10_raw import connect
from amqp10_wire import message, parsed, timestamp, ushort
from harness import equal

MESSAGES = [message(body, header={"durable": True}, properties={"subject": "stored"}, application={"n": ushort(7)}, footer={"x-sum": b"\1"})
            for body in ("text", b"data")]
ANNOTATIONS = [{"x-opt-why": "busy"}, {"x-opt-delivery-time": timestamp(1000)}]


def fill(node):
    one = connect(node.port).session()
    one.manage("PUT", "/queues/modified", {"durable": True})
    for each in MESSAGES:
        equal(one.sender("/queues/modified").send(each).kind, "accepted")
    for each, annotations in zip(one.receiver("/queues/modified").drain(), ANNOTATIONS, strict=True):
        each.settle("modified", delivery_failed=True, message_annotations=annotations)
    one.connection.close()


def check(node):
    for got, sent, annotations in zip(connect(node.port).session().receiver("/queues/modified").drain(), MESSAGES, ANNOTATIONS, strict=True):
        equal((got.bare, got.header.delivery_count, {key: got.annotations[key] for key in annotations}), (parsed(sent).bare, 1, annotations))
