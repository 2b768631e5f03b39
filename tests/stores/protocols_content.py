"""The content of protocols-N.tar.gz, from format 13 on: MQTT and STOMP messages, a session, a selector and a scheduled message."""
import contextlib
import json

import content
import subjects  # noqa: F401  pylint: disable=unused-import
import mqtt_raw
from harness import equal, require

# Only native metadata keeps a dot in a topic and a repeated user property.
TOPIC, PAIRS, HEADER = "stored/a.b", [("k", "1"), ("k", "2")], b"colour:red"


def device(node):
    client = mqtt_raw.client(mqtt_raw.tcp(node.port))
    equal(client.connect("stored", clean=False, session_expiry=2**32 - 1), 0)
    return client


def stomp(node, frame, until):
    with contextlib.closing(mqtt_raw.tcp(node.port)) as sock:
        sock.sendall(b"CONNECT\naccept-version:1.2\nhost:/\nlogin:guest\npasscode:guest\n\n\0" + frame + b"\0")
        received = b""
        while until not in received:
            more = sock.recv(4096)
            require(more, f"the connection ended after {received!r}")
            received += more
        return received


def fill(node):
    client = device(node)
    client.subscribe("stored/#")
    # Live messages follow the lookup of retained ones, so that lookup cannot find the next publish.
    client.publish("stored/first", "live")
    client.expect("live")
    client.publish(TOPIC, "reading", retain=True, user_properties=PAIRS)
    client.wait("publish")
    client.disconnect()
    stomp(node, b"SEND\ndestination:/queue/stomp\npersistent:true\nreceipt:1\n" + HEADER + b"\n\nhello", b"RECEIPT")
    with node.connect() as connection:
        channel = connection.channel()
        channel.queue("selected", durable=True)
        channel.bind("selected", "amq.fanout", **{"x-selector": "n = 1"})
        channel.call("confirm.select")
        channel.publish("", "selected", b"", headers={"x-scheduled-delay": content.FOR_EVER})
        channel.confirm()


def check(posthorn, node):
    client = device(node)
    unacked = client.take()
    client.subscribe(TOPIC)
    for message in (unacked, client.take()):
        equal((message.topic, message.payload, message.properties["user_properties"]), (TOPIC, b"reading", PAIRS))
    client.publish("stored/new", "by the stored subscription")
    client.expect("by the stored subscription")
    require(HEADER in stomp(node, b"SUBSCRIBE\ndestination:/queue/stomp\nid:1\n\n", b"hello"), "the STOMP header is kept")
    equal([each["routing_key"] for each in json.loads(posthorn("--json", "delayed", "list", "posthorn.scheduled").stdout)], ["selected"])
    with node.connect() as connection:
        channel = connection.channel()
        for number in range(2):
            channel.publish("amq.fanout", "", b"%d" % number, headers={"n": number})
        equal(channel.get("selected").body, b"1")
