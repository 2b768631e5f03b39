"""What Node-RED, Mosquitto's bridge, Home Assistant and devices expect of an MQTT broker."""
from harness import equal, poll
from mqtt_durability import crash
from mqtt_raw import connect_frame, will_of
from mqtt_stage import own_stage, scenario_for_both_sessions


def test_each_subscription_identifier_gets_its_own_copy(t):
    """[mqtt 14]"""
    s = own_stage(t)
    filters = {1: ("a/b", 1), 2: ("a/#", 2), 3: ("+/b", 0), 4: ("#", 2)}
    for flows in (s.connect(receive_maximum=1), s.persistent(receive_maximum=1), s.persistent()):
        for number, wanted in filters.items():
            flows.subscribe(*wanted, subscription_ids=[number])
        for qos in range(3):
            s.connect().publish("a/b", qos, qos)
            equal(sorted((each.properties["subscription_ids"], each.qos) for each in flows.expect(*[qos] * 4)),
                  [([number], min(qos, granted)) for number, (_, granted) in filters.items()])


def test_copies_of_qos_2_arrive_once_through_a_crash(t):
    """[mqtt 6] [mqtt 14] The queue delivers the message again, because its last copy has not left."""
    s = own_stage(t)
    flows = s.persistent(receive_maximum=1)
    for number, topic_filter in enumerate(("a", "+", "#"), 1):
        flows.subscribe(topic_filter, 2, subscription_ids=[number])
    s.connect().publish("a", "x", 2)
    first = flows.take()
    flows.wait("publish")
    crash(s.node)
    equal(sorted(each.properties["subscription_ids"] for each in [first, *s.resume(flows).expect("x", "x")]), [[1], [2], [3]])


@scenario_for_both_sessions
def test_a_bridge_gets_retain_flags_and_no_echo(s):
    """[mqtt 22]"""
    for version, name in ((3, b"MQIsdp"), (4, b"MQTT")):
        bridge, topic = s.raw(version), s.topic(version)
        bridge.send(connect_frame(version, s.new_id(), not s.is_persistent).replace(name + bytes([version]), name + bytes([version | 0x80])))
        equal(bridge.wait("connack").code, 0)
        bridge.subscribe(topic).publish(topic, "echo")
        s.connect().publish(topic, "news", retain=True)
        equal(bridge.expect("news")[0].retain, True)


@scenario_for_both_sessions
def test_a_client_has_thousands_of_subscriptions(s):
    home = s.client()
    equal(set(home.try_subscribe({s.topic(n, "+"): 0 for n in range(2000)})), {0})
    home.subscribe(s.topic(5, "+"), 1).subscribe("$share/g/" + s.topic("shared", "+")).unsubscribe(s.topic(6, "+"))
    for level, qos in ((0, [0]), (5, [1]), (6, []), (1999, [0]), ("shared", [1])):
        s.connect().publish(s.topic(level, "state"), "x")
        equal([each.qos for each in home.expect(*"x" * len(qos))], qos)


def test_a_late_will_spares_a_device_that_is_back_under_a_new_id(t):
    """[mqtt 23] The wills' delay stands for the time until a node counts as down. A clean start ends it."""
    s = own_stage(t)
    lost = [s.persistent(will=will_of(topic, "offline", retain=True, will_delay=600)) for topic in ("back", "other")]
    s.connect(will=will_of("noticed", retain=True))
    crash(s.node)
    s.connect().subscribe("noticed").take()
    witness = s.connect().subscribe("back").subscribe("other")
    s.connect(will=will_of("back", "offline", retain=True)).publish("back", "online", retain=True)
    s.connect(will=will_of("other", "another device", retain=True)).publish("other", "online", retain=True)
    for each in lost:
        s.connect(client_id=each.id)
    equal(witness.expect("online", "online", "offline")[2].topic, "other")
    s.connect().subscribe("back").expect("online")
    poll("the will is counted", lambda: s.metric("posthorn_mqtt_wills_superseded_total") == 1)


def test_a_scheduled_publish_waits_or_is_rejected(t):
    """[mqtt 24]"""
    s, later = own_stage(t), {"user_properties": [("x-scheduled-delay", "600000")]}
    witness = s.connect().subscribe("a")
    for publisher, code in ((s.connect(), 0), (s.persistent(), 0x83)):
        equal([publisher.try_publish("a", "x", qos, retain=retain, **later) for retain in (False, True) for qos in (1, 2)], [0, code, 0x83, 0x83])
        publisher.publish("a", "x", 0, retain=True, **later)
        publisher.closed_with(0x83)
    witness.subscribe("a").silent()
