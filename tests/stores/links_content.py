"""The content of links-N.tar.gz, from format 14 on: a shovel that has moved one of its two messages, a federated exchange and a reserved parcel."""
import content  # noqa: F401  pylint: disable=unused-import
from amqp_raw import typed
from harness import equal, poll
from rabbitmq_peer import request

SHOVEL = {"src-uri": "amqp://", "src-queue": "from", "dest-uri": "amqp://", "dest-queue": "to", "src-delete-after": 2}
LINK, TAKE, RELEASE = 7, 0, 2


def ask_for_parcel(channel, mode):
    channel.consume("reserved", arguments={"x-posthorn-link": [typed("l", each) for each in (LINK, mode, 0, 0)]})


def wait_for(channel, queue, count):
    poll(f"{queue} has {count} ready messages", lambda: channel.count(queue)[0] == count, 60)


def fill(node):
    with node.connect() as connection:
        channel = connection.channel()
        for name in ("from", "to", "reserved", "federated"):
            channel.queue(name, durable=True)
        channel.bind("federated", "amq.direct", "key")
        channel.call("confirm.select")
        for name in ("from", "reserved"):
            channel.publish("", name, b"stored", delivery_mode=2)
            channel.confirm()
        for path, body in (("parameters/shovel/%2F/s", {"value": SHOVEL}),
                           ("parameters/federation-upstream/%2F/u", {"value": {"uri": "amqp://", "exchange": "amq.topic"}}),
                           ("policies/%2F/p", {"pattern": "^amq.direct$", "definition": {"federation-upstream": "u"}})):
            request(node.http_port, "PUT", path, body)
        wait_for(channel, "to", 1)
        poll("the link has bound", lambda: request(node.http_port, "GET", "exchanges/%2F/amq.topic/bindings/source"), 60)
        ask_for_parcel(channel, TAKE)
        channel.deliveries(1)


def check(node):
    with node.connect() as connection:
        channel = connection.channel()
        equal(channel.count("reserved")[0], 0, "the parcel is still reserved")
        ask_for_parcel(connection.channel(2), RELEASE)
        wait_for(channel, "reserved", 1)
        channel.publish("amq.topic", "key", b"new")
        wait_for(channel, "federated", 1)
        channel.publish("", "from", b"new")
        poll("the shovel has counted two messages", lambda: not request(node.http_port, "GET", "parameters/shovel"), 60)
        wait_for(channel, "to", 2)
