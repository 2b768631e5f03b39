"""The wills of MQTT clients."""
import time

from harness import equal, require
from mqtt_raw import VERSIONS, will_of
from mqtt_stage import scenario, scenario_for_both_sessions


@scenario_for_both_sessions
def test_a_will_fires_once_unless_the_client_disconnects_normally(s):
    """[mqtt 10]"""
    witness = s.client().subscribe(s.root)
    for version, qos in zip(VERSIONS, (1, 0, 1)):
        s.client(version, will=will_of(s.root, "cancelled")).disconnect()
        lost = s.client(version, will=will_of(s.root, version, qos))
        lost.drop()
        equal(witness.expect(version)[0].qos, qos)
        s.client(version, client_id=lost.id).drop()
    properties = {"content_type": "text/plain", "user_properties": [("k", "v")], "response_topic": "r"}
    s.client(will=will_of(s.root, "asked for", will_delay=0, **properties)).disconnect(0x04)
    equal(witness.expect("asked for")[0].properties, properties)


@scenario_for_both_sessions
def test_a_will_at_takeover_precedes_the_new_connections_messages(s):
    """[mqtt 9] This is how devices report their presence."""
    witness, will = s.client().subscribe(s.root), will_of(s.root, "offline", retain=True)
    device = s.client(will=will)
    for version in (4, 5, 5):
        device = s.client(version, client_id=device.id, will=will)
        device.publish(s.root, "online", retain=True)
        witness.expect("offline", "online")
    s.connect().subscribe(s.root).expect("online")


@scenario
def test_a_client_without_a_will_triggers_the_will_of_its_predecessor(s):
    """[mqtt 9]"""
    witness = s.connect().subscribe(s.root)
    for previous in (s.connect(will=will_of(s.root)), s.persistent(will=will_of(s.root, will_delay=600))):
        s.connect(client_id=previous.id).publish(s.root, "back")
        witness.expect("gone", "back")


@scenario
def test_a_delayed_will_waits_is_retained_and_is_cancelled_by_resumption(s):
    """[mqtt 10] The will's expiry counts from its publication."""
    witness = s.connect().subscribe(s.root)
    returning, replaced = (s.persistent(will=will_of(s.root, "cancelled", will_delay=3)) for _ in range(2))
    returning.drop()
    s.resume(returning)
    s.resume(replaced)
    since = time.monotonic()
    s.persistent(will=will_of(s.root, retain=True, will_delay=4, message_expiry=600)).drop()
    require(witness.expect("gone")[0].properties["message_expiry"] > 596, "the delay was subtracted from the expiry")
    require(time.monotonic() - since >= 3, "the will came early")
    equal(s.connect().subscribe(s.root).expect("gone")[0].retain, True)


@scenario
def test_the_end_of_the_session_ends_the_wills_delay(s):
    """[mqtt 10]"""
    witness = s.connect().subscribe(s.root)
    for expiry in (0, 1):
        s.connect(session_expiry=expiry, will=will_of(s.root, expiry, will_delay=600)).drop()
        witness.expect(expiry)
