"""Retained MQTT messages."""
import concurrent.futures
import time

from harness import equal, require
from mqtt_raw import NO_RETAINED, RETAIN_AS_PUBLISHED, RETAINED_IF_NEW, frame, subscribe_frame
from mqtt_stage import scenario, scenario_for_both_sessions


@scenario_for_both_sessions
def test_a_retained_message_is_replaced_and_deleted(s):
    """[mqtt 11]"""
    publisher, live = s.client(), s.client().subscribe(s.root)
    publisher.publish_all([(s.root, "old"), (s.root, "new")], retain=True, content_type="text/plain")
    publisher.publish(s.root, "not retained")
    for qos in (0, 1):
        late = s.client().subscribe(s.root, qos, subscription_ids=[4])
        got = late.expect("new")[0]
        equal((got.retain, got.qos, got.properties), (True, qos, {"content_type": "text/plain", "subscription_ids": [4]}))
    publisher.publish(s.root, "", retain=True)
    s.client().subscribe(s.root).silent()
    equal([each.retain for each in live.expect("old", "new", "not retained", "")], [False] * 4)


@scenario
def test_the_suback_waits_for_the_retained_message(s):
    """[mqtt 12] The PINGREQ is read as soon as the SUBACK is sent."""
    s.connect().publish(s.root, "x", retain=True)
    subscriber, order = s.connect(), ["suback", "publish", "pingresp"]
    subscriber.send(subscribe_frame(5, {s.root: 0}) + frame("pingreq"))
    equal([subscriber.wait(*order).kind for _ in order], order)


@scenario_for_both_sessions
def test_a_retained_message_keeps_its_qos(s):
    """[mqtt 11]"""
    for qos in range(3):
        live = s.connect().subscribe(s.topic(qos))
        s.client().publish(s.topic(qos), "x", qos, retain=True)
        live.take()
        equal(s.client(4).subscribe(s.topic(qos), 2).expect("x")[0].qos, qos)


@scenario
def test_wildcards_find_retained_messages(s):
    """[mqtt 11] [mqtt 15] In this table, @ is the test's own level."""
    long = "@/b/" + "x" * 3000
    table = {"@/a/#": ["@/a", "@/a/", "@/a/b"], "@/+": ["@/a", "@/a.b", "@/ab"], "@/+/b": ["@/a/b", "@/c/b"], "+/@": ["/@"], "$x/@/#": ["$x/@"],
             "@/b/#": [long + "/1", long + "/2"], long + "/2": [long + "/2"], "@": []}
    s.connect().publish_all([(each.replace("@", s.root), "x") for topics in table.values() for each in topics], retain=True)
    for topic_filter, expected in table.items():
        got = s.connect().subscribe(topic_filter.replace("@", s.root)).expect(*"x" * len(expected))
        equal(sorted(each.topic.replace(s.root, "@") for each in got), expected)


@scenario
def test_many_retained_messages_arrive_whole_under_flow_control(s):
    """[mqtt 11]"""
    topics = sorted(s.topic(n) for n in range(700))
    s.connect().publish_all([(each, "x" * 2000) for each in topics], retain=True)
    for subscriber in (s.connect().subscribe(s.topic("+"), 0), s.persistent(receive_maximum=5).subscribe(s.topic("#"))):
        equal(sorted(subscriber.take().topic for _ in topics), topics)
        subscriber.silent()


@scenario
def test_retained_messages_expire(s):
    """[mqtt 11]"""
    for seconds in (1, 600):
        s.connect().publish(s.topic(seconds), seconds, retain=True, message_expiry=seconds)
    time.sleep(2.1)  # The passing of time is under test.
    got = s.connect().subscribe(s.topic(1)).subscribe(s.topic(600)).expect(600)[0]
    require(500 < got.properties["message_expiry"] < 600, "the waiting time is subtracted")


@scenario_for_both_sessions
def test_subscribing_during_updates_ends_with_the_newest_value(s):
    """[mqtt 12] Each round races one SUBSCRIBE against a short burst, so that no later update hides a miss."""
    publisher, subscriber, last = s.connect(), s.client(), {}
    topics = [s.topic(n) for n in range(s.t.rounds(24))]
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        for n, topic in enumerate(topics):
            publisher.publish(topic, 0, retain=True)
            burst = pool.submit(publisher.publish_all, [(topic, value) for value in range(1, 16)], n % 2, retain=True)
            time.sleep(s.t.random.random() * 0.004)
            subscriber.subscribe(topic, n // 2 % 2)
            burst.result()
    while True:
        is_current = last == dict.fromkeys(topics, 15)
        try:
            message = subscriber.complete(subscriber.wait("publish", timeout=0.3 if is_current else 20))
        except TimeoutError:
            break
        require(int(message.payload) >= last.get(message.topic, 0), "a value follows a newer one")
        last[message.topic] = int(message.payload)
    equal(last, dict.fromkeys(topics, 15))


@scenario_for_both_sessions
def test_retain_handling_and_retain_as_published(s):
    """[mqtt 13]"""
    publisher = s.connect()
    publisher.publish(s.root, "x", retain=True)
    for handling, first, second in ((0, "x", "x"), (RETAINED_IF_NEW, "x", ""), (NO_RETAINED, "", "")):
        subscriber = s.client()
        subscriber.subscribe(s.root, 1 | handling).expect(*first)
        subscriber.subscribe(s.root, 1 | handling).expect(*second)
    for qos in (0, 1):
        plain, faithful = (s.client().subscribe(s.root, qos | NO_RETAINED | option) for option in (0, RETAIN_AS_PUBLISHED))
        for retain in (True, False):
            publisher.publish(s.root, "y", qos, retain=retain)
            equal((plain.take().retain, faithful.take().retain), (False, retain))


@scenario
def test_an_unacknowledged_retained_message_is_sent_again(s):
    """[mqtt 7]"""
    for qos in (1, 2):
        s.connect().publish(s.topic(qos), "x", qos, retain=True)
        subscriber = s.persistent().subscribe(s.topic(qos), qos)
        sent = subscriber.wait("publish")
        subscriber.drop()
        again = s.resume(subscriber).expect("x")[0]
        equal((again.id, again.dup, again.retain), (sent.id, True, True))


@scenario_for_both_sessions
def test_values_keep_their_order_while_retained_messages_are_read(s):
    """[mqtt 12] The subscriber's window stops the search at the first filter."""
    publisher, subscriber = s.connect(), s.client(receive_maximum=1)
    publisher.publish_all([(s.topic(name), 0) for name in ("a/1", "a/2", "a/3", "b", "c")], retain=True)
    subscriber.try_subscribe({s.topic("a/#"): 1, s.topic("b"): 1})
    subscriber.subscribe(s.topic("c"))
    publisher.publish_all([(s.topic(name), value) for value in (1, 2, 3) for name in "bc"], retain=True)
    subscriber.expect(0, 0, 0, 1, 1, 2, 2, 3, 3)
