"""The content of transactions-N.tar.gz, from format 24 on: a committed transaction whose reject the queue has not applied yet."""
import content  # noqa: F401  pylint: disable=unused-import
from behaviours_stage import bodies, got, publish, wait_for
from harness import equal

FAULT = {"POSTHORN_FAULT": "crash:tx.decided:1"}


def fill(node):
    """The node is a faulty_node with FAULT in its environment, and ends during the commit."""
    channel = node.connect().channel()
    channel.queue("in", durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
    for queue in ("out", "dead"):
        channel.queue(queue, durable=True)
    publish(channel.owner.channel(2), "in", b"acknowledged", b"rejected", b"left", delivery_mode=2)
    channel.call("tx.select")
    channel.send("basic.ack", delivery_tag=channel.get("in").delivery_tag)
    channel.send("basic.reject", delivery_tag=channel.get("in").delivery_tag)
    channel.publish("", "out", b"published", delivery_mode=2)
    channel.send("tx.commit")
    equal(node.process.wait(60), 86, "the exit code of a fault point")


def check(node):
    with node.connect() as connection:
        channel = connection.channel()
        wait_for(channel, "dead", 1)
        equal([bodies(got(channel, queue)) for queue in ("in", "out", "dead")], [[b"left"], [b"published"], [b"rejected"]])
