"""Persistent MQTT sessions and shared subscriptions."""
import contextlib
import time

from harness import equal, poll, require
from mqtt_raw import VERSIONS, frame, payloads, property_list
from mqtt_stage import scenario, scenario_for_both_sessions


@scenario
def test_an_offline_session_keeps_its_subscriptions_and_all_but_qos_0_messages(s):
    """[mqtt 4]"""
    publisher = s.connect()
    for version in VERSIONS:
        first = s.persistent(version).subscribe(s.topic(1), 1, subscription_ids=[9]).subscribe(s.topic(0), 0)
        equal(first.connack.session_present, False)
        first.disconnect()
        publisher.publish(s.topic(1), "dropped", 0)
        publisher.publish(s.topic(1), "kept")
        again = s.resume(first)
        equal(again.expect("kept")[0].properties, {"subscription_ids": [9]} if version == 5 else {})
        publisher.publish(s.topic(0), "live")
        again.expect("live")
        again.disconnect()
        s.resume(first).silent()


@scenario
def test_a_session_without_subscriptions_is_present(s):
    """[mqtt 4]"""
    first = s.persistent(4)
    first.drop()
    s.resume(first)


@scenario
def test_a_clean_start_discards_the_session(s):
    """[mqtt 4]"""
    publisher = s.connect()
    for version, expiry in ((4, 0), (5, 0), (5, 600)):
        first = s.persistent(version).subscribe(s.root)
        first.disconnect()
        publisher.publish(s.root, "queued")
        clean = s.connect(version, first.id, session_expiry=expiry)
        equal(clean.connack.session_present, False)
        publisher.publish(s.root, "not subscribed")
        clean.subscribe(s.topic("new")).publish(s.topic("new"), "new")
        clean.expect("new")
        clean.disconnect()
        s.resume(first, is_present=expiry != 0).silent()


@scenario
def test_a_clean_start_forgets_qos_2_identifiers(s):
    subscriber, publisher = s.connect().subscribe(s.root), s.persistent()
    publisher.start_publish(s.root, "old", 2, 7)
    publisher.wait("pubrec")
    s.persistent(client_id=publisher.id, clean=True).publish(s.root, "new", 2, packet_id=7)
    poll("the new message arrives", lambda: subscriber.take().payload == b"new")


@scenario
def test_an_expiry_of_zero_ends_the_session_with_its_connection(s):
    """[mqtt 4]"""
    first = s.persistent().subscribe(s.root)
    first.disconnect(session_expiry=0)
    s.resume(first, is_present=False).subscribe(s.root).disconnect()
    s.connect().publish(s.root, "queued")
    last = s.resume(first, session_expiry=0)
    last.expect("queued")
    last.send(frame("disconnect", b"\0" + property_list(5, {"session_expiry": 60})))
    last.closed_with(0x82)
    s.resume(first, is_present=False)


@scenario
def test_a_session_expires_only_while_it_is_offline(s):
    """[mqtt 4]"""
    online, extended = (s.persistent(session_expiry=1).subscribe(s.root) for _ in range(2))
    extended.disconnect(session_expiry=600)
    expiring, publisher = s.persistent(session_expiry=2).subscribe(s.topic("expiring")), s.connect()
    expiring.drop()
    poll("the subscription ends", lambda: publisher.try_publish(s.topic("expiring"), "x") == 0x10, 30, 0.2)
    s.resume(expiring, is_present=False).silent()
    publisher.publish(s.root, "kept")
    online.expect("kept")
    s.resume(extended).expect("kept")


@scenario
def test_queued_messages_expire(s):
    subscriber, publisher = s.persistent().subscribe(s.root), s.connect()
    subscriber.disconnect()
    for seconds in (1, 600, 1, 601):
        publisher.publish(s.root, seconds, message_expiry=seconds)
    time.sleep(2.1)  # The passing of time is under test.
    require(500 < s.resume(subscriber).expect(600, 601)[0].properties["message_expiry"] < 600, "the waiting time is subtracted")


@scenario
def test_a_qos_2_message_that_was_sent_does_not_expire(s):
    """[mqtt 7] Otherwise the client would keep the identifier, and drop the next message that has it."""
    subscriber = s.persistent().subscribe(s.root, 2)
    s.connect().publish(s.root, "sent", 2, message_expiry=2)
    sent = subscriber.wait("publish")
    subscriber.drop()
    time.sleep(2.1)  # The passing of time is under test.
    equal(s.resume(subscriber).wait("publish", "pubrel").id, sent.id)


@scenario
def test_resumption_resends_in_order_with_the_original_identifiers(s):
    """[mqtt 7]"""
    for qos, version in ((1, 4), (1, 5), (2, 4), (2, 5)):
        topic, publisher = s.topic(qos, version), s.connect()
        subscriber = s.persistent(version).subscribe(topic, qos)
        publisher.publish_all([(topic, n) for n in range(5)], qos)
        subscriber.take()
        unacked = [subscriber.wait("publish") for _ in range(4)]
        subscriber.ping()
        subscriber.drop()
        for _ in range(2):  # The second time is a takeover.
            subscriber = s.resume(subscriber)
            again = [subscriber.wait("publish") for _ in unacked]
            equal([(m.payload, m.id, m.qos, m.dup) for m in again], [(m.payload, m.id, qos, True) for m in unacked])
        for each in again:
            subscriber.complete(each)
        publisher.publish(topic, "next", qos)
        equal(subscriber.take().payload, b"next")


@scenario
def test_a_qos_2_delivery_is_completed_after_unsubscribing(s):
    """[mqtt 7]"""
    subscriber = s.persistent().subscribe(s.root, 2)
    s.connect().publish_all([(s.root, "received"), (s.root, "sent")], 2)
    received, sent = subscriber.wait("publish"), subscriber.wait("publish")
    subscriber.ack("pubrec", received.id)
    subscriber.wait("pubrel")
    subscriber.unsubscribe(s.root)
    subscriber = s.resume(subscriber)
    equal(subscriber.wait("pubrel").id, received.id)
    again = subscriber.expect("sent")[0]
    equal((again.id, again.qos), (sent.id, 2))


def shared_out(members, count):
    """Returns each member's messages, once they have received `count` together."""
    shares = [[] for _ in members]

    def is_complete():
        for member, share in zip(members, shares):
            with contextlib.suppress(TimeoutError):
                while True:
                    share.append(member.complete(member.wait("publish", timeout=0.02)))
        return sum(map(len, shares)) >= count
    poll(f"the members receive {count} messages", is_complete, 30)
    return shares


@scenario_for_both_sessions
def test_each_share_group_gets_each_message_once(s):
    """[mqtt 16]"""
    publisher = s.connect()
    publisher.publish(s.topic("a"), "retained", retain=True)
    members = [s.client(version).subscribe(f"$share/g/{s.root}/+", 2) for version in VERSIONS]
    alone = s.client().subscribe(f"$share/h/{s.root}/+", 1, subscription_ids=[5])
    for qos in range(3):
        publisher.publish_all([(s.topic("a"), n) for n in range(12)], qos)
        shares = shared_out(members, 12)
        equal(sorted((int(m.payload), m.qos, m.topic) for share in shares for m in share), [(n, qos, s.topic("a")) for n in range(12)])
        require(all(shares), "a member got no message")
        last = alone.expect(*range(12))[-1]
        equal((last.qos, last.properties), (min(qos, 1), {"subscription_ids": [5]}))


@scenario_for_both_sessions
def test_a_shared_subscription_is_separate_and_ends_with_its_last_member(s):
    """[mqtt 16]"""
    shared, publisher = f"$share/{s.root}/{s.root}", s.connect()
    first, second = s.client().subscribe(shared), s.client().subscribe(shared).subscribe(s.root)
    equal(first.unsubscribe(shared), [0])
    publisher.publish(s.root, "twice")
    second.expect("twice", "twice")
    first.silent()
    second.disconnect(session_expiry=0)
    poll("the topic has no subscriber", lambda: publisher.try_publish(s.root, "stale") == 0x10, 30, 0.1)
    poll("the queue is deleted", lambda: s.t.suite.peer or not s.queues(f"mqtt-share-{s.root}-"), 30, 0.1)
    first.subscribe(shared)
    publisher.publish(s.root, "fresh")
    first.expect("fresh")


@scenario
def test_a_member_may_join_while_the_last_one_leaves(s):
    """[mqtt 16] The random pauses let the SUBSCRIBE race against the deletion of the group's queue."""
    member, publisher, shared = s.connect(), s.connect(), f"$share/g/{s.root}"
    for n in range(s.t.rounds(12)):
        member.subscribe(shared)
        publisher.publish(s.root, n)
        equal(int(member.take().payload), n)
        member.unsubscribe(shared)
        time.sleep(s.t.random.random() ** 4 * 0.1)


@scenario
def test_a_share_keeps_messages_for_an_offline_member(s):
    """[mqtt 16]"""
    member = s.persistent().subscribe(f"$share/g/{s.root}")
    member.disconnect()
    s.connect().subscribe(f"$share/g/{s.root}").disconnect()
    s.connect().publish(s.root, "kept")
    s.resume(member).expect("kept")


@scenario_for_both_sessions
def test_only_the_qos_1_messages_of_a_lost_member_go_to_others(s):
    """[mqtt 16]"""
    lost, publisher = s.client().subscribe(f"$share/g/{s.root}", 2), s.connect()
    publisher.publish(s.root, "exactly once", 2)
    held = lost.wait("publish")
    publisher.publish(s.root, "at least once")
    equal(payloads([held, lost.wait("publish")]), ["exactly once", "at least once"])
    other = s.client().subscribe(f"$share/g/{s.root}", 2)
    lost.drop()
    other.expect("at least once")
    if s.is_persistent:
        again = s.resume(lost).expect("exactly once")[0]
        equal((again.id, again.dup), (held.id, True))
