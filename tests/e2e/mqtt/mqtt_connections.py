"""MQTT connections: CONNECT, malformed packets, keep-alive, and takeover."""
import contextlib
import time

from harness import equal, poll, require
from mqtt_raw import VERSIONS, connect_frame, frame, gone, publish_frame, subscribe_frame, will_of
from mqtt_stage import scenario, scenario_for_both_sessions


def invalid_packets(version):
    yield "packet type 0", frame("reserved"), 0x81
    yield "a length of five bytes", b"\x30\xff\xff\xff\xff\x01", 0x81
    yield "QoS 3", publish_frame(version, "t", "", 3), 0x81
    yield "a topic that is not UTF-8", publish_frame(version, b"\xc0\x80", ""), 0x81
    yield "U+0000 in a topic", publish_frame(version, "a\0", ""), 0x81
    yield "a truncated topic", frame("publish", b"\0\x09t"), 0x81
    yield "SUBSCRIBE without its flags", b"\x80" + subscribe_frame(version, {"t": 0})[1:], 0x81
    yield "packet identifier 0", publish_frame(version, "t", "", 1, 0), 0x82
    yield "a second CONNECT", connect_frame(version, "again"), 0x82
    yield "a server's packet", frame("connack", b"\0\0"), 0x82
    yield "AUTH", frame("auth"), 0x82
    yield "an invalid filter", subscribe_frame(version, {"#/a": 0}), 0x8F
    yield "a wildcard in a topic", publish_frame(version, "a/+", ""), 0x90
    yield "the header of a 256 MiB packet", b"\x30\xff\xff\xff\x7f", 0x95
    if version == 5:
        yield "a repeated property", frame("publish", b"\0\1t\4\1\1\1\1"), 0x82
        yield "No Local on a shared subscription", subscribe_frame(5, {"$share/g/t": 4}), 0x82
        yield "Topic Alias 0", publish_frame(5, "t", "", topic_alias=0), 0x94


@scenario
def test_a_malformed_packet_closes_only_its_connection(s):
    """[mqtt 2]"""
    witness = s.connect().subscribe(s.root)
    for version in (4, 5):
        for what, data, code in invalid_packets(version):
            sender = s.connect(version, will=will_of(s.root, what))
            sender.send(data)
            sender.closed_with(code, f"for {what}")
            equal(witness.take().payload.decode(), what, "the will")


@scenario
def test_an_invalid_connect_is_rejected(s):
    """[mqtt 2]"""
    equal(s.refusal(6), 1, "an unknown version")
    equal(s.refusal(will=will_of("t", qos=3)), 0x81)
    equal(s.refusal(receive_maximum=0), 0x82)
    equal(s.refusal(will=will_of("#")), 0x90)
    equal([s.refusal(version, "i" * 231) for version in VERSIONS], [2, 2, 0x85])
    old = s.raw(4)
    old.send(connect_frame(4, "c", will=will_of("t", qos=3)))
    equal((old.wait_gone(), old.inbox), ([], []))


@scenario
def test_an_authentication_method_is_rejected(s):
    """[mqtt 17]"""
    equal(s.refusal(authentication_method="SCRAM-SHA-1"), 0x8C)


@scenario
def test_an_empty_client_id_is_assigned(s):
    """[mqtt 3]"""
    clients = [s.connect(4, ""), s.connect(4, ""), s.connect(5, ""), s.persistent(client_id="")]
    for each in clients:
        each.subscribe(s.root)
    first, second = (each.connack.properties["assigned_id"] for each in clients[2:])
    require(first and first != second, "assigned ids differ")
    clients[3].disconnect()
    again = s.persistent(client_id=second).connack
    equal((again.session_present, again.properties.get("assigned_id")), (True, None))
    equal(s.refusal(4, "", clean=False), 2)


@scenario
def test_any_client_id_can_have_a_persistent_session(s):
    clients = [s.persistent(client_id=each).subscribe(s.root) for each in (s.root.ljust(230, "i"), s.root + "/ü #.+%2F", s.root + "/")]
    for each in clients:
        each.disconnect()
    s.connect().publish(s.root, "kept")
    for each in clients:
        s.resume(each).expect("kept")


@scenario
def test_silence_of_one_and_a_half_keep_alives_closes(s):
    """[mqtt 18]"""
    witness, since = s.connect(keep_alive=0).subscribe(s.root), time.monotonic()
    active, quiet = s.connect(keep_alive=2), s.connect(keep_alive=2, will=will_of(s.root))
    quiet.subscribe(s.topic("noise"), 0)

    def has_ended():
        active.publish(s.topic("noise"), "Packets from the server do not count.", 0)
        witness.ping()
        return witness.inbox
    poll("the silent client is closed", has_ended, 30, 0.2)
    require(time.monotonic() - since >= 2.9, "the client was closed early")
    active.ping()
    quiet.closed_with(0x8D)


@scenario_for_both_sessions
def test_a_new_connection_takes_the_client_id_over(s):
    """[mqtt 8]"""
    previous = s.client()
    for version in (*VERSIONS, 5):
        current = s.client(version, client_id=previous.id).subscribe(s.root)
        previous.closed_with(0x8E)
        s.connect().publish(s.root, version)
        current.expect(version)
        previous = current


@scenario_for_both_sessions
def test_one_of_simultaneous_connects_survives(s):
    """[mqtt 8]"""
    def is_open(rival):
        with contextlib.suppress(gone, TimeoutError):
            rival.wait(timeout=0.01)
        return not any(each.code for each in rival.inbox)

    for _ in range(s.t.rounds(3)):
        rivals = [s.raw() for _ in range(6)]
        data = connect_frame(5, s.new_id(), clean=False, session_expiry=600 * s.is_persistent)
        for each in rivals:
            each.send(data)
        poll("all but one are closed", lambda: sum(map(is_open, rivals)) <= 1, 30)
        survivors = list(filter(is_open, rivals))
        equal(len(survivors), 1, "survivors")
        for each in rivals:
            equal(each.wait("connack").code, 0)
            if each is not survivors[0]:
                each.closed_with(0x8E)
        survivors[0].subscribe(s.root).publish(s.root, "alive")
        survivors[0].expect("alive")
