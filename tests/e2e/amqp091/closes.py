"""The node says no: codes, texts and scopes. Numbers in names are those of the reference list of behaviours."""
import contextlib
import struct

from amqp_raw import (PROTOCOL_HEADER, closed, connection as raw_connection, frame, gone, header_payload, method_payload,
                      publish_frames, typed)
from harness import closes, equal, require, skip

LOCKED = ("RESOURCE_LOCKED - cannot obtain exclusive access to locked queue '{}' in vhost '/'. It could be originally "
          "declared on another connection or the exclusive property value does not match that of the original "
          "declaration.")


@contextlib.contextmanager
def opened(t, **arguments):
    """A connection and its channel 1; the connection may be dead at the end."""
    connection = t.shared_node().connect(**arguments)
    try:
        yield connection, connection.channel()
    finally:
        connection.drop()


def test_redeclare_with_other_properties_1(t):
    with opened(t) as (_, channel):
        queue, exchange = t.unique("q"), t.unique("x")
        channel.queue(queue, durable=True)
        with closes(406, f"PRECONDITION_FAILED - inequivalent arg 'durable' for queue '{queue}' in vhost '/': received "
                    "'false' but current is 'true'", within=(50, 10)):
            channel.queue(queue)
        channel.open()
        with closes(406, f"PRECONDITION_FAILED - inequivalent arg 'auto_delete' for queue '{queue}' in vhost '/': "
                    "received 'true' but current is 'false'", within=(50, 10)):
            channel.queue(queue, durable=True, auto_delete=True)
        channel.open()
        channel.queue(queue, durable=True)
        channel.call("queue.delete", queue=queue)
        channel.exchange(exchange, "direct", durable=True)
        with closes(406, f"PRECONDITION_FAILED - inequivalent arg 'type' for exchange '{exchange}' in vhost '/': "
                    "received 'fanout' but current is 'direct'", within=(40, 10)):
            channel.exchange(exchange, "fanout", durable=True)
        channel.open()
        with closes(406, f"PRECONDITION_FAILED - inequivalent arg 'durable' for exchange '{exchange}' in vhost '/': "
                    "received 'false' but current is 'true'", within=(40, 10)):
            channel.exchange(exchange, "direct")
        channel.open().call("exchange.delete", exchange=exchange)


def test_exclusive_queue_of_another_connection_5(t):
    with opened(t) as (_, owner), opened(t) as (_, channel):
        queue = owner.queue(t.unique("q"), exclusive=True).queue
        text = LOCKED.format(queue)
        attempts = [("queue.declare", {"queue": queue}), ("queue.declare", {"queue": queue, "passive": True}),
                    ("queue.declare", {"queue": queue, "exclusive": True}),
                    ("queue.bind", {"queue": queue, "exchange": "amq.direct"}), ("basic.consume", {"queue": queue}),
                    ("basic.get", {"queue": queue}), ("queue.purge", {"queue": queue}), ("queue.delete", {"queue": queue})]
        for name, arguments in attempts:
            with closes(405, text if len(text) <= 255 else text[:200] + "…"):
                channel.call(name, **arguments)
            channel.open()


def test_things_that_are_not_there(t):
    with opened(t) as (_, channel):
        name = t.unique("none")
        queue = channel.queue(t.unique("q"), exclusive=True).queue
        no_queue = f"NOT_FOUND - no queue '{name}' in vhost '/'"
        for method, arguments, text, within in (
                ("basic.consume", {"queue": name}, no_queue, (60, 20)), ("basic.get", {"queue": name}, no_queue, (60, 70)),
                ("queue.purge", {"queue": name}, no_queue, (50, 30)),
                ("queue.bind", {"queue": name, "exchange": "amq.direct"}, no_queue, (50, 20)),
                ("queue.bind", {"queue": queue, "exchange": name}, f"NOT_FOUND - no exchange '{name}' in vhost '/'",
                 (50, 20))):
            with closes(404, text, within=within):
                channel.call(method, **arguments)
            channel.open()


def test_not_implemented_23_44_45(t):
    with opened(t) as (_, channel):
        channel.publish("", "k", b"x", immediate=True)
        with closes(540, "NOT_IMPLEMENTED - immediate=true", "connection", (60, 40)):
            channel.wait("basic.ack")
    for name, arguments, text, within in (("channel.flow", {"active": False}, "active=false", (20, 20)),
                                          ("basic.qos", {"prefetch_size": 7}, "prefetch_size!=0 (7)", (60, 10)),
                                          ("basic.recover", {"requeue": False}, "requeue=false", (60, 110))):
        with opened(t) as (_, channel):
            with closes(540, "NOT_IMPLEMENTED - " + text, "connection", within):
                channel.call(name, **arguments)


def refused_login(t, **arguments):
    connection = t.shared_node().raw()
    try:
        connection.open(**arguments)
    finally:
        connection.drop()


def test_failed_login_69(t):
    text = ("ACCESS_REFUSED - Login was refused using authentication mechanism {}. For details see the broker logfile.")
    for mechanism in ("PLAIN", "AMQPLAIN"):
        for user, password in (("guest", "wrong"), ("nobody", "guest"), ("", "")):
            with closes(403, text.format(mechanism), "connection"):
                refused_login(t, user=user, password=password, mechanism=mechanism)
    try:
        refused_login(t, password="wrong", capabilities={})
        raise AssertionError("a wrong password was taken")
    except gone:
        pass  # a client that cannot be told gets no close, only the end
    except closed as close:
        raise AssertionError(f"unasked {close}") from None


def test_unknown_mechanism_and_broken_responses(t):
    for mechanism, response in (("GSSAPI", b"x"), ("PLAIN", b""), ("PLAIN", b"guest"), ("AMQPLAIN", b"\xff\xff"),
                                ("AMQPLAIN", b"\x05LOGINS\x00\x00\xff\xffguest")):
        try:
            refused_login(t, mechanism=mechanism, response=response)
            raise AssertionError(f"{mechanism} {response} was taken")
        except (closed, gone):
            pass
    t.shared_node().connect().close()


def test_tune_ok_above_the_offer_72(t):
    if t.suite.peer:
        raise skip("older versions end without a word")
    with closes(530, "NOT_ALLOWED - negotiated channel_max = 65535 is higher than the maximum allowed value (2047)",
                "connection"):
        refused_login(t, channel_max=65535)
    with closes(530, "NOT_ALLOWED - …", "connection"):
        refused_login(t, channel_max=0)
    with closes(530, "NOT_ALLOWED - …", "connection"):
        refused_login(t, frame_max=200_000)


def test_more_channels_than_the_maximum_72(t):
    if t.suite.peer:
        raise skip("the peer's older versions count otherwise")
    with opened(t, channel_max=2) as (connection, _):
        connection.channel(11)  # its number does not matter
        with closes(530, "NOT_ALLOWED - number of channels opened (2) has reached the negotiated channel_max (2)",
                    "connection", (0, 0)):
            connection.channel(2)


def test_channel_life_cycle_73(t):
    with opened(t) as (_, channel):
        with closes(504, "CHANNEL_ERROR - …", "connection"):
            channel.open()
    for name in ("queue.declare", "basic.qos", "confirm.select"):
        with opened(t) as (connection, _):
            connection.send(5, name)
            with closes(504, "CHANNEL_ERROR - expected 'channel.open'", "connection", None):
                connection.wait(5, name + "-ok")
    with opened(t) as (_, channel):
        channel.call("channel.close", reply_code=200)
        channel.send("basic.qos")
        with closes(504, "CHANNEL_ERROR - expected 'channel.open'", "connection"):
            channel.wait("basic.qos-ok")


def test_after_a_server_close_the_channel_ignores_all_until_close_ok_73(t):
    with opened(t) as (connection, channel):
        queue = channel.queue(t.unique("q"), exclusive=True).queue
        none = t.unique("none")
        connection.send(1, "queue.declare", queue=none, passive=True)
        for _ in range(3):  # all of this is already on its way when the close is read
            connection.send_raw(publish_frames("", queue, b"lost"))
            connection.send(1, "queue.declare", queue=none, passive=True)
        with closes(404, f"NOT_FOUND - no queue '{none}' in vhost '/'"):
            channel.wait("queue.declare-ok")
        channel.open()
        equal(channel.count(queue), (0, 0))
        require(not connection.inbox[1], "nothing more arrives on the reopened channel")


def test_frame_errors_32(t):
    if t.suite.peer:
        raise skip("older versions answer some of these with silence")
    publish = frame(1, 1, method_payload("basic.publish", routing_key="none"))
    header = frame(2, 1, header_payload(10))
    cases = {
        "wrong frame end": (501, publish[:-1] + b"\x00"),
        "unknown frame type": (501, frame(77, 1, b"x")),
        "oversized frame": (501, struct.pack(">BHI", 3, 1, 131073) + b"x" * 100),
        "body without header": (505, publish + frame(3, 1, b"x")),
        "header without publish": (505, header),
        "method in place of a header": (505, publish + publish),
        "header of another class": (505, publish + frame(2, 1, header_payload(1, class_id=50))),
        "heartbeat on a channel": (505, frame(8, 1, b"")),
        "header for a missing channel": (505, frame(2, 9, header_payload(1))),
        "heartbeat with a payload": (501, frame(8, 0, b"x")),
        "more body than announced": ((501, 505), publish + header + frame(3, 1, b"x" * 11)),
        "unknown class": ((501, 502, 503, 540), frame(1, 1, struct.pack(">HH", 999, 1))),
        "unknown method": ((501, 502, 503, 540), frame(1, 1, struct.pack(">HH", 50, 999))),
        "method cut short": ((501, 502, 503), frame(1, 1, method_payload("queue.declare", queue="abc")[:-6])),
        "unknown field type": ((501, 502, 541), frame(1, 1, method_payload(
            "queue.declare", queue=t.unique("q"), arguments={"x": typed("?", b"")}))),
        "table longer than its method": ((501, 502, 541), frame(1, 1, method_payload(
            "queue.declare", queue=t.unique("q"), arguments={"x": 1})[:-3])),
    }
    wrong = []
    for what, (codes, octets) in cases.items():
        with opened(t) as (connection, channel):
            connection.send_raw(octets)
            try:
                channel.wait("nothing", timeout=5)
            except closed as close:
                if close.name != "connection.close" or close.code not in (codes if isinstance(codes, tuple) else (codes,)):
                    wrong.append(f"{what}: {close}, expected connection.close {codes}")
            except (gone, TimeoutError) as error:
                wrong.append(f"{what}: {error!r}, expected connection.close {codes}")
    require(not wrong, "\n".join(wrong))


def test_unexpected_first_methods(t):
    for name in ("connection.open", "queue.declare", "connection.tune-ok", "basic.publish"):
        connection = raw_connection(t.shared_node().port)
        connection.send_raw(PROTOCOL_HEADER)
        connection.wait(0, "connection.start")
        connection.send(0, name)
        try:
            connection.wait(0, "connection.open-ok", timeout=15)
            raise AssertionError(f"{name} before the login was answered")
        except (closed, gone):
            pass
        connection.drop()
    t.shared_node().connect().close()
