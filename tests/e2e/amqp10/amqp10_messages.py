"""AMQP 1.0 messages: exact bytes, conversion to and from AMQP 0-9-1, and malformed ones."""
import datetime
import time
import uuid

import pika

from amqp10_raw import connect, ended
from amqp10_wire import array, described, encode, encoded, int32, make, message, symbol, timestamp, ulong
from harness import equal, require

ID = uuid.UUID("00112233-4455-6677-8899-aabbccddeeff")
FOOTER = message(footer={"x-opt-sum": b"1"})


class stage:
    """One queue, with a session of AMQP 1.0 and a channel of AMQP 0-9-1. Dead letters return to the queue."""

    def __init__(self, t):
        node, self.queue = t.shared_node(), t.unique("q")
        self.session, self.address = connect(node.port).session(), "/queues/" + self.queue
        self.channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", node.port)).channel()
        t.on_exit(self.session.connection.drop)
        t.on_exit(self.channel.connection.close)
        self.channel.queue_declare(self.queue, durable=True, arguments={"x-dead-letter-exchange": ""})
        self.sender, self.receiver = self.session.sender(self.address), self.session.receiver(self.address)

    def send(self, body=None, **sections):
        equal(self.sender.send(body, **sections), make("accepted"))
        return self

    def publish(self, body, exchange="", **properties):
        self.channel.basic_publish(exchange, self.queue, body, pika.BasicProperties(**properties))
        return self

    def receive(self, outcome="accepted"):
        return self.receiver.flow(1).one().settle(outcome)

    def get(self):
        _, properties, body = self.channel.basic_get(self.queue, auto_ack=True)
        return {name: value for name, value in vars(properties).items() if value is not None}, body


def test_every_kind_of_body_keeps_its_bytes(t):
    """[amqp10 1]"""
    s = stage(t)
    front = encode(described("amqp:properties:list", [None, b"", None])) + message(application={"d": encoded(b"\x74abcd")})
    for sections, plain in ((message(b"ab") + message(b"") + encode(described("amqp:data:binary", b"c")), b"abc"), (b"", b""),
                            (message("grüß"), "grüß".encode()), (message(value=b"\xff"), b"\xff"), (message(value=None), None),
                            (message({"a": array([1, 2])}), None), (message(sequence=[1]) * 2, None), (message(value=described("a", "b")), None)):
        bare = front + sections + FOOTER
        s.send(encoded(message(delivery_annotations={"x-opt-hop": 1}) + bare))
        for outcome in ("rejected", "accepted"):
            got = s.receiver.flow(1).expect("transfer")
            require(got.payload.endswith(bare) and b"x-opt-hop" not in got.payload, f"{bare!r} became {got.payload!r}")
            s.session.post("disposition", role=True, first=got.delivery_id, settled=True, state=make(outcome))
        properties, body = s.send(encoded(bare)).get()
        equal((properties.get("type"), body), ("amqp-1.0", sections) if plain is None else (None, plain))
        equal(s.publish(body, **properties).receive().bare, sections if plain is None else b"\0\x53\x75\xa0%c%b" % (len(plain), plain))
    equal(s.send(encoded(FOOTER + message("late"))).receive().bare, message("late") + FOOTER)
    equal(s.publish(bytes(message([1])), content_type="message/vnd.rabbitmq.amqp").receive().body, [1])
    for forged in (b"plain", message("x", properties={"user_id": b"root"})):
        equal(s.publish(bytes(forged), type="amqp-1.0").receive().body, forged)


def test_metadata_converts_in_both_directions(t):
    s = stage(t)
    header = {"durable": True, "priority": 7, "ttl": 600_000}
    shared = {"message_id": ID, "user_id": b"guest", "reply_to": "/queues/a%2Fb", "correlation_id": b"\xff", "content_type": "a/b",
              "content_encoding": "gzip", "creation_time": 1_700_000_000_000, "group_id": "g"}
    annotations = {"x-cc": ["nowhere"], "x-basic-type": "t", "x-a": {"b": [1]}}
    application = {"n": int32(-1), "yes": True, "at": timestamp(86_400_000)}
    view, _ = s.send(b"x", header=header, properties=shared, annotations={**annotations, "traceparent": "00", "other": 1},
                     application={**application, "x-a": 2, "BCC": "key", "list": [1], "k" * 256: 1}).get()
    equal(view, {"delivery_mode": 2, "priority": 7, "expiration": "600000", "message_id": ID.urn, "user_id": "guest", "reply_to": "a/b",
                 "content_type": "a/b", "content_encoding": "gzip", "timestamp": 1_700_000_000, "app_id": "g", "type": "t",
                 "headers": {"CC": ["nowhere"], "x-a": {"b": [1]}, "traceparent": "00", "x-correlation-id": b"\xff", "n": -1, "yes": True,
                             "at": view["headers"]["at"]}})
    equal(view["headers"]["at"].date(), datetime.date(1970, 1, 2))
    got = s.publish(b"x", **view).receive()
    equal((got.header.values, got.properties.values), ({**header, "first_acquirer": True, "delivery_count": 0}, shared))
    equal((got.annotations, got.application), ({**annotations, "x-exchange": "", "x-routing-key": s.queue}, {**application, "traceparent": "00"}))

    rare = {"message_id": "m" * 256, "reply_to": "/exchanges/amq.topic/a.b"}
    view, _ = s.send(b"x", properties={**rare, "correlation_id": ulong(2**64 - 1), "absolute_expiry_time": 0}).get()
    equal(view, {"delivery_mode": 1, "correlation_id": str(2**64 - 1), "headers": {"x-message-id": "m" * 256, "x-reply-to-topic": "a.b"}})
    equal(s.publish(b"x", **view).receive().properties.values, {**rare, "correlation_id": str(2**64 - 1)})
    equal(s.send(b"x", properties={"absolute_expiry_time": 2**63 - 1}).get()[0]["expiration"], "315360000000")


def test_the_brokers_annotations_replace_the_publishers(t):
    s = stage(t)
    stale = {"x-routing-key": "stale", "x-opt-deaths": "stale", "x-last-death-queue": "stale"}
    s.send(b"x", header={"ttl": 600_000}, annotations={**stale, ulong(5): ID}).receive("rejected")
    got = s.receive()
    require(b"stale" not in got.payload, got)
    deaths = got.annotations["x-opt-deaths"]
    when = deaths[0]["first-time"]
    equal(deaths, [{"queue": s.queue, "reason": "rejected", "count": 1, "exchange": "", "routing-keys": [s.queue], "ttl": 600_000,
                    "first-time": when, "last-time": when}])
    equal([type(each) for each in (deaths, deaths[0]["reason"], deaths[0]["count"], when)], [array, symbol, ulong, timestamp])
    equal((got.header.ttl, got.annotations[5]), (None, ID))


def test_only_a_future_delivery_time_delays(t):
    """[amqp10 4]"""
    s, soon = stage(t), int(time.time() * 1000) + 200
    for due in (timestamp(2**63 - 1), -2**63, soon):
        s.send(b"x", annotations={"x-opt-delivery-time": due})
    equal([s.receive().annotations["x-opt-delivery-time"] for _ in range(2)], [-2**63, soon])
    equal(s.receiver.drain(), [])


def test_an_invalid_message_is_refused_with_the_reason(t):
    s, deep = stage(t), [1]
    for _ in range(64):
        deep = [deep]
    for payload, reason in ((message(b"abc")[:-1], "cut off"), (encode("a"), "not a section"), (message("a") * 2, "out of order"),
                            (message(b"a") + message(properties={}), "out of order"), (message(b"a") + FOOTER + message(b"b"), "out of order"),
                            (message(data="a"), "wrong type"), (message(properties={"to": 1}), "'to'"), (message(deep), "64 levels"),
                            (message(header={"priority": ulong(256)}), "'priority'"), (message(application={"a": "a" * 2**17}), "131072"),
                            (message(value=encoded(b"\xf0\0\0\0\5\xff\xff\xff\xff\x40")), "count"),
                            (message(properties={"user_id": b"u" * 256}), "user-id"), (message(annotations={"x-cc": "a"}), "CC")):
        try:
            error = s.session.sender(s.address).send(encoded(payload)).error
        except ended as end:
            error = end
        require(reason in error.description, f"expected {reason!r}, got {error}")
    equal(s.send("valid").receive().body, "valid")
