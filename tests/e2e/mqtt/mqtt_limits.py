"""The limits of the MQTT gateway, with alarms, quotas and slow clients."""
import socket
import time

from harness import equal, poll, require
from mqtt_access import IN_TEAM
from mqtt_raw import connect_frame, publish_frame, varint
from mqtt_stage import own_stage
from quotas import add_vhost


def test_the_connack_announces_the_limits_and_they_hold(t):
    """[mqtt 17] [mqtt 18]"""
    s = own_stage(t, "--mqtt-receive-maximum", "3", "--mqtt-max-packet-size-authenticated", "1024", "--mqtt-topic-alias-maximum", "2",
                  "--mqtt-max-keepalive", "2", "--mqtt-max-session-expiry-interval-seconds", "1")
    equal(s.refusal(4, keep_alive=3), 2, "version 3.1.1 cannot be told another keep-alive")
    old = s.persistent(4, keep_alive=2).subscribe("old")
    old.disconnect()
    silent = s.persistent(keep_alive=0)
    equal(silent.connack.properties,
          {"receive_maximum": 3, "maximum_packet_size": 1024, "topic_alias_maximum": 2, "server_keep_alive": 2, "session_expiry": 1})
    client = s.connect()
    client.publish("t", "x" * 1015)
    client.send(publish_frame(5, "t", "x" * 1016, 1)[:3])
    client.closed_with(0x95)
    for connect in (s.connect, s.persistent):
        client = connect().subscribe("t", 0)
        for _ in range(3):
            client.wait("pubrec", packet_id=client.start_publish("t", "x", 2))
        client.start_publish("t", "x", 2)
        client.closed_with(0x93)
    silent.closed_with(0x8D)
    s.resume(old, is_present=False, keep_alive=2)


def test_before_its_login_a_client_may_send_only_a_small_connect(t):
    """[mqtt 2]"""
    s = own_stage(t, listeners=["mqtt"])
    s.transport = lambda node: socket.create_connection(("127.0.0.1", node.ports["mqtt"]))
    witness = s.connect().subscribe("#")
    for data in (publish_frame(4, "t", "x"), b"\x10" + varint(70_000), connect_frame(4, "unfinished")[:-1]):
        client = s.raw(4)
        client.send(data)
        equal((client.wait_gone(), client.inbox), ([], []))
    witness.silent()


def test_subscriptions_retained_messages_and_deliveries_are_limited(t):
    s = own_stage(t, "--mqtt-max-subscriptions", "2", "--mqtt-max-retained", "2", "--mqtt-prefetch", "2")
    publisher = s.connect()
    for client in (s.connect(), s.persistent()):
        equal(client.try_subscribe({"a": 0, "b": 1, "c": 1}), [0, 1, 0x97])
        client.subscribe("a", 1).unsubscribe("b")
        client.subscribe("c")
        publisher.publish_all([("c", n) for n in range(3)])
        held = [client.wait("publish") for _ in range(2)]
        client.silent()
        client.complete(held[1])
        client.expect(2)
    for topic, payload, is_accepted in (("r/1", "a", True), ("r/2", "b", True), ("r/3", "c", False), ("r/2", "d", True), ("r/1", "", True), ("r/4", "d", True)):
        equal(publisher.try_publish(topic, payload, retain=True) != 0x97, is_accepted, topic)
    s.connect().subscribe("r/+").expect("d", "d")


def test_connections_and_queues_are_limited(t):
    s = own_stage(t, "--mqtt-max-connections", "3")
    add_vhost(s.node, "team")
    for limit, value in (("connections", 1), ("queues", 0)):
        s.api("PUT", f"vhost-limits/team/max-{limit}", {"value": value}, 204)
    equal(s.refusal(session_expiry=60, **IN_TEAM), 0x97, "a persistent session needs a queue")
    first = s.connect(**IN_TEAM).subscribe("t")
    equal(s.refusal(**IN_TEAM), 0x97)
    for _ in range(2):
        poll("the rejected connection no longer counts", lambda: s.raw().connect(s.new_id()) == 0)
    equal([s.refusal(version) for version in (4, 5)], [3, 0x97])
    s.node.connect().close()
    first.disconnect()
    poll("another client is admitted", lambda: s.refusal() == 0)


def test_a_full_session_queue_rejects_publishes(t):
    """[mqtt 5]"""
    s = own_stage(t)
    s.api("PUT", "policies/%2F/short", {"pattern": "^mqtt-subscription-", "definition": {"max-length": 2, "overflow": "reject-publish"}}, 201)
    subscriber, publisher = s.persistent().subscribe("t"), s.connect()
    subscriber.disconnect()
    codes = [publisher.try_publish("t", n) for n in range(5)]
    equal((codes[:2], codes[3:]), ([0, 0], [0x97, 0x97]))  # A quorum queue may exceed its limit by one.
    exact = [publisher, s.persistent()]
    equal([each.try_publish("t", "rejected", 2, packet_id=9) for each in exact], [0x97, 0x97])
    old = s.connect(4)
    old.start_publish("t", "rejected")
    equal((old.wait_gone(), old.inbox), ([], []))
    subscriber = s.resume(subscriber)
    subscriber.expect(*range(codes.count(0)))
    for each in exact:
        each.publish("t", "the identifier is free again", 2, packet_id=9)
        subscriber.expect("the identifier is free again")


def test_an_alarm_suspends_publishers_and_their_keep_alive(t):
    """[mqtt 18]"""
    s = own_stage(t)
    subscriber = s.connect().subscribe("t")
    s.api("POST", "alarms/memory/raise", status=204)
    publisher = s.connect(keep_alive=1)
    waiting = publisher.start_publish("t", "delayed")
    s.connect(keep_alive=2).closed_with(0x8D, "of a client that does not publish")
    publisher.silent()
    subscriber.ping()
    subscriber.silent()
    require("blocked" in [each["state"] for each in s.api("GET", "connections")], "the publisher is listed as blocked")
    s.api("POST", "alarms/memory/clear", status=204)
    equal(publisher.finish_publish(waiting), 0)
    subscriber.expect("delayed")


def test_quotas_block_and_throttle_publishers(t):
    s = own_stage(t)
    add_vhost(s.node, "team", bytes=100_000)
    subscriber, publisher = s.persistent(**IN_TEAM).subscribe("t"), s.connect(**IN_TEAM)
    subscriber.disconnect()
    publisher.publish("t", "x" * 100_000)
    poll("the quota is used up", lambda: any(each["code"] == "quota" for each in s.api("GET", "problems")))
    waiting = publisher.start_publish("t", "delayed")
    s.connect().publish("t", "in another virtual host")
    publisher.silent(0.5)
    s.resume(subscriber, **IN_TEAM).expect("x" * 100_000, "delayed")
    equal(publisher.finish_publish(waiting), 0)
    s.api("PUT", "vhost-limits/team/quota-rate", {"value": 50}, 204)
    since = time.monotonic()
    s.connect(**IN_TEAM).publish_all([("u", n) for n in range(150)])
    require(time.monotonic() - since > 1, "150 publishes at 50 a second were not throttled")


def test_a_stalled_qos_0_subscriber_delays_nobody(t):
    """[mqtt 19]"""
    s = own_stage(t, "--mqtt-mailbox-soft-limit", "20")
    stalled, reading, publisher = s.connect().subscribe("t", 0), s.connect().subscribe("t", 0), s.connect()
    for first in range(0, 600, 10):
        publisher.publish_all([("t", f"{n:<65000}") for n in range(first, first + 10)], 0)
        equal([int(reading.take().payload) for _ in range(10)], list(range(first, first + 10)))
    dropped = s.metric("posthorn_mqtt_messages_dropped_total")
    require(dropped > 0, "nothing was dropped")
    require(any("reads too slowly" in each["reason"] for each in s.api("GET", "problems")), "the drops are not listed")
    numbers = [int(stalled.take().payload) for _ in range(600 - int(dropped))]
    equal(numbers, sorted(set(numbers)))
    publisher.publish("t", "caught up", 0)
    stalled.expect("caught up")


def test_a_burst_of_qos_0_messages_reaches_a_subscriber_whose_socket_has_room(t):
    """[mqtt 19]"""
    s = own_stage(t)
    subscriber = s.connect(4).subscribe("t", 0)
    s.connect(4).send(b"".join(publish_frame(4, "t", n) for n in range(3000)))
    subscriber.expect(*range(3000))


def test_a_clean_session_with_64_mib_of_unsent_messages_is_closed(t):
    s = own_stage(t)
    subscriber, publisher = s.connect(receive_maximum=1).subscribe("t"), s.connect()
    publisher.publish_all([("t", bytes(1 << 20))] * 60)
    subscriber.ping()
    publisher.publish_all([("t", bytes(1 << 20))] * 10)
    subscriber.closed_with(0x97)


def test_the_largest_packet_can_be_retained_and_sent_with_qos_2(t):
    s, payload = own_stage(t), t.random.randbytes((16 << 20) - 11)
    subscriber = s.persistent().subscribe("t", 2)
    subscriber.disconnect()
    s.persistent().publish_all([("t", payload)] * 2, 2, retain=True)
    subscriber = s.resume(subscriber)
    for each in (subscriber, subscriber, s.connect().subscribe("t")):
        require(each.take().payload == payload, "the payload differs")


def test_retained_messages_stay_within_the_byte_quota(t):
    s = own_stage(t)
    add_vhost(s.node, "team", bytes=25_000)

    def accepted(*sizes):
        camera = s.connect(**IN_TEAM)
        return [camera.try_publish(topic, "x" * size, retain=True) != 0x97 for topic, size in sizes]
    equal(accepted(("a", 10_000), ("b", 10_000), ("c", 10_000), ("b", 10_000), ("b", 20_000)), [True, True, False, True, False])
    equal(s.metric("posthorn_mqtt_retained_rejected_total"), 2)
    s.node.kill()
    s.node.start()
    equal(accepted(("c", 10_000), ("a", 0), ("c", 10_000)), [False, True, True])
    s.connect().publish("another vhost", "x" * 30_000, retain=True)


def test_a_session_beyond_the_queue_limit_exceeds_a_quota(t):
    s = own_stage(t)
    s.api("PUT", "vhost-limits/%2F/max-queues", {"value": 0}, 204)
    equal(s.refusal(session_expiry=60), 0x97)
